package mount

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"quorumfs.test/e2e/cluster"
)

// withUsers starts two nodes, each with one more mount that is bound to the user ann, whose role may change /team/ and read /look/.
func withUsers(t *testing.T) (c *cluster.Cluster, ctl func(string), bound func(*cluster.Node) string) {
	t.Helper()
	cluster.Need(t, "quorumfsd", "quorumfs", "quorumctl")
	if os.Geteuid() != 0 {
		t.Skip("needs root to mount")
	}
	bound = func(n *cluster.Node) string { return filepath.Join(n.Cluster.Dir, n.Name+".ann") }
	c = cluster.Start(t, cluster.Options{Nodes: 2, Mount: true, Flags: func(n *cluster.Node) []string {
		os.MkdirAll(bound(n), 0o755)
		os.WriteFile(filepath.Join(n.Cluster.Dir, "password"), []byte("of ann\n"), 0o600)
		return []string{"--no-sidecar", "--mount", bound(n) + cluster.Patient + ",user=ann,password-file=" + filepath.Join(n.Cluster.Dir, "password")}
	}})
	n := c.Nodes[0]
	upgraded(t, n)
	ctl = func(args string) {
		t.Helper()
		shell(t, c.Dir, strings.ReplaceAll(args, "ctl ", cluster.Program("quorumctl")+" --socket "+n.Socket()+" "))
	}
	shell(t, n.Mount, "mkdir team look other; echo 1 > team/f; echo 2 > look/f; echo 3 > other/f; echo 4 > top; ln -s f look/l; ln -s f other/l")
	ctl(`echo of root | ctl user add root; echo of ann | ctl user add ann
		ctl role add r; ctl role grant-permission r readwrite /team/ --prefix; ctl role grant-permission r read /look/ --prefix
		ctl user grant-role ann r`)
	same(t, n.Mount, bound(n)) // everybody may do everything
	ctl(`ctl auth enable`)
	for _, n := range c.Nodes {
		cluster.Until(t, "the mount is ann's", func() (bool, string) {
			out, _ := try(bound(n), "ls")
			return out == "look\nteam\n", out
		})
	}
	return c, ctl, bound
}

