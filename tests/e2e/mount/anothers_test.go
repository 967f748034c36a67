package mount

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"quorumfs.test/e2e/cluster"
)

// The kernel gives the number of a connection that has ended to the next mount, which may be anybody's.
func TestTheEndOfAMountEndsNoOtherOne(t *testing.T) {
	cluster.NeedMounts(t)
	cluster.Alone(t, "it needs the number that a mount has just had")
	n := cluster.Start(t, cluster.Options{}).Nodes[0]
	if _, err := n.Put("/x", "1"); err != nil {
		t.Fatal(err)
	}
	minor := func(dir string) (number string) {
		table, err := os.ReadFile("/proc/self/mountinfo")
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range strings.Split(string(table), "\n") {
			if f := strings.Fields(line); len(f) > 4 && f[4] == dir {
				number = f[2]
			}
		}
		return number
	}
	mount := func(name string) (string, *exec.Cmd) {
		dir := filepath.Join(n.Cluster.Dir, name)
		os.Mkdir(dir, 0o755)
		monitor := exec.Command(cluster.Program("quorumfs"), dir, "-o", "node="+n.Socket())
		monitor.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		if err := monitor.Start(); err != nil {
			t.Fatal(err)
		}
		cluster.Until(t, name+" is mounted", func() (bool, string) {
			_, err := os.ReadFile(filepath.Join(dir, "x"))
			return err == nil, fmt.Sprint(err)
		})
		t.Cleanup(func() {
			monitor.Process.Signal(syscall.SIGCONT)
			monitor.Process.Signal(syscall.SIGTERM)
			monitor.Wait()
		})
		return dir, monitor
	}
	first, monitor := mount("first")
	before := minor(first)
	out, err := exec.Command("pgrep", "-P", fmt.Sprint(monitor.Process.Pid)).Output()
	if err != nil {
		t.Fatal(err)
	}
	monitor.Process.Signal(syscall.SIGSTOP)
	exec.Command("kill", "-9", strings.TrimSpace(string(out))).Run()
	cluster.Until(t, "the front end has ended", func() (bool, string) {
		stat, err := os.ReadFile("/proc/" + strings.TrimSpace(string(out)) + "/stat")
		return err == nil && strings.Contains(string(stat), ") Z "), string(stat)
	})
	if out, err := exec.Command("umount", "-l", first).CombinedOutput(); err != nil {
		t.Fatalf("umount: %v %s", err, out)
	}
	second, _ := mount("second")
	if now := minor(second); now != before {
		t.Skipf("the other mount got another number: %s, not %s", now, before)
	}
	file, err := os.Open(filepath.Join(second, "x"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	monitor.Process.Signal(syscall.SIGCONT)
	cluster.Until(t, "the first mount is back", func() (bool, string) {
		_, err := os.ReadFile(filepath.Join(first, "x"))
		return err == nil, fmt.Sprint(err)
	})
	if _, err := file.Stat(); err != nil { // of its connection, not of one that was started again
		t.Errorf("the other mount: %v", err)
	}
}
