package mount

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"quorumfs.test/e2e/cluster"
)

// A mount that the node does not run outlives it. When the node comes back with the data of a backup, the mount shows these,
// not what it had open.
func TestAMountFollowsARestore(t *testing.T) {
	cluster.NeedMounts(t)
	n := cluster.Start(t, cluster.Options{}).Nodes[0]
	put := func(key, value string) {
		t.Helper()
		if _, err := n.Put(key, value); err != nil {
			t.Fatal(err)
		}
	}
	put("/conf", "yesterday")
	backup, dir := filepath.Join(n.Cluster.Dir, "backup"), filepath.Join(n.Cluster.Dir, "outlives")
	n.MustCtl("snapshot", "save", backup)
	os.Mkdir(dir, 0o755)
	monitor := exec.Command(cluster.Program("quorumfs"), dir, "-o", "node="+n.Socket())
	monitor.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := monitor.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		monitor.Process.Signal(syscall.SIGTERM)
		monitor.Wait()
	})
	shows := func(want string) {
		t.Helper()
		cluster.Until(t, "the mount shows "+want, func() (bool, string) {
			out, err := try(dir, "ls; cat conf")
			return err == nil && out == want, fmt.Sprint(out, err)
		})
	}
	for i, more := range [][]string{nil, {"--bump-revision", "1000", "--mark-compacted"}} {
		put("/conf", "today")
		put("/later", "x")
		shows("conf\nlater\ntoday")
		if err := n.Stop(); err != nil {
			t.Fatal(err)
		}
		if err := os.RemoveAll(n.DataDir); err != nil {
			t.Fatal(err)
		}
		n.Cluster.Token = fmt.Sprint("restored-", i)
		words := append([]string{"snapshot", "restore", backup, "--data-dir", n.DataDir, "--name", n.Name, "--initial-cluster",
			n.Cluster.InitialCluster(), "--initial-advertise-peer-urls", n.PeerURL, "--initial-cluster-token", n.Cluster.Token}, more...)
		if out, err := exec.Command(n.Program("quorumctl"), words...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		n.Start()
		shows("conf\nyesterday")
	}
}
