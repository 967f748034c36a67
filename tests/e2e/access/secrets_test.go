package access

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"quorumfs.test/e2e/cluster"
)

func refused(t *testing.T, what string, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("%s: got %v, wanted %q", what, err, text)
	}
}

// restore replaces the data of a stopped node. The URLs and the token stay, and so does the id of the cluster.
func restore(t *testing.T, n *cluster.Node, backup string) string {
	t.Helper()
	if err := os.RemoveAll(n.DataDir); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(n.Program("quorumfsd"), append(n.Args(), "--restore-snapshot", backup)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}

// If the secret followed from the backup, two clusters that are restored from it would accept each other's tokens. Only two of
// the three members start, so the login cannot depend on the cluster's version rising by itself.
func TestEachRestoreGetsASecretOfItsOwn(t *testing.T) {
	c := cluster.Start(t, cluster.Options{Nodes: 3, Flags: withFlags()})
	a, b := c.Nodes[0], c.Nodes[1]
	addUser(t, a, client(t, a, ""), "root")
	a.MustCtl("auth", "enable")
	tokens := []string{logIn(t, a, "root", password)}
	own, etcds := filepath.Join(c.Dir, "own"), filepath.Join(c.Dir, "etcds")
	a.MustCtl("snapshot", "save", own)
	a.MustCtl("snapshot", "save", "--format", "etcd", etcds)
	for _, backup := range []string{own, etcds, etcds} {
		c.StopAll()
		for _, n := range []*cluster.Node{a, b} {
			restore(t, n, backup)
			n.Spawn()
		}
		a.WaitReady()
		b.WaitReady()
		token := logIn(t, a, "root", password)
		for _, n := range []*cluster.Node{a, b} {
			n.MustCtl("get", "/k") // the member has caught up after this
			conn := dial(t, n)
			if err := read(t, conn, token, "/k"); err != nil {
				t.Errorf("%s does not accept the new token: %v", n.Name, err)
			}
			for _, earlier := range tokens {
				refused(t, "a token from before restoring "+filepath.Base(backup), read(t, conn, earlier, "/k"), "invalid auth token")
			}
		}
		tokens = append(tokens, token)
	}
}

func TestReplacingTheSecretEndsAllTokens(t *testing.T) {
	n := cluster.Start(t, cluster.Options{Flags: withFlags()}).Nodes[0]
	addUser(t, n, client(t, n, ""), "root")
	_, err := n.Ctl("auth", "replace-secret")
	refused(t, "without authentication", err, "not enabled")
	n.MustCtl("auth", "enable")
	root, conn, token := client(t, n, "root"), dial(t, n), logIn(t, n, "root", password)
	n.MustCtl("auth", "replace-secret")
	refused(t, "the old token", read(t, conn, token, "/k"), "invalid auth token")
	must(root.Put(within(t), "/k", "clientv3 logs in again by itself"))(t)
	token = logIn(t, n, "root", password)
	n.Kill()
	n.Start()
	if err := read(t, dial(t, n), token, "/k"); err != nil {
		t.Errorf("the secret has changed with a restart: %v", err)
	}
}

func TestAJWTWithoutAUserHasNoRights(t *testing.T) {
	key := filepath.Join(cluster.TempDir(t), "key")
	if err := os.WriteFile(key, []byte("shared"), 0o644); err != nil {
		t.Fatal(err)
	}
	os.Chmod(filepath.Dir(key), 0o755)
	n := cluster.Start(t, cluster.Options{Flags: withFlags("--auth-token", "jwt,sign-method=HS256,priv-key="+key)}).Nodes[0]
	addUser(t, n, client(t, n, ""), "root")
	n.MustCtl("auth", "enable")
	sign := func(user, revision string) string {
		text := base64.RawURLEncoding.EncodeToString
		signed := text([]byte(`{"alg":"HS256"}`)) + "." + text(fmt.Appendf(nil, `{"username":%q,"revision":%s}`, user, revision))
		mac := hmac.New(sha256.New, []byte("shared"))
		mac.Write([]byte(signed))
		return signed + "." + text(mac.Sum(nil))
	}
	conn := dial(t, n)
	if err := read(t, conn, sign("root", "1000"), "/k"); err != nil {
		t.Fatalf("the test cannot sign tokens: %v", err)
	}
	for _, revision := range []string{"0", "0.5", "1", "1000"} {
		token := sign("", revision)
		refused(t, "Range at revision "+revision, read(t, conn, token, "/k"), "user name is empty")
		_, err := pb.NewKVClient(conn).Put(showing(within(t), token), &pb.PutRequest{Key: []byte("/k")})
		refused(t, "Put at revision "+revision, err, "user name is empty")
		_, err = pb.NewAuthClient(conn).AuthDisable(showing(within(t), token), &pb.AuthDisableRequest{})
		refused(t, "AuthDisable at revision "+revision, err, "user name is empty")
	}
}

func TestATokenInUseIsValidOnEveryLoop(t *testing.T) {
	const ttl = 3 * time.Second
	n := cluster.Start(t, cluster.Options{Flags: withFlags("--grpc-loops", "3", "--auth-token-ttl", "3")}).Nodes[0]
	addUser(t, n, client(t, n, ""), "root")
	n.MustCtl("auth", "enable")
	last := time.Now()
	conn, token := dial(t, n), logIn(t, n, "root", password)
	use := func() {
		began := time.Now()
		err := read(t, conn, token, "/k")
		if err != nil && time.Since(last) >= ttl-time.Second {
			t.Skip("skipped: the machine stood still for so long that the token may have expired")
		}
		if err != nil {
			t.Fatal(err)
		}
		last = began
	}
	pace := time.NewTicker(ttl / 20)
	defer pace.Stop()
	for made := time.Now(); time.Since(made) < ttl+time.Second; <-pace.C {
		use()
	}
	for range 3 { // connections go to the loops in turn
		conn = dial(t, n)
		use()
	}
}

// The backup is changed in place, because neither quorumfs nor today's etcd would make such roles.
func TestRolesAndPasswordsOfOlderEtcdsSurviveARestore(t *testing.T) {
	c := cluster.Start(t, cluster.Options{Flags: withFlags()})
	n := c.Nodes[0]
	admin, long := client(t, n, ""), strings.Repeat("12345678", 11)
	addUser(t, n, admin, "root")
	addUser(t, n, admin, "app", []string{"read", "/a/", "/a0"}, []string{"write", "/a/", "/a1"}, []string{"write", "/b/", "/b0"},
		[]string{"read", "/b/", "/b1"}, []string{"read", "/old/m", "/old/z"}, below("read", "/z/"))
	must(admin.UserChangePassword(within(t), "app", long[:72]))(t)
	n.MustCtl("role", "add", "gone")
	n.MustCtl("user", "grant-role", "app", "gone")
	n.MustCtl("auth", "enable")
	backup := filepath.Join(c.Dir, "backup")
	n.MustCtl("snapshot", "save", "--format", "etcd", backup)
	pages := must(os.ReadFile(backup))(t)
	pages = pages[:len(pages)-sha256.Size]
	for from, to := range map[string]string{"/a1": "/a0", "/b1": "/b0", "/old/z": "/old/a", "\x1a\x04gone": "\x1a\x04lost"} {
		if !bytes.Contains(pages, []byte(from)) {
			t.Fatalf("the backup lacks %q", from)
		}
		pages = bytes.ReplaceAll(pages, []byte(from), []byte(to))
	}
	sum := sha256.Sum256(pages)
	if err := os.WriteFile(backup, append(pages, sum[:]...), 0o600); err != nil {
		t.Fatal(err)
	}
	c.StopAll()
	said := restore(t, n, backup)
	for _, want := range []string{"role 'app' is restored without 1 invalid permission", "user 'app' is restored without a role"} {
		if !strings.Contains(said, want) {
			t.Errorf("the restore does not say %q:\n%s", want, said)
		}
	}
	n.Start()
	conn, token := dial(t, n), logIn(t, n, "app", long)
	for _, key := range []string{"/a/k", "/b/k"} {
		must(pb.NewKVClient(conn).Put(showing(within(t), token), &pb.PutRequest{Key: []byte(key), PrevKv: true}))(t)
	}
	if err := read(t, conn, token, "/z/k"); err != nil {
		t.Errorf("the permission behind the invalid one: %v", err)
	}
	refused(t, "the invalid range", read(t, conn, token, "/old/m"), "permission denied")
	_, err := pb.NewAuthClient(conn).Authenticate(within(t), &pb.AuthenticateRequest{Name: "app", Password: long[1:]})
	refused(t, "another long password", err, "authentication failed")
}
