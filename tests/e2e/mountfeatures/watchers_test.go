package mountfeatures

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"quorumfs.test/e2e/cluster"
	inotify "quorumfs.test/e2e/mount"
)

// untilReported waits until the watcher has got that many events of the kind for the name.
func untilReported(t *testing.T, w *inotify.Watcher, name string, mask uint32, want int) {
	t.Helper()
	cluster.Until(t, fmt.Sprintf("%s has had %d events of kind %#x", name, want, mask), func() (bool, string) {
		count := 0
		for _, e := range w.Events() {
			if e.Path == name && e.Mask&mask != 0 {
				count++
			}
		}
		return count == want, fmt.Sprint(w.Events())
	})
}

// The cluster has committed this mount's content and then another node's, and the result of the first commit is late.
func TestALateResultHidesNoLaterCommit(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	shell(t, n.Mount, "echo old > f")
	dir, line := mountBehindGates(t, n, ",commit=fsync")
	w := inotify.Watch(t, dir, ".")
	deliver := line.postponeResults()
	defer deliver()
	must(t, os.WriteFile(dir+"/f", []byte("mine\n"), 0o644))
	cluster.Until(t, "the content is committed", func() (bool, string) {
		text, err := os.ReadFile(n.Mount + "/f")
		return string(text) == "mine\n", fmt.Sprint(string(text), err)
	})
	appendSynced(t, n.Mount+"/f", "theirs\n")
	untilReported(t, w, "f", unix.IN_CLOSE_WRITE, 2)

	read, questions := make(chan string, 1), line.questions.Load()
	go func() {
		text, err := os.ReadFile(dir + "/f")
		read <- fmt.Sprint(string(text), err)
	}()
	cluster.Until(t, "the reader has asked the cluster", func() (bool, string) { return line.questions.Load() > questions, "" })
	shell(t, dir, "cat .quorumfs/revision") // This barrier is answered after the reader's.
	deliver()
	if got := <-read; got != "mine\ntheirs\n<nil>" {
		t.Errorf("the reader has got %q", got)
	}
	untilReported(t, w, "f", unix.IN_CLOSE_WRITE, 3) // A watcher that has called stat() has seen the old size.
}

func TestAWatcherLearnsThatUncommittedContentIsGone(t *testing.T) {
	n := nodes(t, 1, "--quota-backend-bytes", fmt.Sprint(10<<20), "--auto-compaction-retention=0").Nodes[0]
	upgraded(t, n)
	shell(t, n.Mount, "echo good > conf; head -c 6000000 /dev/urandom > filler")
	dir := mount(t, n, ",commit=fsync")
	w, large := inotify.Watch(t, dir, "."), []byte(strings.Repeat("too large\n", 600000))
	must(t, os.WriteFile(dir+"/conf", large, 0o644))
	untilReported(t, w, "conf", unix.IN_CLOSE_WRITE, 2)
	hasContent(t, dir+"/conf", "good\n")

	dir = mount(t, n, ",commit=fsync") // The first mount has an error to report.
	w = inotify.Watch(t, dir, ".")
	must(t, os.WriteFile(dir+"/new", large, 0o644))
	untilReported(t, w, "new", unix.IN_DELETE, 1)
}

// Such a rename changes nothing, but the kernel reports it.
func TestAWatcherKeepsBothNamesOfARenameWithinOneFile(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	shell(t, n.Mount, "echo text > a; ln a b")
	w := inotify.Watch(t, n.Mount, ".")
	must(t, unix.Rename(n.Mount+"/a", n.Mount+"/b"))
	untilReported(t, w, "a", unix.IN_CREATE, 1)
	expect(t, n.Mount, "cat a b; stat -c %h a b", "text\ntext\n2\n2\n")
}
