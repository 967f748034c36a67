package mountfeatures

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"quorumfs.test/e2e/cluster"
)

// held are the descriptors of a program: of the file d/f, and of the directories d and e.
type held struct{ file, dir, other int }

// writeNew makes a file, writes to it and closes it.
func writeNew(dir int, name string, flags int, before func(fd int) error) error {
	fd, err := unix.Openat(dir, name, unix.O_WRONLY|unix.O_CREAT|unix.O_CLOEXEC|flags, 0o644)
	if err != nil {
		return err
	}
	if _, err = unix.Write(fd, []byte("new")); err == nil && before != nil {
		err = before(fd)
	}
	if err == nil {
		err = unix.Fsync(fd)
	}
	if closed := unix.Close(fd); err == nil {
		err = closed
	}
	return err
}

func thenSync(fd int, err error) error {
	if err != nil {
		return err
	}
	return unix.Fsync(fd)
}

type heldCall struct {
	name string
	do   func(h held) error
}

var callsOnAFile = []heldCall{
	{"write", func(h held) error { _, err := unix.Pwrite(h.file, []byte("W"), 1); return thenSync(h.file, err) }},
	{"ftruncate", func(h held) error { return thenSync(h.file, unix.Ftruncate(h.file, 2)) }},
	{"fchmod", func(h held) error { return unix.Fchmod(h.file, 0o600) }},
	{"fchown", func(h held) error { return unix.Fchown(h.file, 7, 8) }},
	{"fsetxattr", func(h held) error { return unix.Fsetxattr(h.file, "user.a", []byte("new"), 0) }},
	{"fremovexattr", func(h held) error { return unix.Fremovexattr(h.file, "user.a") }},
	{"flock", func(h held) error { return unix.Flock(h.file, unix.LOCK_EX) }},
	{"linkat", func(h held) error { return unix.Linkat(h.file, "", h.other, "new", unix.AT_EMPTY_PATH) }},
}

var callsInADirectory = []heldCall{
	{"create", func(h held) error { return writeNew(h.dir, "new", 0, nil) }},
	{"create with O_EXCL", func(h held) error { return writeNew(h.dir, "new", unix.O_EXCL, nil) }},
	{"create and rename", func(h held) error {
		return writeNew(h.dir, "tmp", 0, func(int) error { return unix.Renameat(h.dir, "tmp", h.dir, "new") })
	}},
	{"create and rename over", func(h held) error {
		return writeNew(h.dir, "tmp", 0, func(int) error { return unix.Renameat(h.dir, "tmp", h.dir, "g") })
	}},
	{"mkdir", func(h held) error { return unix.Mkdirat(h.dir, "new", 0o755) }},
	{"symlink", func(h held) error { return unix.Symlinkat("g", h.dir, "new") }},
	{"link", func(h held) error { return unix.Linkat(h.dir, "g", h.dir, "new", 0) }},
	{"link into it", func(h held) error { return unix.Linkat(h.other, "h", h.dir, "new", 0) }},
	{"unlink", func(h held) error { return unix.Unlinkat(h.dir, "g", 0) }},
	{"rmdir", func(h held) error { return unix.Unlinkat(h.dir, "sub", unix.AT_REMOVEDIR) }},
	{"rename", func(h held) error { return unix.Renameat(h.dir, "g", h.dir, "new") }},
	{"rename out of it", func(h held) error { return unix.Renameat(h.dir, "g", h.other, "new") }},
	{"rename into it", func(h held) error { return unix.Renameat(h.other, "h", h.dir, "new") }},
	{"exchange", func(h held) error { return unix.Renameat2(h.dir, "g", h.other, "h", unix.RENAME_EXCHANGE) }},
	{"fchmod of it", func(h held) error { return unix.Fchmod(h.dir, 0o700) }},
	{"fsetxattr of it", func(h held) error { return unix.Fsetxattr(h.dir, "user.a", []byte("new"), 0) }},
}

// listTree lists a tree with modes, owners, contents and the attribute user.a.
func listTree(t *testing.T, top string) string {
	t.Helper()
	var all strings.Builder
	err := filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
		var st unix.Stat_t
		if err == nil {
			err = unix.Lstat(path, &st)
		}
		if err != nil {
			return err
		}
		content, attribute := []byte{}, make([]byte, 16)
		if d.Type().IsRegular() {
			content, err = os.ReadFile(path)
		}
		n, _ := unix.Lgetxattr(path, "user.a", attribute)
		fmt.Fprintf(&all, "%s %o %d %q %q; ", path[len(top):], st.Mode, st.Uid, content, attribute[:max(n, 0)])
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all.String()
}

// changeTree starts no shell: a new process closes its copies of the descriptors, which waits for the commit of their files.
func changeTree(t *testing.T, top, script string) {
	t.Helper()
	for _, command := range strings.Split(script, "; ") {
		words := strings.Fields(command)
		first, last := top+"/"+words[1], top+"/"+words[len(words)-1]
		err := map[string]func() error{
			"mv":    func() error { return unix.Rename(first, last) },
			"ln":    func() error { return unix.Link(first, last) },
			"ln-s":  func() error { return unix.Symlink(words[1], last) },
			"rmdir": func() error { return unix.Rmdir(first) },
			"rm":    func() error { return unix.Unlink(first) },
			"mkdir": func() error { return unix.Mkdir(first, 0o755) },
			"put":   func() error { return os.WriteFile(first, []byte(fmt.Sprint(words[1], " of ", len(script))), 0o644) },
		}[words[0]]()
		if err != nil {
			t.Fatal(command, ": ", err)
		}
	}
}

