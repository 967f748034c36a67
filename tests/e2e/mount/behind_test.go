package mount

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"quorumfs.test/e2e/cluster"
)

// version is content by which a reader knows which one it is, and whether it is whole.
func version(k int) []byte { return bytes.Repeat(fmt.Appendf(nil, "%08d\n", k), 500) }

// versionOf is the number of a file's version; an error if it is not whole.
func versionOf(path string) (int, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	k := 0
	if _, err := fmt.Sscanf(string(content), "%d\n", &k); err != nil || !bytes.Equal(content, version(k)) {
		return 0, fmt.Errorf("%s has %d bytes and is no whole version", path, len(content))
	}
	return k, nil
}

// changes makes changes of names that follow writes, as programs do that rely on a file system's order, until one fails. It
// returns the last version that was synced.
func changes(dir string) (synced int) {
	write := func(name string, k int, sync bool) error {
		f, err := os.Create(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		_, err = f.Write(version(k))
		if err == nil && sync {
			err = f.Sync()
		}
		return errors.Join(err, f.Close())
	}
	for k := 1; ; k++ {
		sync := k%8 == 0
		data, next := fmt.Sprint("data", k), fmt.Sprint("log", k+1)
		tmp, err := os.OpenFile(filepath.Join(dir, "tmp"), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
		if err == nil {
			_, err = tmp.Write(version(k))
			if err == nil && sync {
				err = tmp.Sync()
			}
			err = errors.Join(err, tmp.Close())
		}
		for _, step := range []func() error{
			func() error { return os.Rename(dir+"/tmp", dir+"/conf") },
			func() error { return write(data, k, false) },
			func() error { return os.Mkdir(fmt.Sprint(dir, "/done", k), 0o755) },
			func() error { return write(next, k+1, false) },
			func() error { return os.Remove(fmt.Sprint(dir, "/log", k)) },
		} {
			if err == nil {
				err = step()
			}
		}
		if err != nil {
			return synced
		}
		if sync {
			synced = k
		}
	}
}

// inOrder says what of changes() is there without what was written before it.
func inOrder(dir string, synced int) error {
	conf, err := versionOf(dir + "/conf")
	if err != nil && !(synced == 0 && os.IsNotExist(err)) {
		return err
	}
	if conf < synced {
		return fmt.Errorf("version %d was synced, and %d is there", synced, conf)
	}
	done, err := filepath.Glob(dir + "/done*")
	if err != nil {
		return err
	}
	for _, d := range done {
		if _, err := versionOf(strings.Replace(d, "/done", "/data", 1)); err != nil {
			return fmt.Errorf("%s is there: %w", filepath.Base(d), err)
		}
	}
	logs, err := filepath.Glob(dir + "/log*")
	if err != nil {
		return err
	}
	for _, l := range logs {
		if _, err := versionOf(l); err == nil {
			return nil
		}
	}
	return fmt.Errorf("%d logs, and none is whole", len(logs))
}

// With commit=fsync a mount that is killed loses what was not synced, and never what a change of a name was built on.
func TestAKilledMountKeepsTheOrderOfChanges(t *testing.T) {
	c, beside := threeBeside(t, "commit=fsync")
	n, other := c.Nodes[0], c.Nodes[1].Mount
	r := rand.New(rand.NewPCG(seed(t), 0))
	rounds := 6
	if soak() {
		rounds = 100
	}
	for round := range rounds {
		name := fmt.Sprint("round", round)
		shell(t, other, "mkdir "+name)
		if err := os.WriteFile(filepath.Join(other, name, "log1"), version(1), 0o644); err != nil {
			t.Fatal(err)
		}
		pid := n.Child(beside(n) + " -f -o node=")
		if pid == 0 {
			t.Fatal("no front end")
		}
		ended := make(chan int)
		go func() { ended <- changes(filepath.Join(beside(n), name)) }()
		time.Sleep(time.Duration(r.IntN(1500)) * time.Millisecond) // anywhere in the work
		syscall.Kill(pid, syscall.SIGKILL)
		synced := <-ended
		if err := inOrder(filepath.Join(other, name), synced); err != nil {
			t.Errorf("round %d, version %d was synced: %v", round, synced, err)
		}
		cluster.Until(t, "the mount is back", func() (bool, string) {
			now := n.Child(beside(n) + " -f -o node=")
			_, err := os.Stat(filepath.Join(beside(n), name))
			return now != 0 && now != pid && err == nil, fmt.Sprint(now, err)
		})
		if err := inOrder(filepath.Join(beside(n), name), synced); err != nil {
			t.Errorf("round %d, when the mount is back: %v", round, err)
		}
		t.Logf("round %d: version %d was synced", round, synced)
	}
}

// close() answers while the cluster cannot, fsync() does not, and what was closed is committed when the cluster is back.
func TestFilesThatWereClosedWaitForTheCluster(t *testing.T) {
	c, beside := threeBeside(t, "commit=fsync,consistency=local,timeout=3")
	n := c.Nodes[0]
	dir := beside(n) + "/d"
	shell(t, n.Mount, "mkdir d; echo old > d/old")
	same(t, n.Mount, beside(n))
	var files []*os.File
	for _, name := range []string{"old", "new", "synced"} {
		f, err := os.Create(filepath.Join(dir, name))
		if err == nil {
			_, err = f.WriteString(name + " content\n")
		}
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	var paused []int
	for _, o := range c.Others(n) {
		pid := o.NodePID()
		syscall.Kill(pid, syscall.SIGSTOP)
		paused = append(paused, pid)
	}
	resume := func() {
		for _, pid := range paused {
			syscall.Kill(pid, syscall.SIGCONT)
		}
	}
	defer resume()
	for _, f := range files[:2] {
		if err := f.Close(); err != nil {
			t.Errorf("close of %s: %v", f.Name(), err)
		}
	}
	if err := files[2].Sync(); err == nil {
		t.Error("a file was synced without the cluster")
	}
	if out := shell(t, dir, "cat new old"); out != "new content\nold content\n" {
		t.Errorf("read where it was written: %q", out)
	}
	resume()
	for _, o := range c.Nodes[1:] {
		expectIn(t, o.Mount+"/d", "cat new old", "new content\nold content\n")
	}
	if err := files[2].Sync(); err != nil {
		t.Errorf("sync when the cluster is back: %v", err)
	}
	if err := files[2].Close(); err != nil {
		t.Error(err)
	}
	expectIn(t, c.Nodes[1].Mount+"/d", "cat synced", "synced content\n")
}

// Programs on two nodes count in a file under the lock of another one. close() does not wait, the unlock does.
func TestAnUnlockWaitsForWhatWasClosed(t *testing.T) {
	c, beside := threeBeside(t, "commit=fsync")
	shell(t, c.Nodes[0].Mount, "echo 0 > sum; : > lock")
	mounts := []string{beside(c.Nodes[0]), beside(c.Nodes[1])}
	for _, m := range mounts {
		expectIn(t, m, "cat sum lock", "0\n")
	}
	const each = 60
	var group sync.WaitGroup
	for _, m := range mounts {
		lock, err := os.OpenFile(m+"/lock", os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer lock.Close()
		flock := func(how int) error {
			for {
				if err := syscall.Flock(int(lock.Fd()), how); err != syscall.EINTR {
					return err
				}
			}
		}
		group.Add(1)
		go func() {
			defer group.Done()
			for range each {
				var n int
				err := flock(syscall.LOCK_EX)
				text, read := os.ReadFile(m + "/sum")
				fmt.Sscan(string(text), &n)
				err = errors.Join(err, read, os.WriteFile(m+"/sum", []byte(fmt.Sprintln(n+1)), 0o644), flock(syscall.LOCK_UN))
				if err != nil {
					t.Error(err)
				}
			}
		}()
	}
	group.Wait()
	expectIn(t, c.Nodes[2].Mount, "cat sum", fmt.Sprintln(each*len(mounts)))
}

// expectIn runs a script until it prints what is wanted.
func expectIn(t testing.TB, dir, script, want string) {
	t.Helper()
	cluster.Until(t, script, func() (bool, string) {
		out, err := try(dir, script)
		return err == nil && out == want, fmt.Sprintf("%q, %v; wanted %q", out, err, want)
	})
}

// Random I/O where close() does not wait is what a model says, and ends up in the cluster.
func TestRandomIOWithoutWaiting(t *testing.T) {
	cluster.Need(t, "e2e/fsx")
	c, beside := threeBeside(t, "commit=fsync")
	dir := beside(c.Nodes[0])
	s := seed(t)
	long(t, cluster.Bound, dir, fmt.Sprintf("%[1]s f0 --seed %[2]d --seconds 5 & other=$!; %[1]s f1 --link second --seed %[2]d1 --seconds 5; wait $other",
		cluster.Program("e2e/fsx"), s%1000000))
	same(t, dir, c.Nodes[2].Mount)
}

// A file is closed while its former content is on its way. That this does not fit the quota costs the newer content nothing.
func TestContentThatDoesNotFitIsReplacedInTime(t *testing.T) {
	c, beside := threeBeside(t, "commit=fsync,consistency=local,timeout=30", "--quota-backend-bytes", fmt.Sprint(2<<20))
	n := c.Nodes[0]
	path := beside(n) + "/f"
	shell(t, n.Mount, "echo old > f")
	same(t, n.Mount, beside(n))
	var files [2]*os.File
	for k := range files {
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		files[k] = f
	}
	var paused []int
	resume := func() {
		for _, pid := range paused {
			syscall.Kill(pid, syscall.SIGCONT)
		}
	}
	defer resume()
	for _, o := range c.Others(n) {
		paused = append(paused, o.NodePID())
		syscall.Kill(o.NodePID(), syscall.SIGSTOP)
	}
	for k, content := range []string{strings.Repeat("too large\n", 300000), "small\n"} {
		err := files[k].Truncate(0)
		if err == nil {
			_, err = files[k].WriteString(content)
		}
		if err == nil {
			err = files[k].Close()
		}
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond) // so that the first is under way: without this the test proves less
	}
	resume()
	expectIn(t, c.Nodes[1].Mount, "cat f", "small\n")
}

// The error of a commit that nobody waited for is told by the next call on the file, once.
func TestErrorsAreToldAtTheNextCall(t *testing.T) {
	c, beside := threeBeside(t, "commit=fsync", "--quota-backend-bytes", fmt.Sprint(16<<20), "--auto-compaction-retention=0")
	path, content := beside(c.Nodes[0])+"/f", make([]byte, 7<<20)
	shell(t, beside(c.Nodes[0]), "head -c 7000000 /dev/urandom > one; head -c 7000000 /dev/urandom > two; echo old > f; sync one two f")
	refuse := func() {
		if err := os.WriteFile(path, content, 0o644); err != nil {
			t.Fatal(err)
		}
		cluster.Until(t, "the content is refused", func() (bool, string) {
			st, err := os.Stat(path)
			return err == nil && st.Size() == 4, fmt.Sprint(err)
		})
	}
	refuse()
	if err := os.WriteFile(path, content, 0o644); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the quota is full, and users are told %v", err)
	}
	refuse()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Sync(); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("fsync: %v", err)
	}
	if err := f.Sync(); err != nil {
		t.Errorf("told again: %v", err)
	}
}

// Who reads a file goes on reading it when another one takes its name, also if the cluster knows neither of them yet.
func TestAReaderKeepsAFileThatIsReplaced(t *testing.T) {
	c, beside := threeBeside(t, "commit=fsync")
	dir := beside(c.Nodes[0])
	for i := range 20 {
		old, new := fmt.Sprint(dir, "/old", i), fmt.Sprint(dir, "/new", i)
		if err := errors.Join(os.WriteFile(old, []byte("old"), 0o644), os.WriteFile(new, []byte("new"), 0o644)); err != nil {
			t.Fatal(err)
		}
		f, err := os.Open(old)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(new, old); err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(f)
		f.Close()
		if now, _ := os.ReadFile(old); err != nil || string(got) != "old" || string(now) != "new" {
			t.Fatalf("%d: the reader has %q (%v), the name has %q", i, got, err, now)
		}
	}
	same(t, dir, c.Nodes[2].Mount)
}

// A file loses one of its names just after it was closed, at any moment of its commit: the other name has the content.
func TestContentStaysWithTheOtherName(t *testing.T) {
	c, beside := threeBeside(t, "commit=fsync")
	dir := beside(c.Nodes[0])
	a, b, over := dir+"/a", dir+"/b", dir+"/over"
	for i := range 80 {
		os.Remove(a)
		os.Remove(b)
		if err := errors.Join(os.WriteFile(a, []byte("old"), 0o644), os.Link(a, b), os.WriteFile(a, []byte("new"), 0o644)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Duration(i) * 100 * time.Microsecond) // the commit begins after 5 ms
		var err error
		if i%2 == 0 {
			err = errors.Join(os.WriteFile(over, nil, 0o644), os.Rename(over, a))
		} else {
			err = os.Remove(a)
		}
		if got, _ := os.ReadFile(b); err != nil || string(got) != "new" {
			t.Fatalf("%d: the other name has %q (%v)", i, got, err)
		}
	}
	same(t, dir, c.Nodes[2].Mount)
}

// A file that is written again just after it was closed is never seen empty elsewhere.
func TestAFileThatIsWrittenAgainIsSeenWhole(t *testing.T) {
	c, beside := threeBeside(t, "commit=fsync")
	here, there := beside(c.Nodes[0])+"/f", c.Nodes[1].Mount+"/f"
	rounds := 500
	if soak() {
		rounds = 20000
	}
	if err := os.WriteFile(there, whole(1), 0o644); err != nil {
		t.Fatal(err)
	}
	for k := range rounds {
		if err := os.WriteFile(here, whole(uint64(k)), 0o644); err != nil {
			t.Fatal(err)
		}
		if content, err := os.ReadFile(there); err != nil || !isWhole(content) {
			t.Fatalf("round %d: %v, %d bytes: %.40q", k, err, len(content), content)
		}
	}
}
