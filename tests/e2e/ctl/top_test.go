package ctl

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"quorumfs.test/e2e/cluster"
)

// terminal is a window of tmux, 80 columns wide, with a server of its own.
type terminal struct {
	t      *testing.T
	socket string
}

func newTerminal(t *testing.T, script string) terminal {
	t.Helper()
	term := terminal{t, filepath.Join(cluster.TempDir(t), "tmux")}
	term.tmux("-f", "/dev/null", "new-session", "-d", "-x", "80", "-y", "24", "sh", "-c", script)
	t.Cleanup(func() { exec.Command("tmux", "-S", term.socket, "kill-server").Run() })
	return term
}

func (term terminal) tmux(args ...string) string {
	term.t.Helper()
	out, err := exec.Command("tmux", append([]string{"-S", term.socket}, args...)...).CombinedOutput()
	if err != nil {
		term.t.Fatalf("tmux %q: %v %s", args, err, out)
	}
	return string(out)
}

// shows waits until the screen has it all.
func (term terminal) shows(patterns ...string) string {
	term.t.Helper()
	var screen string
	cluster.Until(term.t, fmt.Sprintf("the terminal shows %q", patterns), func() (bool, string) {
		screen = term.tmux("capture-pane", "-p")
		for _, pattern := range patterns {
			if !regexp.MustCompile("(?m)" + pattern).MatchString(screen) {
				return false, screen
			}
		}
		return true, ""
	})
	return screen
}

// ends waits until the program has given the terminal back with that status.
func (term terminal) ends(status int) {
	term.t.Helper()
	if screen := term.shows(fmt.Sprintf(`^it ended with %d$`, status)); strings.Contains(screen, "writes/s") {
		term.t.Errorf("it leaves its picture behind: %s", screen)
	}
	if flags := term.tmux("display-message", "-p", "#{cursor_flag} #{wrap_flag} #{alternate_on}"); flags != "1 1 0\n" {
		term.t.Errorf("cursor, wrapping and second screen are %q", flags)
	}
}

func top(t *testing.T, n *cluster.Node) terminal {
	t.Helper()
	term := newTerminal(t, fmt.Sprintf("trap : INT; %s --socket %s top; echo it ended with $?; read line",
		cluster.Program("quorumctl"), n.Socket()))
	term.shows(`q quits$`) // before that, keys are echoed
	return term
}

func TestTopIsALivePicture(t *testing.T) {
	c := cluster.Start(t, cluster.Options{Nodes: 3})
	writer := cluster.StartWriter(t, c.Nodes[0], "/busy/", 4, 10)
	term := top(t, c.Nodes[0])
	screen := term.shows(`^quorumctl top at n1   \d\d:\d\d:\d\d$`, `^n[123] leads, term \d+, revision \d+$`, `^writes/s +[1-9]\d* +\[ .*[^ ]\]$`,
		`^reads/s +\d+ +\[`, `^disk sync +\d+\.\d\d  ms on average`, `^watches +0 `, `^file locks +0$`, `^n2 +(leads|follows) +`,
		`^n3 +(leads|follows) +`, `^m members  w watches  l locks  o mounts  s sorts \(now by name\)  q quits$`)
	t.Log(screen)
	c.Nodes[2].Kill()
	term.shows(`^n3 +away `)
	writer.Stop(t)
	term.shows(`^writes/s +0 `)
	term.tmux("send-keys", "q")
	term.ends(0)
	again := top(t, c.Nodes[0])
	again.shows(`^writes/s`)
	again.tmux("send-keys", "C-c")
	again.ends(0)
	node{t, c.Nodes[0]}.fails("requires a terminal", "", "top")
}

func TestTopSortsMembers(t *testing.T) {
	c := cluster.Start(t, cluster.Options{Nodes: 3})
	term := top(t, c.Nodes[0])
	term.shows(`^n1 .*\n^n2 .*\n^n3 `, `now by name`)
	term.tmux("send-keys", "s")
	term.shows(`now by lag`)
	term.tmux("send-keys", "s")
	term.shows(`now by round trip`, `^n[23] .* ms .*\n^n[23] .* ms .*\n^n1 +\w+ +\d+ +- `)
	term.tmux("send-keys", "s")
	term.shows(`now by name`)
}

func TestTopShowsWatches(t *testing.T) {
	n := cluster.Start(t, cluster.Options{Nodes: 1}).Nodes[0]
	watch := exec.Command("etcdctl", "--endpoints", n.ClientURL, "watch", "/key")
	watch.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := watch.Start(); err != nil {
		t.Fatal(err)
	}
	defer watch.Wait()
	defer watch.Process.Kill()
	term := top(t, n)
	term.tmux("send-keys", "w")
	term.shows(`^API SERVER OF THIS NODE\n^watches +1  \[ +[^ ]+\]\n^slow ones +0  \[ +\]\n^connections +[1-9]\d*  \[`,
		`^m members  w watches  l locks  o mounts  q quits$`)
}

