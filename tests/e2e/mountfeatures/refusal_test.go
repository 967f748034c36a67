package mountfeatures

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"quorumfs.test/e2e/cluster"
)

func expectCurrentRevision(t *testing.T, path string) {
	t.Helper()
	openWith(t, path, unix.O_RDONLY).close()
	must(t, unix.Setxattr(path, "user.quorumfs.expect_revision", []byte(fmt.Sprint(revision(t, path))), 0))
}

// untilDiscarded waits until the mount shows the committed size of a file again.
func untilDiscarded(t *testing.T, path string, size int64) {
	t.Helper()
	cluster.Until(t, "the content is discarded", func() (bool, string) {
		var st unix.Stat_t
		err := unix.Stat(path, &st)
		return err == nil && st.Size == size, fmt.Sprint(st.Size, err)
	})
}

func TestNothingThatDependsOnARefusedCommitTakesEffect(t *testing.T) {
	n := nodes(t, 1, "--quota-backend-bytes", fmt.Sprint(10<<20), "--auto-compaction-retention=0").Nodes[0]
	upgraded(t, n)
	shell(t, n.Mount, "echo good > conf; mkdir dir; head -c 6000000 /dev/urandom > filler")
	large := strings.Repeat("too large\n", 600000)
	calls := map[string]func(dir string) error{
		"rename":             func(d string) error { return unix.Rename(d+"/tmp", d+"/conf") },
		"link":               func(d string) error { return unix.Link(d+"/tmp", d+"/new") },
		"unlink":             func(d string) error { return unix.Unlink(d + "/conf") },
		"rmdir":              func(d string) error { return unix.Rmdir(d + "/dir") },
		"mkdir":              func(d string) error { return unix.Mkdir(d+"/new", 0o755) },
		"fsync of directory": func(d string) error { return openWith(t, d, unix.O_RDONLY).sync() },
	}
	later, atClose := mount(t, n, ",commit=fsync"), mount(t, n, "")
	for name, call := range calls {
		for _, refused := range []bool{false, true} {
			tmp := openWith(t, later+"/tmp", unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL)
			before := listTree(t, n.Mount+"/dir") + listTree(t, n.Mount+"/conf")
			must(t, tmp.write(large), tmp.close())
			if refused {
				untilDiscarded(t, later+"/tmp", 0)
			}
			fails(t, fmt.Sprint(name, ", refused before: ", refused), call(later), unix.ENOSPC)
			_, err := os.Lstat(n.Mount + "/new")
			if after := listTree(t, n.Mount+"/dir") + listTree(t, n.Mount+"/conf"); after != before || err == nil {
				t.Fatalf("%s has taken effect: %s", name, after)
			}
			must(t, unix.Unlink(later+"/tmp"))
		}
	}
	if out, err := try(atClose, `t=$(mktemp -p .); printf '%6000000s' x > $t; chmod 644 $t; mv $t conf`); err == nil {
		t.Errorf("a shell ignores close(), and mv succeeds: %s", out)
	}
	hasContent(t, n.Mount+"/conf", "good\n")
}

func TestAShellIsToldOfAFullQuota(t *testing.T) {
	n := nodes(t, 1, "--quota-backend-bytes", fmt.Sprint(2<<20), "--auto-compaction-retention=0").Nodes[0]
	upgraded(t, n)
	shell(t, n.Mount, `echo good > conf; echo large > emptied; i=0
		for size in 500000 50000 5000 500; do while head -c $size /dev/urandom | dd of=filler$((i++)) conv=fsync; do :; done; done`)
	if out := ctl(t, n, "alarm list"); !strings.Contains(out, "NOSPACE") {
		t.Fatalf("alarms: %q", out)
	}
	for _, script := range []string{"echo x > conf", "echo x >> conf", "echo x > new", ": > new"} {
		if out, err := try(n.Mount, script); err == nil || !strings.Contains(out, "No space left") {
			t.Errorf("%s: %v, %s", script, err, out)
		}
	}
	expect(t, n.Mount, "cat conf", "good\n")
	shell(t, n.Mount, ": > emptied; sync emptied conf")
	if value, err := n.Get("/conf"); value != "good\n" {
		t.Errorf("%q, %v", value, err)
	}
}

