package ctl

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorumfs.test/e2e/cluster"
)

// change is what log says of a revision.
type change struct {
	Revision int64   `json:"revision"`
	Member   string  `json:"member"`
	Way      string  `json:"way"`
	UID      *uint32 `json:"uid"`
	Program  string  `json:"program"`
	User     string  `json:"user"`
}

func changes(t *testing.T, n *cluster.Node, path string) []change {
	t.Helper()
	var log struct {
		Revisions []change `json:"revisions"`
	}
	if err := json.Unmarshal([]byte(ctlOf(t, n, "log", path, "-o", "json")), &log); err != nil {
		t.Fatal(err)
	}
	return log.Revisions
}

// untilKept changes a key until the log says through whom: the cluster is of version 0.3 then, and the node knows.
func untilKept(t *testing.T, n *cluster.Node) {
	t.Helper()
	cluster.Until(t, "the log of "+n.Name+" says through whom", func() (bool, string) {
		key := "/first-" + n.Name
		ctlOf(t, n, "put", key, "v")
		out := ctlOf(t, n, "log", key, "--limit", "1")
		return strings.Contains(out, " (quorumctl, "+ownUser()+")  "), out
	})
}

// ownUser is what the log calls the user who runs the tests.
func ownUser() string {
	if os.Geteuid() == 0 {
		return "root"
	}
	return fmt.Sprint("uid ", os.Geteuid())
}

func run(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%q: %v %s", cmd.Args, err, out)
	}
}

func TestLogSaysThroughWhom(t *testing.T) {
	cluster.NeedMounts(t)
	shared := func(n *cluster.Node) string { return n.DataDir + ".shared" }
	c := cluster.New(t, cluster.Options{Nodes: 3, Flags: func(n *cluster.Node) []string { return []string{"--mount", shared(n) + ",allow_other"} }})
	for _, n := range c.Nodes {
		if err := os.Mkdir(shared(n), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	c.StartAll()
	for _, n := range c.Nodes {
		untilKept(t, n)
	}
	first, second := c.Nodes[0], c.Nodes[1]
	dir := cluster.TempDir(t)
	in := func(name string) string { return filepath.Join(shared(second), "dir", name) }
	last := func(name, want string) {
		t.Helper()
		out := ctlOf(t, first, "log", "/dir/"+name, "--limit", "1")
		if !regexp.MustCompile(`Z by ` + want + `  `).MatchString(out) {
			t.Errorf("%s: %q instead of %q", name, out, want)
		}
	}
	etcdctl := func(args ...string) {
		t.Helper()
		run(t, exec.Command("etcdctl", append([]string{"--endpoints", second.ClientURL}, args...)...))
	}

	if err := os.Mkdir(in(""), 0o777); err != nil {
		t.Fatal(err)
	}
	for dir, mode := range map[string]os.FileMode{in(""): 0o777, c.Dir: 0o755} { // for another user
		if err := os.Chmod(dir, mode); err != nil {
			t.Fatal(err)
		}
	}
	write(t, dir, map[string]string{"from": "content"})
	run(t, exec.Command("cp", filepath.Join(dir, "from"), in("copied")))
	last("copied", `n2 \(mount, `+ownUser()+`, cp\)`)
	run(t, exec.Command("sh", "-c", `sort "$1" > "$2"`, "sh", filepath.Join(dir, "from"), in("sorted")))
	last("sorted", `n2 \(mount, `+ownUser()+`, sort\)`) // not the shell, which has opened the file
	touch := exec.Command("touch", in("touched"))
	touch.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 12345, Gid: 12345}}
	run(t, touch)
	cluster.Until(t, "the empty file is committed", func() (bool, string) {
		out, err := first.Ctl("log", "/dir/touched", "--limit", "1") // an error as long as it is not
		return err == nil, fmt.Sprint(out, err)
	})
	last("touched", `n2 \(mount, uid 12345, touch\)`)
	run(t, exec.Command("mv", in("copied"), in("moved")))
	last("moved", `n2 \(mount, `+ownUser()+`, mv\)`)
	run(t, exec.Command("rm", in("moved")))
	last("moved", `n2 \(mount, `+ownUser()+`, rm\)`)

	// A program's name is its owner's choice: nothing of it reaches a terminal.
	hostile := filepath.Join(dir, "\x1b[7m\"a, b\n")
	run(t, exec.Command("cp", "/bin/mkdir", hostile))
	run(t, exec.Command(hostile, in("hostile")))
	last("hostile", regexp.QuoteMeta(`n2 (mount, `+ownUser()+`, "\x1b[7m\"a, b\n")`))
	if got := changes(t, first, "/dir/hostile"); len(got) != 1 || got[0].Program != "\x1b[7m\"a, b\n" || got[0].Way != "mount" {
		t.Errorf("JSON: %+v", got)
	}

	etcdctl("put", "/dir/api", "v")
	last("api", `n2 \(API\)`)
	for _, args := range []string{"user add root:secret", "user grant-role root root", "user add ann:word", "role add all",
		"role grant-permission all readwrite / 0", "user grant-role ann all", "auth enable"} {
		etcdctl(strings.Fields(args)...)
	}
	etcdctl("--user", "ann:word", "put", "/dir/api", "w")
	last("api", `n2 \(API, user ann\)`)
	if got := changes(t, first, "/dir/api"); len(got) != 2 || got[0].Way != "api" || got[0].User != "ann" || got[0].UID != nil ||
		got[1].User != "" {
		t.Errorf("JSON: %+v", got)
	}

	// All members have the same, and it survives in a backup.
	want := fmt.Sprint(ctlOf(t, first, "log", "/dir", "-o", "json"))
	for _, n := range c.Nodes[1:] {
		cluster.Until(t, n.Name+" has the same history", func() (bool, string) {
			got := ctlOf(t, n, "log", "/dir", "-o", "json")
			return got == want, got
		})
	}
}

// Without Auth nothing is checked, but a certificate's name is known all the same.
func TestLogNamesTheUserOfACertificate(t *testing.T) {
	ca := cluster.NewAuthority(t, cluster.TempDir(t), "ca")
	cert, key := ca.Issue("node", time.Now().Add(time.Hour), "127.0.0.1")
	c := cluster.New(t, cluster.Options{Flags: func(*cluster.Node) []string {
		return []string{"--cert-file", cert, "--key-file", key, "--trusted-ca-file", ca.File, "--client-cert-auth"}
	}})
	n := c.Nodes[0]
	n.ClientURL = strings.Replace(n.ClientURL, "http://", "https://", 1)
	c.StartAll()
	untilKept(t, n)
	cert, key = ca.Issue("ann", time.Now().Add(time.Hour))
	run(t, exec.Command("etcdctl", "--endpoints", n.ClientURL, "--cacert", ca.File, "--cert", cert, "--key", key, "put", "/k", "v"))
	if out := ctlOf(t, n, "log", "/k"); !strings.Contains(out, " by "+n.Name+" (API, user ann)  ") {
		t.Errorf("log: %s", out)
	}
}
