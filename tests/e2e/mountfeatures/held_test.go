package mountfeatures

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorumfs.test/e2e/cluster"
)

// frontEndOf returns the process that reads the requests for a mount.
func frontEndOf(t *testing.T, dir string) int {
	t.Helper()
	descriptors, _ := filepath.Glob("/proc/[0-9]*/fd/[0-9]")
	more, _ := filepath.Glob("/proc/[0-9]*/fd/[12][0-9]")
	newest := 0
	for _, path := range append(descriptors, more...) {
		pid, _ := strconv.Atoi(strings.Split(path, "/")[2])
		if target, _ := os.Readlink(path); target == "/dev/fuse" {
			if line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); bytes.Contains(line, []byte(dir+"\x00")) {
				newest = pid
			}
		}
	}
	if newest == 0 {
		t.Fatal("no process serves ", dir)
	}
	return newest
}

const compactAll = `touch later; sync later; rm later; ctl compact $(cat .quorumfs/revision)`

func TestDescriptorsFollowRenamesThatWereCompacted(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	dir, other := mount(t, n, ",timeout=300"), newBystander(t, n)
	shell(t, n.Mount, "mkdir dir a b; for f in log log.1 dir/f dir/out a/f; do echo $f > $f; done")
	moved := map[string]string{"log": "log.1", "log.1": "log.2", "dir/f": "deep/dir.1/f", "dir/out": "dir/out", "a/f": "b/f"}
	files := map[string]*descriptor{}
	for name := range moved {
		files[name] = openWith(t, dir+"/"+name, appending)
	}
	held := openWith(t, dir+"/dir", unix.O_RDONLY)
	front := frontEndOf(t, dir)
	must(t, syscall.Kill(front, syscall.SIGSTOP))
	defer syscall.Kill(front, syscall.SIGCONT)
	other.run(t, "cd "+n.Mount+"; mv log.1 log.2; mv log log.1; echo new > log; mkdir deep; mv dir deep/dir.1; mkdir dir; "+
		"mv deep/dir.1/out dir/out; mv a c; mv b a; mv c b; "+compactAll)
	must(t, syscall.Kill(front, syscall.SIGCONT))
	for name, now := range moved {
		if err := errors.Join(files[name].write("more\n"), files[name].close()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		hasContent(t, n.Mount+"/"+now, name+"\nmore\n")
	}
	must(t, unix.Mkdirat(held.fd, "made", 0o755))
	shell(t, n.Mount, "test -d deep/dir.1/made")
	if here, there := listTree(t, dir), listTree(t, n.Mount); here != there {
		t.Errorf("the mount has\n%s instead of\n%s", here, there)
	}
}

func TestARemovedFileCanBeOpenedAgainAfterCompactions(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	dir, other := mount(t, n, ""), newBystander(t, n)
	compact := func() { other.run(t, "cd "+n.Mount+"; "+compactAll); untilRead(t, dir, n) }
	again := func(d *descriptor) string { return fmt.Sprint("/proc/self/fd/", d.fd) }

	must(t, os.WriteFile(dir+"/old", []byte("old"), 0o644))
	compact()
	old := openWith(t, dir+"/old", unix.O_RDONLY)
	changeTree(t, n.Mount, "put new; mv new old")
	untilRead(t, dir, n)
	hasContent(t, again(old), "old")

	large := strings.Repeat("content\n", 1<<19)
	must(t, os.WriteFile(dir+"/file", []byte(large), 0o644))
	var links []*descriptor
	for range 17 { // Copies for all of them would exceed KEPT_MAX_BYTES.
		must(t, unix.Link(dir+"/file", dir+"/link"))
		links = append(links, openWith(t, dir+"/link", unix.O_PATH))
		must(t, unix.Unlink(dir+"/link"))
	}
	compact()
	must(t, os.WriteFile(dir+"/held", []byte(large), 0o644))
	held := openWith(t, dir+"/held", unix.O_RDONLY)
	must(t, unix.Unlink(dir+"/held"), unix.Unlink(dir+"/file"))
	compact()
	hasContent(t, again(held), large)
	hasContent(t, again(links[0]), large)
	hasContent(t, again(old), "old")
}

// The kernel repeats an open() once. The second attempt must succeed, however long its lookup has waited.
func TestASlowOpenOfAReplacedFileSucceeds(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	dir, line := mountBehindGates(t, n, "")
	replace := func() { changeTree(t, n.Mount, "put tmp; mv tmp f") }
	replace()
	hasContent(t, dir+"/f", "tmp of 17")
	result := make(chan error, 1)
	letThrough := line.barriers.shut()
	go func() { _, err := os.ReadFile(dir + "/f"); result <- err }()
	for len(result) == 0 {
		cluster.Until(t, "a barrier waits", func() (bool, string) { return line.barriers.arrived.Load() > 0 || len(result) > 0, "" })
		replace()
		time.Sleep(1100 * time.Millisecond) // This is the fault: the node is slower than STALE_AGAIN_MS.
		letThrough = line.barriers.passOne(letThrough)
	}
	letThrough()
	must(t, <-result)
}

func TestAFileThatIsReplacedAllTheTimeCanBeOpened(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	for _, options := range []string{"", ",names=60"} {
		dir, done := mount(t, n, options), make(chan struct{})
		changeTree(t, n.Mount, "put f")
		var readers sync.WaitGroup
		for range 3 {
			readers.Add(1)
			go func() {
				defer readers.Done()
				for {
					select {
					case <-done:
						return
					default:
					}
					if _, err := os.ReadFile(dir + "/f"); err != nil {
						t.Errorf("options %q: %v", options, err)
						return
					}
				}
			}()
		}
		for round := range rounds(t, 300) {
			changeTree(t, n.Mount, "put tmp")
			if round%2 == 0 {
				hasContent(t, dir+"/tmp", "tmp of 7") // With names=, the kernel then keeps the former name of the file.
			}
			changeTree(t, n.Mount, "mv tmp f")
		}
		close(done)
		readers.Wait()
	}
}
