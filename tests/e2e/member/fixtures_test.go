package member

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sort"
	"strings"
	"syscall"
	"testing"

	"quorumfs.test/e2e/cluster"
)

func fixture(name string) string { return filepath.Join(cluster.Top(), "tests/fixtures", name) }

// content is every key as the API shows it: value, lease, revisions, in the order of the keys.
func content(t *testing.T, text []byte) map[string]map[string]any {
	t.Helper()
	var all struct {
		Kvs []map[string]any `json:"kvs"`
	}
	if err := json.Unmarshal(text, &all); err != nil {
		t.Fatalf("%v: %.200s", err, text)
	}
	kvs := map[string]map[string]any{}
	for _, kv := range all.Kvs {
		kvs[kv["key"].(string)] = kv
	}
	return kvs
}

func contentOf(t *testing.T, n *cluster.Node) map[string]map[string]any {
	t.Helper()
	return content(t, []byte(n.MustCtl("get", "--from-key", "", "-o", "json")))
}

func recorded(t *testing.T, version string) map[string]map[string]any {
	t.Helper()
	text, err := os.ReadFile(fixture(version + "-single.json"))
	if err != nil {
		t.Fatal(err)
	}
	return content(t, text)
}

func tree(t *testing.T, dir, format string) string {
	t.Helper()
	out, err := exec.Command("find", dir, "-path", dir+"/.quorumfs", "-prune", "-o", "-printf", format).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return sorted(strings.Replace(string(out), "./ d", ". d", 1))
}

var directorySize = regexp.MustCompile(`^(\S+ d \S+ \S+) \d+`) // says nothing of what is in it

func sorted(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	for i := range lines {
		lines[i] = directorySize.ReplaceAllString(strings.TrimRight(lines[i], " "), "$1 -")
	}
	sort.Strings(lines)
	return strings.Join(lines, "\n")
}

// A data directory of an earlier version opens with everything that was in it: keys, history, leases, the tree and its attributes.
func TestDirectoryOfVersion02(t *testing.T) {
	testDirectory(t, "0.2", `./%P %y %m %u:%g %s %TY %l\n`, "dir/moved/file", func(*cluster.Node) {})
}

func TestDirectoryOfVersion03(t *testing.T) { testDirectoryWithUsers(t, "0.3") }
func TestDirectoryOfVersion04(t *testing.T) { testDirectoryWithUsers(t, "0.4") }

// From version 0.3 on a directory also has names of a file, appended pieces, times of directories, users and roles.
func testDirectoryWithUsers(t *testing.T, version string) {
	testDirectory(t, version, `./%P %y %m %u:%g %s %TY %n %l\n`, "dir/linked", func(n *cluster.Node) {
		if out := n.MustCtl("user", "get", "alice"); !strings.Contains(out, "reader") {
			t.Fatalf("alice is %s", out)
		}
		if out := n.MustCtl("role", "get", "reader"); !strings.Contains(out, "/dir/") {
			t.Fatalf("the role is %s", out)
		}
		first, err := os.Stat(filepath.Join(n.Mount, "dir/linked"))
		if err != nil {
			t.Fatal(err)
		}
		if second, err := os.Stat(filepath.Join(n.Mount, "dir/moved/file")); err != nil || !os.SameFile(first, second) {
			t.Fatalf("two names of one file are two files: %v", err)
		}
		n.MustCtl("auth", "enable")
		if status := signIn(t, n, "alice", "secret"); status != http.StatusOK {
			t.Fatalf("alice's password: %d", status)
		}
		n.MustCtl("auth", "disable")
	})
}

func testDirectory(t *testing.T, version, format, withAttribute string, more func(n *cluster.Node)) {
	c := cluster.New(t, cluster.Options{Nodes: 1, Mount: true, Flags: func(n *cluster.Node) []string {
		return []string{"--initial-cluster-state", "existing"}
	}})
	n := c.Nodes[0]
	if err := os.Mkdir(n.DataDir, 0o700); err != nil {
		t.Fatal(err)
	}
	archive := fixture(version + "-single.tar.xz")
	if out, err := exec.Command("tar", "-C", n.DataDir, "--strip-components=1", "-xJf", archive).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	n.Start()
	for life := range 2 { // and made again from its checkpoint and log
		if now, then := fmt.Sprint(contentOf(t, n)), fmt.Sprint(recorded(t, version)); now != then {
			t.Fatalf("life %d: its keys are\n%s\nand were\n%s", life, now, then)
		}
		text, err := os.ReadFile(fixture(version + "-single.tree"))
		if err != nil {
			t.Fatal(err)
		}
		if now, then := tree(t, n.Mount, format), sorted(string(text)); now != then {
			t.Fatalf("life %d: its tree is\n%s\nand was\n%s", life, now, then)
		}
		value := make([]byte, 100)
		size, err := syscall.Getxattr(filepath.Join(n.Mount, withAttribute), "user.x", value)
		if err != nil || string(value[:size]) != "attribute" {
			t.Fatalf("life %d: the attribute is %q %v", life, value[:max(size, 0)], err)
		}
		more(n)
		n.MustCtl("db", "check")
		if life == 0 {
			n.Kill()
			n.Start()
		}
	}
}

