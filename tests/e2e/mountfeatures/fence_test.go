package mountfeatures

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"quorumfs.test/e2e/cluster"
)

// lockHolder is the test's process with a lock on a mount of its own.
type lockHolder struct {
	dir, elsewhere string
	lock           *descriptor
	other          *bystander
}

func withLock(t *testing.T, options string, test func(t *testing.T, h lockHolder)) func(t *testing.T) {
	return func(t *testing.T) {
		n := nodes(t, 1).Nodes[0]
		upgraded(t, n)
		h := lockHolder{dir: mount(t, n, ",lock_ttl=3000"+options), elsewhere: n.Mount, other: newBystander(t, n)}
		shell(t, n.Mount, "echo old | tee lock data log >/dev/null; mkdir dir")
		h.lock = openWith(t, h.dir+"/lock", unix.O_RDWR)
		must(t, h.lock.flock(unix.LOCK_EX))
		test(t, h)
	}
}

// lose ends the lock session. The mount does not learn of it before the cluster refuses a command.
func (h lockHolder) lose(t *testing.T) {
	h.other.run(t, "cd "+h.elsewhere+"; cat .quorumfs/revision; ctl lease revoke $(ls .quorumfs/leases)")
}

func TestALostLockFencesEveryChangeOfItsProcess(t *testing.T) {
	changes := map[string]func(dir string) error{
		"create":           func(d string) error { return writeNew(unix.AT_FDCWD, d+"/new", 0, nil) },
		"exclusive create": func(d string) error { return writeNew(unix.AT_FDCWD, d+"/new", unix.O_EXCL, nil) },
		"overwrite":        func(d string) error { return writeNew(unix.AT_FDCWD, d+"/data", unix.O_TRUNC, nil) },
		"append":           func(d string) error { return writeNew(unix.AT_FDCWD, d+"/data", unix.O_APPEND, nil) },
		"truncate":         func(d string) error { return unix.Truncate(d+"/data", 1) },
		"unlink":           func(d string) error { return unix.Unlink(d + "/data") },
		"rename":           func(d string) error { return unix.Rename(d+"/data", d+"/new") },
		"link":             func(d string) error { return unix.Link(d+"/data", d+"/new") },
		"mkdir":            func(d string) error { return unix.Mkdir(d+"/new", 0o755) },
		"rmdir":            func(d string) error { return unix.Rmdir(d + "/dir") },
		"chmod":            func(d string) error { return unix.Chmod(d+"/data", 0o600) },
		"setxattr":         func(d string) error { return unix.Setxattr(d+"/data", "user.a", []byte("x"), 0) },
	}
	withLock(t, "", func(t *testing.T, h lockHolder) {
		must(t, h.lock.flock(unix.LOCK_UN))
		for name, change := range changes {
			h.lock = openWith(t, h.dir+"/lock for "+name, unix.O_RDWR|unix.O_CREAT)
			must(t, h.lock.flock(unix.LOCK_EX))
			before := listTree(t, h.elsewhere)
			h.lose(t)
			fails(t, name+", before the mount knows of the loss", change(h.dir), unix.EIO)
			fails(t, name+", afterwards", change(h.dir), unix.EIO)
			h.other.run(t, "mkdir "+h.dir+"/other; rmdir "+h.dir+"/other")
			if after := listTree(t, h.elsewhere); after != before {
				t.Fatalf("%s has changed\n%s to\n%s", name, before, after)
			}
			h.lock.flock(unix.LOCK_UN) // It fails if content was discarded.
			must(t, unix.Mkdir(h.dir+"/free", 0o755), unix.Rmdir(h.dir+"/free"))
		}
	})(t)
}

// The commit of a holder gets no answer, and its lock is lost. The next holder on that mount must not read what it wrote.
func TestContentInDoubtEndsWithItsLock(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	dir, line := mountBehindGates(t, n, ",timeout=2,lock_ttl=3000")
	h := lockHolder{dir: dir, elsewhere: n.Mount, other: newBystander(t, n)}
	shell(t, n.Mount, "echo old | tee lock next data >/dev/null")
	lock, next := openWith(t, dir+"/lock", unix.O_RDWR), openWith(t, dir+"/next", unix.O_RDWR)
	data := openWith(t, dir+"/data", unix.O_RDWR)
	must(t, lock.flock(unix.LOCK_EX), data.write("new"))
	letThrough := line.proposals.shut()
	defer letThrough()
	fails(t, "fsync", data.sync(), unix.ETIMEDOUT)
	h.lose(t)
	letThrough()
	must(t, next.flock(unix.LOCK_EX))
	hasContent(t, dir+"/data", "old\n")
}