// What the user may not do ends with EACCES, and what he may not know of is not there; for all that a mount has.
func TestAMountOfAUserHasHisRights(t *testing.T) {
	c, ctl, bound := withUsers(t)
	a, b := c.Nodes[0], c.Nodes[1]
	for _, one := range []struct{ script, want string }{
		{`cat team/f look/f look/l; echo 5 > team/g; mkdir team/d; mv team/g team/d/g; ln team/d/g team/h; cat team/h; ls team | wc -l`, "1\n2\n2\n5\n3\n"},
		{`cat other/f`, "denied"}, {`cat top`, "denied"}, {`ls other`, "denied"}, {`stat top`, "denied"}, {`ls -l other/l`, "denied"},
		{`stat nothing`, "denied"}, {`echo x > new`, "denied"}, {`mkdir new`, "denied"}, {`echo x > top`, "denied"}, {`rm -f top`, "denied"},
		{`echo x > look/f`, "denied"}, {`echo x >> look/f`, "denied"}, {`echo x > look/new`, "denied"}, {`touch look/new`, "denied"},
		{`mkdir look/d`, "denied"}, {`rm -f look/f`, "denied"}, {`chmod 600 look/f`, "denied"}, {`truncate -s 0 look/f`, "denied"},
		{`setfattr -n user.a -v b look/f`, "denied"}, {`ln -s x look/new`, "denied"}, {`mkfifo look/new`, "denied"},
		{`mv look/f team/stolen`, "denied"}, {`mv team/f look/given`, "denied"}, {`ln look/f team/linked`, "denied"}, {`mv -T team other`, "denied"},
		{`mv -T look team/look`, "denied"},
		{`ls .quorumfs/leases`, "denied"}, {`ls .quorumfs/locks`, "denied"}, {`cat .quorumfs/history/top/*`, "denied"},
		{`cat .quorumfs/rev/$(cat .quorumfs/revision)/other/f`, "denied"},
		{`cd .quorumfs; ls history; R=$(cat revision); ls rev/$R; cat rev/$R/look/f; cat history/look/f/*`, "look\nteam\nlook\nteam\n2\n2\n"},
		{`{ timeout 0.5 cat .quorumfs/events@1 || true; } | grep -c 'other\|top' || true`, "0\n"},
		{`flock team/f cat team/f`, "1\n"},
	} {
		out, err := try(bound(b), "export LC_ALL=C; "+one.script)
		if one.want == "denied" && err != nil && strings.Contains(out, "Permission denied") {
			continue
		}
		if err != nil || out != one.want {
			t.Errorf("%s: %v\n%s\nwanted %s", one.script, err, out, one.want)
		}
	}
	if got := shell(t, a.Mount, "ls . look; cat look/f top"); got != ".:\nlook\nother\nteam\ntop\n\nlook:\nf\nl\n2\n4\n" {
		t.Errorf("it has changed:\n%s", got)
	}

	// A role that changes does so for whoever is at work.
	f, err := os.Open(bound(b) + "/look/f")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	ctl(`ctl role revoke-permission r /look/ --prefix; ctl role grant-permission r readwrite /other/ --prefix`)
	if out, err := try(bound(b), "cat look/f"); err == nil {
		t.Errorf("after the right was revoked: %s", out)
	}
	if _, err := f.ReadAt(make([]byte, 1), 0); !os.IsPermission(err) {
		t.Errorf("a file that is open: %v", err)
	}
	if got := shell(t, bound(b), "ls; echo 6 > other/f; cat other/f"); got != "other\nteam\n6\n" {
		t.Error(got)
	}
	ctl(`ctl user grant-role ann root`)
	if got := shell(t, bound(b), "cat top; echo 7 > top; cat top"); got != "4\n7\n" {
		t.Error(got)
	}
	ctl(`ctl user revoke-role ann root`)

	// Another password: nothing, until the file has it too.
	ctl(`echo another | ctl user passwd ann`)
	if out, err := try(bound(b), "cat team/f"); err == nil {
		t.Errorf("with an old password: %s", out)
	}
	os.WriteFile(c.Dir+"/password", []byte("another"), 0o600)
	cluster.Until(t, "the new password is taken", func() (bool, string) {
		out, err := try(bound(b), "cat team/f")
		return err == nil && out == "1\n", out
	})
	ctl(`ctl auth disable`)
	same(t, a.Mount, bound(b))
}

// Watchers are told of what the user may know, as if nothing else were there.
func TestWatchersOfAUsersMountAreToldWhatHeMayKnow(t *testing.T) {
	c, _, bound := withUsers(t)
	a, there := c.Nodes[0].Mount, bound(c.Nodes[1])
	w := Watch(t, there, ".", "team", "look")
	shell(t, a, `echo x > top; echo x > new; rm new; mkdir d; rmdir d; echo x > other/f
		mv other/f team/came; mv team/came other/f; mv team/f team/g; echo 8 > look/f; mkdir -p team/d; mv team/d other/d; mv other/d look/d; rmdir other look/d || true; echo end > team/end`)
	want := `CREATE team/came
MODIFY team/came
CLOSE_WRITE team/came
DELETE team/came
MOVED_FROM team/f #1
MOVED_TO team/g #1
MODIFY look/f
CLOSE_WRITE look/f
CREATE team/d dir
DELETE team/d dir
CREATE look/d dir
DELETE look/d dir
CREATE team/end
MODIFY team/end
CLOSE_WRITE team/end`
	told := func() {
		t.Helper()
		cluster.Until(t, "the events", func() (bool, string) {
			got := text(w.Events())
			return got == want, "got\n" + got + "\nwanted\n" + want
		})
	}
	told()
	// Also if it is over by the time that the mount reads of it.
	pid := c.Nodes[1].Child(there + " -f -o node=")
	if pid == 0 {
		t.Fatal("no front end")
	}
	syscall.Kill(pid, syscall.SIGSTOP)
	shell(t, a, "mv other/f team/short; mv team/short other/f; mv team/g other/g; mv other/g team/g")
	syscall.Kill(pid, syscall.SIGCONT)
	want += `
CREATE team/short
MODIFY team/short
CLOSE_WRITE team/short
DELETE team/short
DELETE team/g
CREATE team/g
MODIFY team/g
CLOSE_WRITE team/g`
	told()
	w.Close()
}