// signIn is the status of the answer to a user who gives that password.
func signIn(t *testing.T, n *cluster.Node, name, password string) int {
	t.Helper()
	question := fmt.Sprintf(`{"name":%q,"password":%q}`, name, password)
	answer, err := http.Post(n.ClientURL+"/v3/auth/authenticate", "application/json", strings.NewReader(question))
	if err != nil {
		t.Fatal(err)
	}
	answer.Body.Close()
	return answer.StatusCode
}

// unpacked is a fixture as it was before it was compressed.
func unpacked(t *testing.T, name string) string {
	t.Helper()
	path := filepath.Join(cluster.TempDir(t), "backup")
	if out, err := exec.Command("sh", "-c", `xz -dc "$1" >"$2"`, "sh", fixture(name), path).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return path
}

// restore makes the node's data from a backup, as the first of a new cluster.
func restore(n *cluster.Node, file string, more ...string) (string, error) {
	words := restoreWords(n, file, more...)
	out, err := exec.Command(words[0], words[1:]...).CombinedOutput()
	return string(out), err
}

func restoreWords(n *cluster.Node, file string, more ...string) []string {
	return append([]string{cluster.Program("quorumctl"), "snapshot", "restore", file, "--data-dir", n.DataDir, "--name", n.Name, "--initial-cluster",
		n.Name + "=" + n.PeerURL, "--initial-advertise-peer-urls", n.PeerURL, "--initial-cluster-token", "quorumfs-test"}, more...)
}

// Users, their passwords and roles are in a backup, and reach a member that joins, which gets a checkpoint.
func TestUsersOfABackupReachNewMembers(t *testing.T)     { testUsersOfABackup(t, "0.3") }
func TestUsersOfABackupOf04ReachNewMembers(t *testing.T) { testUsersOfABackup(t, "0.4") }

func testUsersOfABackup(t *testing.T, version string) {
	c := cluster.New(t, cluster.Options{Nodes: 1})
	if out, err := restore(c.Nodes[0], unpacked(t, version+"-single.snapshot.xz")); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c.StartAll()
	c.Nodes[0].MustCtl("auth", "enable")
	add(t, c, c.Nodes[0])
	voters(t, c.Nodes[0], 2)
	for _, n := range c.Nodes {
		if out := n.MustCtl("user", "get", "alice"); !strings.Contains(out, "reader") {
			t.Errorf("%s: alice is %s", n.Name, out)
		}
		if right, wrong := signIn(t, n, "alice", "secret"), signIn(t, n, "alice", "another"); right != http.StatusOK || wrong == http.StatusOK {
			t.Errorf("%s: her password is answered %d, another one %d", n.Name, right, wrong)
		}
		n.MustCtl("db", "check")
	}
}

// A backup of version 0.2 opens as well. It was made before the last changes of key1.
func TestBackupOfVersion02(t *testing.T) {
	c := cluster.New(t, cluster.Options{Nodes: 1})
	n := c.Nodes[0]
	backup := unpacked(t, "0.2-single.snapshot.xz")

	// One that fails leaves room for the next.
	damaged, err := os.ReadFile(backup)
	if err != nil {
		t.Fatal(err)
	}
	damaged[9000] ^= 1
	if err := os.WriteFile(backup+".damaged", damaged, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := restore(n, backup+".damaged"); err == nil || !strings.Contains(out, "damaged") {
		t.Fatalf("a damaged backup: %v %s", err, out)
	}
	if out, err := restore(n, backup, "--bump-revision", "1000"); err == nil || !strings.Contains(out, "--mark-compacted") {
		t.Fatalf("revisions that are skipped in silence: %v %s", err, out)
	}
	if out, err := restore(n, backup, "--bump-revision", "1000", "--mark-compacted"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	n.Start()
	now, then := contentOf(t, n), recorded(t, "0.2")
	want(t, n, "key1", "value1")
	const key1 = "a2V5MQ=="
	delete(now, key1)
	delete(then, key1)
	if fmt.Sprint(now) != fmt.Sprint(then) {
		t.Fatalf("its keys are\n%v\nand were\n%v", now, then)
	}
	// Who watched the old cluster is told, and does not wait for revisions that come much later.
	out, err := n.Ctl("watch", "--prefix", "", "--rev", "26")
	if err == nil || !strings.Contains(out+err.Error(), "compacted") {
		t.Fatalf("a watch from a revision of the old cluster: %v %s", err, out)
	}
	n.MustCtl("db", "check")
}