func TestWhatWasWrittenUnderALostLockIsDiscarded(t *testing.T) {
	t.Run("the unlock says so", withLock(t, "", func(t *testing.T, h lockHolder) {
		must(t, h.lock.write("new"))
		h.lose(t)
		fails(t, "mkdir", unix.Mkdir(h.dir+"/new", 0o755), unix.EIO)
		fails(t, "unlock", h.lock.flock(unix.LOCK_UN), unix.EIO)
		fails(t, "truncate", unix.Truncate(h.dir+"/lock", 1), unix.EIO)
		hasContent(t, h.elsewhere+"/lock", "old\n")
	}))
	t.Run("another file, closed after the unlock", withLock(t, "", func(t *testing.T, h lockHolder) {
		data := openWith(t, h.dir+"/data", unix.O_WRONLY)
		h.lose(t)
		must(t, data.write("new"), h.lock.flock(unix.LOCK_UN))
		fails(t, "close", data.close(), unix.EIO)
		hasContent(t, h.elsewhere+"/data", "old\n")
	}))
	t.Run("commit=fsync", withLock(t, ",commit=fsync", func(t *testing.T, h lockHolder) {
		h.lose(t)
		must(t, os.WriteFile(h.dir+"/data", []byte("new"), 0o644))
		fails(t, "unlock", h.lock.flock(unix.LOCK_UN), unix.EIO)
		hasContent(t, h.elsewhere+"/data", "old\n")
	}))
	t.Run("lines of other processes stay", withLock(t, "", func(t *testing.T, h lockHolder) {
		log := openWith(t, h.dir+"/log", unix.O_WRONLY|unix.O_APPEND)
		h.lose(t)
		must(t, log.write("holder\n"))
		h.other.run(t, "echo other | dd of="+h.dir+"/log oflag=append conv=notrunc,fsync status=none")
		fails(t, "close", log.close(), unix.EIO)
		hasContent(t, h.elsewhere+"/log", "old\nother\n")
	}))
	t.Run("ranges that were unlocked fence nothing", withLock(t, "", func(t *testing.T, h lockHolder) {
		set := func(kind int16, start, length int64) error {
			return unix.FcntlFlock(uintptr(h.lock.fd), unix.F_SETLK, &unix.Flock_t{Type: kind, Start: start, Len: length})
		}
		must(t, set(unix.F_WRLCK, 10, 20), h.lock.flock(unix.LOCK_UN), set(unix.F_UNLCK, 10, 10))
		h.lose(t)
		fails(t, "with a range left", unix.Mkdir(h.dir+"/new", 0o755), unix.EIO)
		must(t, set(unix.F_UNLCK, 20, 10), unix.Mkdir(h.dir+"/new", 0o755))
	}))
}

// The answer that a lock has to wait is late, and a compaction has taken the row of its grant before the mount could read it.
func TestAGrantOutlivesItsRow(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	dir, line := mountBehindGates(t, n, ",lock_ttl=300")
	shell(t, dir, "flock other true; echo > lock") // The mount has a lock session now.
	holder := openWith(t, n.Mount+"/lock", unix.O_RDONLY)
	must(t, holder.flock(unix.LOCK_EX))
	cluster.Until(t, "the first lock is released", func() (bool, string) {
		out := shell(t, n.Mount, "ls .quorumfs/locks | wc -l")
		return out == "1\n", out
	})
	shell(t, dir, "cat .quorumfs/revision")
	deliver, granted := line.postponeResults(), make(chan error, 1)
	defer deliver()
	go func() { granted <- exec.Command("flock", dir+"/lock", "true").Run() }()
	cluster.Until(t, "the lock is queued", func() (bool, string) { return line.late.arrived.Load() > 0, "" })

	front := frontEndOf(t, dir)
	must(t, unix.Kill(front, unix.SIGSTOP))
	defer unix.Kill(front, unix.SIGCONT)
	must(t, holder.flock(unix.LOCK_UN))
	ctl(t, n, "compact "+strings.TrimSpace(shell(t, n.Mount, "echo 1 > f; echo 2 > f; cat .quorumfs/revision")))
	must(t, unix.Kill(front, unix.SIGCONT))
	untilRead(t, dir, n)
	deliver()
	cluster.Until(t, "the waiter has the lock", func() (bool, string) { return len(granted) != 0, "" })
	must(t, <-granted)
}
