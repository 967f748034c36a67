package mountfeatures

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"runtime"
	"syscall"
	"testing"

	"quorumfs.test/e2e/cluster"
)

// closeOrBlock returns when close(2) has ended, or waits for a lock of the kernel, as older ones make it do during a removal.
func closeOrBlock(t *testing.T, f *os.File) chan error {
	t.Helper()
	thread, closed := make(chan int), make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		thread <- syscall.Gettid()
		closed <- f.Close()
	}()
	path := fmt.Sprintf("/proc/self/task/%d/stat", <-thread)
	cluster.Until(t, "close() ends or blocks", func() (bool, string) {
		stat, _ := os.ReadFile(path)
		return len(closed) > 0 || bytes.Contains(stat, []byte(") D ")), string(stat)
	})
	return closed
}

// A mount can read its own change in the store before the node's answer has come. A file that has lost its name by that change was
// removed here, not by another node: it is closed without an error, and its readers keep what was written.
func TestAFileThatIsBeingRemovedHereClosesWithoutError(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	ways := map[string]func(dir string) error{
		"unlink": func(dir string) error { return syscall.Unlink(dir + "/f") },
		"rename": func(dir string) error { return syscall.Rename(dir+"/other", dir+"/f") },
	}
	for _, options := range []string{"commit=close", "commit=fsync"} {
		for name, remove := range ways {
			t.Run(options+"/"+name, func(t *testing.T) {
				dir, line := mountBehindGates(t, n, ","+options)
				shell(t, dir, "echo old > f; echo other > other; sync f other")
				writer, reader := open(t, dir+"/f"), open(t, dir+"/f")
				if _, err := writer.WriteAt([]byte("new"), 0); err != nil {
					t.Fatal(err)
				}
				letThrough := line.answers.shut()
				defer letThrough()
				removed := make(chan error, 1)
				go func() { removed <- remove(dir) }()
				cluster.Until(t, "the mount has read the change", func() (bool, string) {
					var st syscall.Stat_t
					err := syscall.Fstat(int(reader.Fd()), &st)
					return err == nil && st.Nlink == 0, fmt.Sprint(st.Nlink, " links, ", err)
				})
				closed := closeOrBlock(t, writer)
				letThrough()
				for what, result := range map[string]chan error{name: removed, "close": closed} {
					if err := <-result; err != nil {
						t.Errorf("%s: %v", what, err)
					}
				}
				if got, err := io.ReadAll(reader); err != nil || string(got) != "new\n" {
					t.Errorf("the reader has %q, %v", got, err)
				}
				if err := reader.Close(); err != nil {
					t.Error(err)
				}
			})
		}
	}
}