// Who gives no name, no password or a wrong one is told so at once.
func TestAWrongPasswordIsRefusedAtOnce(t *testing.T) {
	c, _, _ := withUsers(t)
	n := c.Nodes[0]
	dir := cluster.TempDir(t)
	os.WriteFile(dir+"/wrong", []byte("wrong\n"), 0o600)
	os.WriteFile(dir+"/long", []byte(strings.Repeat("x", 73)), 0o600)
	os.Mkdir(dir+"/m", 0o755)
	for options, want := range map[string]string{
		"user=ann,password-file=" + dir + "/wrong":         "wrong password in " + dir + "/wrong",
		"user=nobody,password-file=" + c.Dir + "/password": "unknown user",
		"user=ann,password-file=" + dir + "/none":          "No such file",
		"user=ann,password-file=" + dir + "/long":          "wrong password",
		"user=ann":                                              "password-file=FILE is missing",
		"password-file=" + dir + "/wrong":                       "user=NAME is missing",
		"user=,password-file=" + dir + "/wrong":                 "requires a user name",
		"user=" + strings.Repeat("n", 501) + ",password-file=x": "too long",
	} {
		out, err := exec.Command(cluster.Program("quorumfs"), dir+"/m", "-o", "node="+n.Socket()+","+options).CombinedOutput()
		if e, ok := err.(*exec.ExitError); !ok || e.ExitCode() != 2 || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v\n%s", options, err, out)
		}
	}
}

// /proc/PID/fd opens a file again after it has lost its name. The rights of its last key hold there.
func TestARemovedFileKeepsTheRightsOfItsKey(t *testing.T) {
	c, ctl, bound := withUsers(t)
	a, b := c.Nodes[0], c.Nodes[1]
	shell(t, a.Mount, "mkdir -p drop/sub; for f in own remote replaced sub/below; do echo SECRET >drop/$f; done")
	ctl(`ctl role grant-permission r write /drop/ --prefix`)
	cluster.Until(t, "ann may write", func() (bool, string) {
		out, _ := try(bound(b), "ls")
		return out == "drop\nlook\nteam\n", out
	})
	elsewhere := func(script string) string {
		return "(cd " + a.Mount + "; " + script + "); cat .quorumfs/revision >/dev/null"
	}
	for _, script := range []string{
		`exec 3>>drop/own; rm drop/own; cat /proc/self/fd/3`,
		`exec 3>>drop/remote; ` + elsewhere("rm drop/remote") + `; cat /proc/self/fd/3`,
		`exec 3>>drop/replaced; echo x >drop/new; ` + elsewhere("mv drop/new drop/replaced") + `; cat <>/proc/self/fd/3`,
		`exec 3>>drop/sub/below; ` + elsewhere("rm -r drop/sub") + `; cat /proc/self/fd/3`,
		`exec 3<look/f; ` + elsewhere("rm look/f") + `; echo forged >/proc/self/fd/3`,
	} {
		if out, err := try(bound(b), "export LC_ALL=C; "+script); err == nil || !strings.Contains(out, "Permission denied") {
			t.Errorf("%s: %v\n%s", script, err, out)
		}
	}
	script := `exec 3<team/f; rm team/f; cat /proc/self/fd/3; exec 4>team/new; rm team/new; echo 2 >&4; cat /proc/self/fd/4`
	if got := shell(t, bound(b), script); got != "1\n2\n" {
		t.Errorf("files that ann may read: %q", got)
	}
}
