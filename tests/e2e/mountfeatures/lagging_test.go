package mountfeatures

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"quorumfs.test/e2e/cluster"
)

// pathCall is a call with paths below a directory. It returns what it has read, if anything.
type pathCall struct {
	name string
	do   func(top string) (any, error)
}

func changing(name string, do func(top string) error) pathCall {
	return pathCall{name, func(top string) (any, error) { return nil, do(top) }}
}

func readFile(path string) (any, error) {
	content, err := os.ReadFile(path)
	return string(content), unwrap(err)
}

func unwrap(err error) error {
	if e, ok := err.(*os.PathError); ok {
		return e.Err
	}
	return err
}

var callsWithPaths = []pathCall{
	{"read", func(top string) (any, error) { return readFile(top + "/d/f") }},
	{"read what is new", func(top string) (any, error) { return readFile(top + "/d/more") }},
	{"stat what is new", func(top string) (any, error) {
		var st unix.Stat_t
		err := unix.Stat(top+"/d/more", &st)
		return st.Size, err
	}},
	{"list", func(top string) (any, error) {
		entries, err := os.ReadDir(top + "/d")
		return len(entries), unwrap(err)
	}},
	{"list below", func(top string) (any, error) {
		entries, err := os.ReadDir(top + "/d/sub")
		return len(entries), unwrap(err)
	}},
	changing("write anew", func(top string) error { return writeNew(unix.AT_FDCWD, top+"/d/f", unix.O_TRUNC, nil) }),
	changing("append", func(top string) error { return writeNew(unix.AT_FDCWD, top+"/d/f", unix.O_APPEND, nil) }),
	changing("create", func(top string) error { return writeNew(unix.AT_FDCWD, top+"/d/new", 0, nil) }),
	changing("create with O_EXCL", func(top string) error { return writeNew(unix.AT_FDCWD, top+"/d/new", unix.O_EXCL, nil) }),
	changing("mkdir", func(top string) error { return unix.Mkdir(top+"/d/new", 0o755) }),
	changing("symlink", func(top string) error { return unix.Symlink("f", top+"/d/new") }),
	changing("link", func(top string) error { return unix.Link(top+"/d/f", top+"/new") }),
	changing("rename", func(top string) error { return unix.Rename(top+"/d/f", top+"/new") }),
	changing("rename into it", func(top string) error { return unix.Rename(top+"/h", top+"/d/new") }),
	changing("unlink", func(top string) error { return unix.Unlink(top + "/d/f") }),
	changing("rename over", func(top string) error { return unix.Rename(top+"/h", top+"/d/f") }),
	changing("rmdir", func(top string) error { return unix.Rmdir(top + "/d/sub") }),
	changing("rename a directory over", func(top string) error { return unix.Rename(top+"/i", top+"/d/sub") }),
	changing("truncate", func(top string) error { return unix.Truncate(top+"/d/f", 1) }),
	changing("chmod", func(top string) error { return unix.Chmod(top+"/d/f", 0o600) }),
	changing("setxattr", func(top string) error { return unix.Setxattr(top+"/d/f", "user.a", []byte("new"), 0) }),
}

// A mount resolves a path by what it has, which may lag. A call that begins after another node's change was acknowledged has the result
// that it has on a local disk all the same.
func TestAPathLeadsWhereAnotherNodeHasTurnedIt(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	disk := diskWithAttributes(t)
	unknownCalls := exec.Command("cat", fmt.Sprintf("/proc/%d/syscall", os.Getpid())).Run()
	if unknownCalls != nil {
		t.Log("missing names are left out: a mount cannot see the system calls of this process")
	}
	const plain, next = "mkdir d; mkdir d/sub; put d/f; put h; mkdir i", "mkdir e; mkdir e/sub; put e/sub/x; put e/f; put e/more"
	changes := []struct {
		before, seen, script string // made by the mount; by another node, and the mount knows; by another node, and it lags
		removes              bool   // d/f
		quiet                bool   // while the events of the change are raised, the kernel may fail a call by itself
	}{
		{before: plain, script: "mv d/f d/old; put d/f"},
		{before: plain + "; " + next, script: "mv d old; mv e d"},
		{before: plain + "; mkdir a; " + next + "; mv e a/e", script: "mv d a/old; mv a/e d", quiet: true},
		{before: plain + "; " + next, script: "rm d/f; rmdir d/sub; mv e d", removes: true, quiet: true},
		{before: plain + "; " + next, seen: "rm d/f; rmdir d/sub", script: "mv e d", removes: true, quiet: true},
		{before: plain, script: "mv d old"},
		{before: plain + "; put d/sub/x", script: "rm d/sub/x"},
		{before: plain + "; mv d old; ln-s old d; " + next, script: "ln-s e link; mv link d"},
		{before: plain + "; mv d/f old; ln-s ../old d/f; " + next, script: "ln-s ../e/f link; mv link d/f", removes: true},
	}
	for i, options := range []string{"commit=close", "commit=fsync,events=off"} {
		dir, line := mountBehindGates(t, n, ","+options)
		for j, change := range changes {
			if change.quiet && (!strings.Contains(options, "events=off") || unknownCalls != nil) {
				continue
			}
			for k, call := range callsWithPaths {
				if call.name == "link" && change.removes {
					continue // the kernel refuses by itself once it knows that the file has no name
				}
				if strings.HasSuffix(call.name, "what is new") && unknownCalls != nil {
					continue
				}
				name := fmt.Sprint("/", i, "-", j, "-", k)
				for _, top := range []string{disk + name, dir + name} {
					if err := os.Mkdir(top, 0o755); err != nil {
						t.Fatal(err)
					}
					changeTree(t, top, change.before)
					syncDirectory(t, top)
				}
				if change.seen != "" {
					changeTree(t, disk+name, change.seen)
					changeTree(t, n.Mount+name, change.seen)
					if _, err := readFile(dir + "/.quorumfs/revision"); err != nil {
						t.Fatal(err)
					}
				}
				changeTree(t, disk+name, change.script)
				read, err := call.do(disk + name)
				want := fmt.Sprint(read, " ", err, ": ", listTree(t, disk+name))

				letThrough, result := line.answers.shut(), make(chan string, 1)
				defer letThrough()
				changeTree(t, n.Mount+name, change.script)
				asked := line.questions.Load()
				go func() {
					read, err := call.do(dir + name)
					result <- fmt.Sprint(read, " ", err, ": ")
				}()
				cluster.Until(t, "the call asks the node", func() (bool, string) {
					return line.questions.Load() > asked || len(result) > 0, name
				})
				letThrough()
				if got := <-result + listTree(t, dir+name); got != want {
					t.Errorf("%s: %s, overtaken by %q:\n got %s\nwant %s", options, call.name, change.script, got, want)
				}
			}
		}
	}
}

func syncDirectory(t *testing.T, path string) {
	t.Helper()
	d, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if err := d.Sync(); err != nil {
		t.Fatal(err)
	}
}
