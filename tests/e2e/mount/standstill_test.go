package mount

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorumfs.test/e2e/cluster"
)

// The arguments of this program's calls are in its own pages. Each start of the program makes the kernel drop those pages, so
// whoever reads the arguments has to wait for the mount.
const selfServing = `
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

static const char record[3000] = "a record with zeros";

int main(int argc, char **argv)
{
    int fd = argc > 1 ? open("records", O_RDWR | O_CREAT, 0644) : -1;

    for (int i = 0; argc > 1 && i < 300; i++)
        if (mkdir("lock", 0755) < 0 || pwrite(fd, record, sizeof(record), 0) < 0 || rmdir("lock") < 0)
            return 1;
    return 0;
}
`

func TestAProgramThatIsRunFromTheMountUsesIt(t *testing.T) {
	need(t, "cc")
	for _, linux := range []string{"", "6.1"} { // before 6.6 the mount compares what is written with the writer's memory
		t.Run(cmp.Or(linux, "this kernel"), func(t *testing.T) {
			options := cluster.Options{Mount: true, Flags: func(*cluster.Node) []string { return []string{"--no-sidecar"} }}
			if linux != "" {
				options.Env = []string{"QUORUMFS_AS_LINUX=" + linux}
			}
			n := cluster.Start(t, options).Nodes[0]
			if err := os.WriteFile(filepath.Join(n.Cluster.Dir, "tool.c"), []byte(selfServing), 0o644); err != nil {
				t.Fatal(err)
			}
			shell(t, n.Mount, `cc -O1 -o ../tool ../tool.c; cp ../tool .
				./tool lock & p=$!
				while kill -0 $p 2> /dev/null; do ./tool; done
				wait $p; grep -q 'a record with zeros' records`)
			if linux == "" {
				return
			}
			// The last inspector may have been killed at its deadline, so this write starts another one.
			cluster.Until(t, "an inspector runs", func() (bool, string) {
				shell(t, n.Mount, `head -c 9 /dev/zero 1<> records`)
				return n.Child(" --inspector") != 0, "none"
			})
			if open := shell(t, "/", fmt.Sprintf("readlink /proc/%d/fd/*", n.Child(" --inspector"))); strings.Contains(open, "/dev/fuse") {
				t.Errorf("the inspector has open:\n%s", open)
			}
		})
	}
}

// alone starts a mount below a monitor of its own. It returns the directory, the monitor, and a function that reads the log.
func alone(t *testing.T, n *cluster.Node, options string) (dir string, monitor int, log func() string) {
	t.Helper()
	dir = filepath.Join(n.Cluster.Dir, "alone")
	file, err := os.Create(dir + ".log")
	if err == nil {
		defer file.Close()
		err = os.Mkdir(dir, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(cluster.Program("quorumfs"), dir, "-o", "node="+n.Socket()+options)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stderr = file
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		cmd.Wait()
	})
	return dir, cmd.Process.Pid, func() string {
		text, _ := os.ReadFile(file.Name())
		return string(text)
	}
}

func serves(t *testing.T, dir string) {
	t.Helper()
	cluster.Until(t, dir+" serves", func() (bool, string) {
		out, err := try(dir, "cat .quorumfs/revision")
		return err == nil, out
	})
}

// expectRestart stops a front end. A process that uses the mount then must not wait for ever, and the mount must come back.
func expectRestart(t *testing.T, dir string, front int, log func() string) {
	t.Helper()
	if front == 0 {
		t.Fatal("there is no front end")
	}
	syscall.Kill(front, syscall.SIGSTOP)
	defer syscall.Kill(front, syscall.SIGCONT)
	try("/", "stat "+dir+"/missing")
	said := regexp.MustCompile(`has stood still for \d+ s: it is stopped by a signal; killing it`)
	cluster.Until(t, "the log says where the loop stood", func() (bool, string) { return said.MatchString(log()), log() })
	cluster.Until(t, "the front end has ended", func() (bool, string) { return !cluster.Alive(front), "" })
	serves(t, dir)
}

func TestALoopThatStandsStillIsRestarted(t *testing.T) {
	dir := cluster.TempDir(t)
	n := one(t, "--mount", dir+",timeout=1").Nodes[0]
	t.Run("not if its supervisor was stopped with it", func(t *testing.T) {
		front := frontEnd(n)
		serves(t, dir)
		n.Signal(syscall.SIGSTOP)
		time.Sleep(3500 * time.Millisecond) // longer than the supervisor's patience
		syscall.Kill(front, syscall.SIGCONT)
		n.Signal(syscall.SIGCONT)
		serves(t, dir)
		if frontEnd(n) != front {
			t.Errorf("the mount was restarted:\n%s", n.Log())
		}
	})
	t.Run("by quorumfsd", func(t *testing.T) { expectRestart(t, dir, frontEnd(n), n.Log) })
	t.Run("by its monitor", func(t *testing.T) {
		dir, monitor, log := alone(t, n, ",timeout=1")
		serves(t, dir)
		front, _ := strconv.Atoi(strings.TrimSpace(shell(t, "/", fmt.Sprint("pgrep -P ", monitor))))
		expectRestart(t, dir, front, log)
	})
}