func TestTopShowsLocks(t *testing.T) {
	c := cluster.Start(t, cluster.Options{Nodes: 1, Mount: true})
	mount := c.Nodes[0].Mount
	long := "a-directory-with-a-long-name/and-another-one/the-last-part"
	write(t, mount, map[string]string{"first": "v", "\x1b[7msecond": "v", long: "v"})
	lock := func(name string) *os.File {
		f, err := os.Open(filepath.Join(mount, name))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
			t.Fatal(err)
		}
		return f
	}
	first := lock("first")
	term := top(t, c.Nodes[0])
	term.shows(`^file locks +1  requests that wait: 0; the longest held: >\d+ s$`)
	term.tmux("send-keys", "l")
	row := func(held, waiting, file string) string {
		return held + `\d+ s +` + waiting + `  exclusive +\d+  [0-9a-f]{8}  ` + file + `$`
	}
	term.shows(`^HELD FOR +WAITING +TYPE +PID +MOUNT +FILE\n^` + row(">", "0", "/first"))
	lock("\x1b[7msecond")
	lock(long)
	waits := exec.Command("flock", "-s", filepath.Join(mount, long), "true")
	waits.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := waits.Start(); err != nil {
		t.Fatal(err)
	}
	defer waits.Wait()
	defer waits.Process.Kill()
	// What a terminal would obey is shown, and of a long name the end.
	second, last := row("", "0", `/\?\[7msecond`), row("", "1", `\.\.\.[a-z-]+/the-last-part`)
	t.Log(term.shows("^" + row(">", "0", "/first") + "\n^" + second + "\n^" + last))
	term.tmux("send-keys", "s")
	term.shows(`now by waiting`, "^"+last+"\n^"+row(">", "0", "/first")+"\n^"+second)
	if err := os.Rename(filepath.Join(mount, "first"), filepath.Join(mount, "renamed")); err != nil {
		t.Fatal(err)
	}
	term.shows(row(">", "0", "/renamed"))
	first.Close()
	term.shows("^" + last + "\n^" + second + "\n\n")
}

