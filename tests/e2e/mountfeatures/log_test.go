package mountfeatures

import (
	"fmt"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"quorumfs.test/e2e/cluster"
)

const appending = unix.O_WRONLY | unix.O_CREAT | unix.O_APPEND

func appendSynced(t *testing.T, path, line string) {
	t.Helper()
	log := openWith(t, path, appending)
	must(t, log.write(line), log.sync(), log.close())
}

// whileHeldBack runs meanwhile when the first command of the call is waiting at the gate, and returns the result of the call.
func whileHeldBack(t *testing.T, line *gates, call func() error, meanwhile func()) error {
	t.Helper()
	letThrough := line.proposals.shut()
	defer letThrough()
	result := make(chan error, 1)
	go func() { result <- call() }()
	cluster.Until(t, "the command is under way", func() (bool, string) { return line.proposals.arrived.Load() > 0, "" })
	meanwhile()
	letThrough()
	return <-result
}

// untilRead waits until the mount has read all changes. It sends no barrier, which would wait at the gate.
func untilRead(t *testing.T, dir string, n *cluster.Node) {
	t.Helper()
	var before, now unix.Stat_t
	must(t, unix.Chmod(n.Mount, 0o755), unix.Stat(n.Mount, &before), unix.Chown(n.Mount, int(before.Uid)+1, -1))
	cluster.Until(t, "the mount has read all changes", func() (bool, string) {
		err := unix.Stat(dir, &now)
		return err == nil && now.Uid == before.Uid+1, fmt.Sprint(err)
	})
}

func TestARenameKeepsWhatOthersHaveCommitted(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	for _, c := range []struct {
		name, options string
		flags         int
		want          string
	}{
		{"a new log", "", appending, "theirs\nours"},
		{"a new file", "", unix.O_WRONLY | unix.O_CREAT, "oursrs\n"},
		{"an empty log", ",commit=fsync", appending | unix.O_EXCL, "theirs\nours"},
		{"an empty file", ",commit=fsync", unix.O_WRONLY | unix.O_CREAT | unix.O_EXCL, "oursrs\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir, line := mountBehindGates(t, n, c.options)
			log := openWith(t, dir+"/log", c.flags)
			rotate := func() error {
				if err := log.write("ours"); err != nil {
					return err
				}
				return unix.Rename(dir+"/log", dir+"/log.1")
			}
			appendSynced(t, n.Mount+"/log.1", "older\n")
			untilRead(t, dir, n)
			must(t, whileHeldBack(t, line, rotate, func() { appendSynced(t, n.Mount+"/log", "theirs\n") }))
			must(t, log.sync(), log.close())
			hasContent(t, n.Mount+"/log.1", c.want)
		})
	}
}

func TestTheTruncationOfALogIsCommittedAtOnce(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	dir := mount(t, n, "")
	for name, truncate := range map[string]func(log *descriptor) error{
		"truncate":  func(*descriptor) error { return unix.Truncate(dir+"/log", 0) },
		"ftruncate": func(log *descriptor) error { return unix.Ftruncate(log.fd, 0) },
		"O_TRUNC":   func(*descriptor) error { openWith(t, dir+"/log", unix.O_WRONLY|unix.O_TRUNC); return nil },
	} {
		appendSynced(t, n.Mount+"/log", "old\n")
		log := openWith(t, dir+"/log", appending)
		must(t, log.write("before "+name+"\n"), truncate(log))
		appendSynced(t, n.Mount+"/log", "theirs\n")
		must(t, log.write(name+"\n"), log.sync())
		hasContent(t, n.Mount+"/log", "theirs\n"+name+"\n")
	}
}

func TestAppendedLinesGetNoOffsetBeforeTheirCommit(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	dir := mount(t, n, "")
	for name, c := range map[string]struct {
		change func(other *descriptor) error
		want   string
	}{
		"fallocate": {func(d *descriptor) error { return unix.Fallocate(d.fd, 0, 0, 9) }, "old\nours\ntheirs\n"},
		"pwrite":    {func(d *descriptor) error { _, err := unix.Pwrite(d.fd, []byte("O"), 4); return err }, "old\nOurs\ntheirs\n"},
		"punch":     {func(d *descriptor) error { return unix.Fallocate(d.fd, unix.FALLOC_FL_ZERO_RANGE, 4, 1) }, "old\n\x00urs\ntheirs\n"},
	} {
		appendSynced(t, n.Mount+"/"+name, "old\n")
		log, other := openWith(t, dir+"/"+name, appending), openWith(t, dir+"/"+name, unix.O_WRONLY)
		must(t, log.write("ours\n"), c.change(other))
		appendSynced(t, n.Mount+"/"+name, "theirs\n")
		must(t, log.sync())
		hasContent(t, n.Mount+"/"+name, c.want)
	}
}

func TestAFollowerOfALogReadsEachLineOnce(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	dir := mount(t, n, "")
	appendSynced(t, dir+"/log", "first\n")
	log, follower, seen := openWith(t, dir+"/log", appending), openWith(t, dir+"/log", unix.O_RDONLY), ""
	for i := range 5 {
		must(t, log.write(fmt.Sprintln("ours", i)))
		seen += follower.rest(t)
		appendSynced(t, n.Mount+"/log", fmt.Sprintln("and theirs", i))
		must(t, log.sync())
		untilRead(t, dir, n)
		seen += follower.rest(t)
	}
	hasContent(t, n.Mount+"/log", seen)
}

// Another node makes the log too and rotates it, while the creation of this mount's log is under way.
func TestANewLogOutlivesTheRotationOfAnother(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	dir, line := mountBehindGates(t, n, "")
	log := openWith(t, dir+"/log", appending)
	must(t, whileHeldBack(t, line, func() error { log.write("one\n"); return log.sync() }, func() {
		appendSynced(t, n.Mount+"/log", "theirs\n")
		untilRead(t, dir, n)
		must(t, unix.Rename(n.Mount+"/log", n.Mount+"/log.1"))
		untilRead(t, dir, n)
	}))
	hasContent(t, dir+"/log.1", "theirs\n")
	must(t, log.write("two\n"), log.close())
	hasContent(t, n.Mount+"/log", "one\ntwo\n")
}

// The mount gives up waiting for its append, which takes effect after the mount has ended.
func TestAStoppedMountSendsNoAppendTwice(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	dir, line := mountBehindGates(t, n, "")
	log := openWith(t, dir+"/log", appending)
	must(t, log.write("first\n"), log.sync())
	front, letThrough := frontEndOf(t, dir), line.results.shut()
	defer letThrough()
	holdBack := line.proposals.shut()
	defer holdBack()
	must(t, log.write("once\n"), syscall.Kill(front, syscall.SIGTERM))
	cluster.Until(t, "the mount has ended", func() (bool, string) { return !cluster.Alive(front), "" })
	holdBack()
	cluster.Until(t, "the node has all commands", func() (bool, string) { return line.ended.Load(), "" })
	expect(t, n.Mount, "grep -m 1 once log", "once\n")
	appendSynced(t, n.Mount+"/later", "later\n")
	hasContent(t, n.Mount+"/log", "first\nonce\n")
}