func diskWithAttributes(t *testing.T) string {
	t.Helper()
	disk := cluster.TempDir(t)
	if err := unix.Setxattr(disk, "user.a", nil, 0); err != nil {
		t.Skip("the local disk has no extended attributes: ", err)
	}
	return disk
}

// callAround makes a tree, opens parts of it and gives the call to do. It returns what came of it.
func callAround(t *testing.T, top string, call heldCall, do func(call func() error) error) string {
	t.Helper()
	var h held
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(os.MkdirAll(top+"/d/sub", 0o755))
	must(os.Mkdir(top+"/e", 0o755))
	for _, name := range []string{"d/f", "d/g", "e/h"} {
		must(os.WriteFile(top+"/"+name, []byte(name), 0o644))
	}
	must(unix.Setxattr(top+"/d/f", "user.a", []byte("old"), 0))
	for _, o := range []struct {
		fd    *int
		name  string
		flags int
	}{{&h.file, "d/f", unix.O_RDWR}, {&h.dir, "d", unix.O_DIRECTORY}, {&h.other, "e", unix.O_DIRECTORY}} {
		fd, err := unix.Open(top+"/"+o.name, o.flags|unix.O_CLOEXEC, 0)
		must(err)
		defer unix.Close(fd)
		*o.fd = fd
		must(unix.Fsync(fd))
	}
	err := do(func() error { return call.do(h) })
	return fmt.Sprint(err, ": ", listTree(t, top))
}

// A call is about a file or a directory, but its command names a path. If another node changes that path while the command is on its way,
// the call has the result that it has on a local disk after that change.
func TestACallFollowsWhatAnotherNodeMovesMeanwhile(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	disk := diskWithAttributes(t)
	both := append(append([]heldCall{}, callsOnAFile...), callsInADirectory...)
	changes := []struct {
		script string
		calls  []heldCall
	}{
		{"mv d/f d/moved", callsOnAFile},
		{"mv d/f d/moved; put d/f", callsOnAFile},
		{"ln d/f d/moved; rm d/f", callsOnAFile},
		{"mv d moved", both},
		{"mv d moved; mkdir d", both},
		{"mv d moved; mkdir d; mkdir d/sub; put d/f; put d/g; put d/new", both},
		{"mv d moved; put d", both},
	}
	for i, o := range []struct {
		options string
		applied bool // the change comes after the command, and before its result
	}{{"commit=close", false}, {"commit=fsync", false}, {"commit=close", true}} {
		dir, line := mountBehindGates(t, n, ","+o.options)
		held := &line.proposals
		if o.applied {
			held = &line.results
		}
		for j, change := range changes {
			for k, call := range change.calls {
				name := fmt.Sprint("/", i, "-", j, "-", k)
				want := callAround(t, disk+name, call, func(call func() error) error {
					changeTree(t, disk+name, change.script)
					return call()
				})
				got := callAround(t, dir+name, call, func(call func() error) error {
					letThrough, result := held.shut(), make(chan error, 1)
					defer letThrough()
					go func() { result <- call() }()
					cluster.Until(t, "the call's command is on its way", func() (bool, string) {
						return held.arrived.Load() > 0 || len(result) > 0, name
					})
					changeTree(t, n.Mount+name, change.script)
					letThrough()
					return <-result
				})
				if got != want {
					t.Errorf("%+v: %s, overtaken by %q:\n got %s\nwant %s", o, call.name, change.script, got, want)
				}
			}
		}
	}
}

// Locks belong to the file. Those that are being taken or released stay so when the name by which it was opened is removed.
func TestLocksGoAlongToTheOtherName(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	dir, line := mountBehindGates(t, n, "")
	// The name is removed while the first command of the call is on its way.
	overtaken := func(name string, f *os.File, how int) {
		letThrough, result := line.proposals.shut(), make(chan error, 1)
		defer letThrough()
		go func() { result <- unix.Flock(int(f.Fd()), how) }()
		cluster.Until(t, "the call's command is on its way", func() (bool, string) { return line.proposals.arrived.Load() > 0, name })
		changeTree(t, n.Mount, "rm "+name)
		cluster.Until(t, "the mount knows", func() (bool, string) {
			var st unix.Stat_t
			err := unix.Fstat(int(f.Fd()), &st)
			return err == nil && st.Nlink < 2, fmt.Sprint(st.Nlink, " links, ", err)
		})
		letThrough()
		if err := <-result; err != nil {
			t.Fatal(name, ": ", err)
		}
	}
	isFree := func(name string) bool {
		f := open(t, in(n, name))
		defer f.Close()
		return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil
	}
	changeTree(t, n.Mount, "put a; ln a a2; put b; ln b b2")

	a := open(t, dir+"/a")
	overtaken("a", a, unix.LOCK_EX)
	if isFree("a2") {
		t.Error("the lock is not held")
	}
	if err := unix.Flock(int(a.Fd()), unix.LOCK_UN); err != nil || !isFree("a2") {
		t.Errorf("a lock that was taken meanwhile is not released: %v", err)
	}

	b := open(t, dir+"/b")
	if _, err := b.WriteString("new"); err != nil || unix.Flock(int(b.Fd()), unix.LOCK_EX) != nil {
		t.Fatal("cannot write and lock: ", err)
	}
	overtaken("b", b, unix.LOCK_UN)
	if !isFree("b2") {
		t.Error("an unlock that had to commit first has released nothing")
	}
}