// A mount that answers nobody keeps top from nothing: it asks none.
func TestTopDoesNotWaitForAMount(t *testing.T) {
	n := cluster.Start(t, cluster.Options{Nodes: 1, Mount: true, MountOptions: cluster.Patient}).Nodes[0]
	mount := n.Child(" -o node=")
	if mount == 0 {
		t.Fatal("the process of the mount is not found")
	}
	if err := syscall.Kill(mount, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer syscall.Kill(mount, syscall.SIGCONT)
	term := top(t, n)
	for key, shown := range map[string]string{"l": `^HELD FOR`, "w": `^API SERVER`, "m": `^MEMBER`} {
		term.tmux("send-keys", key)
		term.shows(shown)
	}
	term.tmux("send-keys", "q")
	term.ends(0)
}

// In a window too small for all, the line of keys stays.
func TestTopInASmallWindow(t *testing.T) {
	n := cluster.Start(t, cluster.Options{Nodes: 1}).Nodes[0]
	term := top(t, n)
	term.shows(`^n1 +leads`)
	term.tmux("resize-window", "-x", "40", "-y", "6")
	term.shows(`^quorumctl top at n1 .*\n(.*\n){4}^m members  w watches  l locks  o mounts`)
	term.tmux("resize-window", "-x", "80", "-y", "24")
	term.shows(`^n1 +leads`, `q quits$`)
}

// Why it ended stands below, in the terminal as it was.
func TestTopSaysWhyItEnds(t *testing.T) {
	n := cluster.Start(t, cluster.Options{Nodes: 1}).Nodes[0]
	term := top(t, n)
	term.shows(`^n1 +leads`)
	n.Kill()
	os.Remove(n.Socket())
	listener, err := net.Listen("unix", n.Socket()) // in the node's place
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() {
		const refused, text = 3, "go away"
		for {
			line, err := listener.Accept()
			if err != nil {
				return
			}
			line.Write(append([]byte{12 + byte(len(text)), 0, 0, 0, refused, 15: 0}, text...))
			io.Copy(io.Discard, line)
			line.Close()
		}
	}()
	term.shows(`^quorumctl: rejected by the node: go away\n^it ended with 1$`)
	term.ends(1)
}

// Whoever stops it has the shell's terminal, and the picture again when it goes on.
func TestTopIsStoppedAndGoesOn(t *testing.T) {
	n := cluster.Start(t, cluster.Options{Nodes: 1}).Nodes[0]
	term := newTerminal(t, "exec bash --norc --noprofile -i")
	term.tmux("send-keys", fmt.Sprintf("%s --socket %s top; echo it ended with $?", cluster.Program("quorumctl"), n.Socket()), "Enter")
	term.shows(`^n1 +leads`)
	term.tmux("send-keys", "C-z")
	term.shows(`Stopped`)
	term.tmux("send-keys", "stty -a | grep -o -e ' icanon' -e ' echo '", "Enter")
	term.shows(`^ icanon$`, `^ echo ?$`)
	term.tmux("send-keys", "fg", "Enter")
	term.shows(`^n1 +leads`)
	term.tmux("send-keys", "q")
	term.shows(`^bash.* fg$`)
	if flags := term.tmux("display-message", "-p", "#{cursor_flag} #{wrap_flag} #{alternate_on}"); flags != "1 1 0\n" {
		t.Errorf("cursor, wrapping and second screen are %q", flags)
	}
}

func TestStatusSaysWhatIsWrongAndWhatToDo(t *testing.T) {
	c := cluster.Start(t, cluster.Options{Nodes: 3})
	lines := func(patterns ...string) {
		t.Helper()
		cluster.Until(t, fmt.Sprintf("status says %q", patterns), func() (bool, string) {
			out := ctlOf(t, c.Nodes[0], "status")
			got := strings.Split(strings.TrimSuffix(out, "\n"), "\n")
			for i, pattern := range patterns {
				if len(got) != 5 || !regexp.MustCompile("^"+pattern+"$").MatchString(got[i]) {
					return false, out
				}
			}
			return true, ""
		})
	}
	members := `members    n1( \(leads\))?, n2( \(leads\))?, n3( \(leads\))?`
	lines(`all well   .*`, members, `this node  n1, revision 1, up to date`, `data       0\.0 MiB.*`, `version    0\.4\..*`)
	hangs := c.Nodes[2].NodePID() // as one whose disk stands still
	if err := syscall.Kill(hangs, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	lines(`NOT WELL   n3 does not respond`, `do this    run 'quorumctl status' there: .*`, `members    .*n3 \(away\)`)
	if err := syscall.Kill(hangs, syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	lines(`all well   .*`, members)
	c.Nodes[2].Kill()
	lines(`NOT WELL   n3 is away`, `do this    start it again; if it is lost for good: quorumctl member remove [0-9a-f]+`,
		`members    .*n3 \(away\)`)
	c.Nodes[1].Kill()
	lines(`NOT WELL   no leader: 1 of 3 voting members .*; n2 is away; n3 is away`, `do this    start the others: 2 have to run.*`)
	c.Nodes[1].Start()
	c.Nodes[2].Start()
	lines(`all well   .*`, members)
}

// A member listens where the others do not look for it: it reaches them, and they do not reach it.
func TestStatusNamesAMemberThatCannotBeReached(t *testing.T) {
	c := cluster.New(t, cluster.Options{Nodes: 3})
	c.Nodes[2].ListenPeerURL = fmt.Sprint("http://127.0.0.1:", cluster.FreePort(t))
	for _, n := range c.Nodes {
		n.Spawn()
	}
	for i, want := range []string{"NOT WELL   n3 runs, but this node cannot connect to it\ndo this    make it reachable from here at " + c.Nodes[2].PeerURL +
		" (connection refused): ", "", "NOT WELL   no leader: other members cannot connect to this node\ndo this    make this node reachable for them at " +
		c.Nodes[2].PeerURL + ": "} {
		cluster.Until(t, fmt.Sprintf("the status of n%d says %q", i+1, want), func() (bool, string) {
			out, err := c.Nodes[i].Ctl("status")
			return strings.Contains(out, want), fmt.Sprint(out, err)
		})
	}
	c.Nodes[2].Kill()
	cluster.Until(t, "it does not run any more", func() (bool, string) {
		out := ctlOf(t, c.Nodes[0], "status")
		return strings.HasPrefix(out, "NOT WELL   n3 is away\n"), out
	})
}

// No machine answers: that is another fault than a process that does not run.
func TestStatusNamesAMachineThatDoesNotAnswer(t *testing.T) {
	c, w := cluster.NewNetwork(t, cluster.Options{Nodes: 3})
	c.StartAll()
	w.Cut(c.Nodes[2])
	want := "NOT WELL   n3 is away\ndo this    see whether its machine runs, and why this node cannot connect to " + c.Nodes[2].PeerURL + " ("
	cluster.Until(t, "status says so", func() (bool, string) {
		out := ctlOf(t, c.Nodes[0], "status")
		return strings.HasPrefix(out, want), out
	})
}

// With commit=fsync close() does not wait for the cluster, so somebody has to say what is still on its way.
func TestFilesToCommitAreShown(t *testing.T) {
	cluster.NeedMounts(t)
	dir := func(n *cluster.Node) string { return n.DataDir + ".mount" }
	c := cluster.New(t, cluster.Options{Nodes: 3, Flags: func(n *cluster.Node) []string {
		return []string{"--mount", dir(n) + ",commit=fsync"}
	}})
	for _, n := range c.Nodes {
		if err := os.Mkdir(dir(n), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	c.StartAll()
	n := c.Nodes[0]
	shows := func(pattern string) {
		t.Helper()
		cluster.Until(t, "status says "+pattern, func() (bool, string) {
			out := ctlOf(t, n, "status")
			return regexp.MustCompile("(?m)" + pattern).MatchString(out), out
		})
	}
	f, err := os.Create(filepath.Join(dir(n), "a")) // that needs a leader
	if err != nil {
		t.Fatal(err)
	}
	shows(`^mounts     [^ ]+ \(1 file open\)$`)
	for _, other := range c.Nodes[1:] {
		pid := other.NodePID()
		if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		defer syscall.Kill(pid, syscall.SIGCONT)
	}
	if _, err := f.WriteString("v"); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	shows(`^mounts     [^ ]+ \(1 file to commit\)$`)
	for _, other := range c.Nodes[1:] {
		syscall.Kill(other.NodePID(), syscall.SIGCONT)
	}
	shows(`^mounts     [^ ]+$`)
}

func metrics(t *testing.T, n *cluster.Node) string {
	t.Helper()
	answer, err := http.Get(n.ClientURL + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

// What a mount says of itself is there without asking it, and goes with it.
func TestMountsAreShown(t *testing.T) {
	c := cluster.Start(t, cluster.Options{Nodes: 1, Mount: true, MountOptions: cluster.Patient})
	n := c.Nodes[0]
	write(t, n.Mount, map[string]string{"a": "v"})
	status := func(pattern string) {
		t.Helper()
		cluster.Until(t, "status says "+pattern, func() (bool, string) {
			out := ctlOf(t, n, "status")
			return regexp.MustCompile("(?m)" + pattern).MatchString(out), out
		})
	}
	status(`^mounts     ` + regexp.QuoteMeta(n.Mount) + `$`)
	// Not by this process: each program that it starts would close the file once, and wait for the mount.
	holder := exec.Command("flock", "--no-fork", filepath.Join(n.Mount, "a"), "sleep", "infinity")
	holder.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	release := sync.OnceFunc(func() {
		holder.Process.Kill()
		holder.Wait()
	})
	defer release()
	status(`^mounts     .* \(1 file open, 1 lock\)$`)
	term := top(t, n)
	term.shows(`^mounts +1  events to raise: 0; open files: 1; to commit: 0$`)
	term.tmux("send-keys", "o")
	last := regexp.QuoteMeta(filepath.Base(n.Mount)) + `$`
	t.Log(term.shows(`^ BACKLOG OPEN FILES TO COMMIT  LOCKS  HELD FOR  MOUNT POINT\n +0 +1 +0 +1  \d+ s +.*`+last, `now by mount point`))
	// The helper is kept from raising events, and the mount then from saying more.
	mount, helper := n.Child(" -o node="), n.Child("quorumfs-echo")
	if mount == 0 || helper == 0 {
		t.Fatalf("mount %d, helper %d", mount, helper)
	}
	stop := func(pid int) {
		if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { syscall.Kill(pid, syscall.SIGCONT) })
	}
	stop(helper)
	if _, err := os.ReadDir(n.Mount); err != nil { // now somebody may watch it
		t.Fatal(err)
	}
	n.Put("/a", "by another way")
	status(`^mounts     .* \(1 file open, 1 lock, 1 event to raise\)$`)
	term.shows(`^ +1 +1 +0 +1  \d+ \w+ +.*` + last)
	if metric := fmt.Sprintf("\nquorumfs_node_mount_backlog{mount=%q} 1\n", n.Mount); !strings.Contains(metrics(t, n), metric) {
		t.Errorf("/metrics lacks %q", metric)
	}
	stop(mount)
	status(`^mounts     .* \(1 file open, 1 lock, 1 event to raise\)$`)
	n.Put("/made", "by another way") // the helper makes it too, and that is no open file
	syscall.Kill(helper, syscall.SIGCONT)
	syscall.Kill(mount, syscall.SIGCONT)
	term.shows(`^ +0 +1 +0 +1  \d+ \w+ +.*` + last)
	release()
	term.shows(`^ +0 +0 +0 +0  - +.*` + last)
	if out, err := exec.Command("umount", n.Mount).CombinedOutput(); err != nil {
		t.Fatalf("%v %s", err, out)
	}
	term.shows(`^mounts +0 `)
}