// The mount's timer commits appended lines. Its error belongs to the next call, although a close() of a duplicate came between.
func TestACommitByTheTimerReportsItsError(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	dir := mount(t, n, "")
	shell(t, dir, "echo old > log")
	expectCurrentRevision(t, dir+"/log")
	must(t, os.WriteFile(n.Mount+"/log", []byte("theirs\n"), 0o644))
	log := openWith(t, dir+"/log", unix.O_WRONLY|unix.O_APPEND)
	must(t, log.write("first half"))
	untilDiscarded(t, dir+"/log", 7)
	duplicate, err := unix.Dup(log.fd)
	must(t, err)
	fails(t, "close of a duplicate", unix.Close(duplicate), unix.ESTALE)
	fails(t, "write", log.write("second half"), unix.ESTALE)
	must(t, log.write("next\n"), log.close())
	hasContent(t, n.Mount+"/log", "theirs\nnext\n")
}

func TestAConditionHoldsUntilItsFailureIsReported(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	dir := mount(t, n, "")
	theirs := []string{"put d/f", "put d/t; mv d/t d/f", "rm d/f; put d/f", "mv d/f d/old; put d/f", "mv d e; mkdir d; put d/f"}
	ours := map[string]func(path string) error{
		"overwrite":          func(p string) error { return os.WriteFile(p, []byte("ours"), 0o644) },
		"empty":              func(p string) error { return os.WriteFile(p, nil, 0o644) },
		"append":             func(p string) error { return writeNew(unix.AT_FDCWD, p, unix.O_APPEND, nil) },
		"truncate":           func(p string) error { return unix.Truncate(p, 1) },
		"truncate by reader": func(p string) error { _, err := unix.Open(p, unix.O_RDONLY|unix.O_TRUNC|unix.O_CLOEXEC, 0); return err },
	}
	for _, script := range theirs {
		for name, change := range ours {
			shell(t, n.Mount, "rm -rf d e; mkdir d; echo old > d/f")
			expectCurrentRevision(t, dir+"/d/f")
			changeTree(t, n.Mount, script)
			untilRead(t, dir, n)
			before := listTree(t, n.Mount)
			fails(t, script+", then "+name, change(dir+"/d/f"), unix.ESTALE)
			if after := listTree(t, n.Mount); after != before {
				t.Errorf("%s, then %s: %s", script, name, after)
			}
			must(t, os.WriteFile(dir+"/d/f", []byte("no condition"), 0o644))
		}
	}
	t.Run("removed", func(t *testing.T) {
		expectCurrentRevision(t, dir+"/d/f")
		changeTree(t, n.Mount, "rm d/f")
		fails(t, "creation", os.WriteFile(dir+"/d/f", nil, 0o644), unix.ESTALE)
		must(t, os.WriteFile(dir+"/d/f", []byte("no condition"), 0o644))
	})
	t.Run("met by truncate", func(t *testing.T) {
		expectCurrentRevision(t, dir+"/d/f")
		must(t, unix.Truncate(dir+"/d/f", 2))
		hasContent(t, n.Mount+"/d/f", "no")
	})
	t.Run("the name of a hard link is removed", func(t *testing.T) {
		changeTree(t, n.Mount, "put first; ln first second")
		f := openWith(t, dir+"/first", unix.O_RDWR)
		must(t, f.flock(unix.LOCK_EX))
		token, err := getxattr(dir+"/first", "user.quorumfs.lock_token")
		must(t, err)
		expectCurrentRevision(t, dir+"/first")
		changeTree(t, n.Mount, "rm first; put second")
		hasContent(t, dir+"/second", "second of 20")
		if now, err := getxattr(dir+"/second", "user.quorumfs.lock_token"); now != token {
			t.Errorf("the token was %s and is %q, %v", token, now, err)
		}
		must(t, f.write("ours"))
		fails(t, "fsync", f.sync(), unix.ESTALE)
		hasContent(t, n.Mount+"/second", "second of 20")
	})
}
