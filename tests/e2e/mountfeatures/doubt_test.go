package mountfeatures

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"quorumfs.test/e2e/cluster"
)

// A commit whose answer does not come in time may still take effect. What it has committed is not committed once more.
func TestACommitInDoubtTakesEffectOnce(t *testing.T) {
	c := nodes(t, 3)
	upgraded(t, c.Nodes[0])
	n := c.Follower()
	for _, o := range []struct {
		name    string
		stopped []*cluster.Node
		made    bool // the file is new
	}{{"its node stands still", []*cluster.Node{n}, false}, {"the others stand still", c.Others(n), false}, {"a new file", []*cluster.Node{n}, true}} {
		t.Run(o.name, func(t *testing.T) {
			dir, want := mount(t, n, ",timeout=1"), "line\n"
			if !o.made {
				shell(t, dir, "echo first > f")
				want = "first\nline\n"
			}
			f, err := os.OpenFile(filepath.Join(dir, "f"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := f.WriteString("line\n"); err != nil {
				t.Fatal(err)
			}
			pids := make([]int, len(o.stopped))
			for i, s := range o.stopped {
				pids[i] = s.NodePID()
				syscall.Kill(pids[i], syscall.SIGSTOP)
				defer syscall.Kill(pids[i], syscall.SIGCONT)
			}
			if err := f.Sync(); !errors.Is(err, syscall.ETIMEDOUT) {
				t.Errorf("fsync: %v", err)
			}
			for _, pid := range pids {
				syscall.Kill(pid, syscall.SIGCONT)
			}
			cluster.Until(t, "it is committed", func() (bool, string) { err := f.Sync(); return err == nil, fmt.Sprint(err) })
			if err := f.Close(); err != nil {
				t.Error(err)
			}
			for _, m := range []string{dir, c.Nodes[0].Mount} {
				if got := shell(t, m, "cat f"); got != want {
					t.Errorf("%q instead of %q", got, want)
				}
			}
			shell(t, dir, "rm f")
		})
	}
}

// With commit=fsync, what was closed is kept while the cluster cannot be reached, also if somebody's fsync() of the file fails meanwhile.
func TestAFailedSyncLosesNothingThatWasClosed(t *testing.T) {
	const files = 8
	c := nodes(t, 3)
	upgraded(t, c.Nodes[0])
	n := c.Follower()
	dir := mount(t, n, ",timeout=1,commit=fsync")
	var writers, readers []*os.File
	for i := range files {
		name := fmt.Sprint(dir, "/f", i)
		shell(t, dir, "echo old > "+name+"; sync "+name)
		writers = append(writers, open(t, name))
		r, err := os.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		readers = append(readers, r)
	}
	for _, o := range c.Others(n) {
		pid := o.NodePID()
		syscall.Kill(pid, syscall.SIGSTOP)
		defer syscall.Kill(pid, syscall.SIGCONT)
	}
	var closing sync.WaitGroup // all at once: some seconds without a leader make the mount read-only
	for i, f := range writers {
		closing.Add(1)
		go func() {
			defer closing.Done()
			_, err := f.WriteAt([]byte("new"), 0)
			if err = errors.Join(err, f.Close()); err != nil {
				t.Error(err)
			}
			if err := readers[i].Sync(); i == 0 && err == nil {
				t.Error("fsync() succeeds without a quorum")
			}
		}()
	}
	closing.Wait()
	for _, o := range c.Others(n) {
		syscall.Kill(o.NodePID(), syscall.SIGCONT)
	}
	expect(t, c.Nodes[0].Mount, `cat f? | sort | uniq -c | xargs`, fmt.Sprintln(files, "new"))
}
