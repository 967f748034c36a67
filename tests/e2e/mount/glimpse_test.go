package mount

import (
	"syscall"
	"testing"

	"quorumfs.test/e2e/cluster"
)

// A watcher may read a file before its creation is reported. If the mount then combines the creation with a removal, the watcher still has to
// learn that the file is gone.
func TestAFileThatWasSeenIsReportedGone(t *testing.T) {
	c := three(t)
	there, n := c.Nodes[0].Mount, c.Nodes[1]
	quiet(t, n)
	w := Watch(t, n.Mount, ".")
	pid := helper(n)
	if pid == 0 {
		t.Fatal("there is no helper")
	}
	syscall.Kill(pid, syscall.SIGSTOP)
	defer syscall.Kill(pid, syscall.SIGCONT)
	shell(t, there, "mkdir first; echo 1 > f") // the helper gets no other command while it has that for the directory
	shell(t, n.Mount, "cat .quorumfs/revision; rm f")
	shell(t, there, "echo 2 > f")
	shell(t, n.Mount, "cat f")
	shell(t, there, "rm f")
	shell(t, n.Mount, "cat .quorumfs/revision")
	syscall.Kill(pid, syscall.SIGCONT)
	cluster.Until(t, "both removals are reported", func() (bool, string) {
		removals := 0
		for _, e := range w.Events() {
			if e.Mask&syscall.IN_DELETE != 0 {
				removals++
			}
		}
		return removals == 2, text(w.Events())
	})
}
