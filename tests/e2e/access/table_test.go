package access

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"quorumfs.test/e2e/cluster"
)

// The value of /d/k. It is made of equal groups of three bytes, so that its base64 can be searched for.
const secret = "k3yk3yk3yk3y"

// Who gets through. The users rw, r and w have these rights to /d/, "other" has rights elsewhere, and "none" has no permission.
const (
	onlyRoot  = "root"
	both      = "root rw"
	readers   = "root rw r"
	writers   = "root rw w"
	users     = "root rw r w other none"
	everybody = users + " anonymous deleted"
	nobody    = "" // root is not tried, because the call would change the cluster
)

func among(list, who string) bool { return slices.Contains(strings.Fields(list), who) }

type call struct {
	method  string
	request message
	allowed string
	shows   bool // the answer has the secret
}

func calls(lease, empty int64) []call {
	key, id := field{1, "key", "/d/k"}, message{{1, "ID", lease}}
	put, gone, prev := message{{1, "key", "/d/new"}}, message{{1, "key", "/d/gone"}}, field{3, "prev_kv", true}
	name, role := message{{1, "name", text("x")}}, message{{1, "role", text("x")}}
	member, election := message{{1, "ID", 1}}, message{{1, "name", "/d"}}
	leader := message{{1, "leader", message{{1, "name", "/d"}, {2, "key", "/d/gone"}, {3, "rev", 1}}}}
	get := message{{1, "request_range", message{key}}}
	const kv, leases, members = "etcdserverpb.KV/", "etcdserverpb.Lease/", "etcdserverpb.Cluster/"
	const upkeep, auth, elect = "etcdserverpb.Maintenance/", "etcdserverpb.Auth/", "v3electionpb.Election/"
	return []call{
		{kv + "Range", message{key}, readers, true},
		{kv + "Range", message{key, {2, "range_end", "\x00"}}, onlyRoot, true},
		{kv + "RangeStream", message{key}, readers, true},
		{kv + "Put", put, writers, false},
		{kv + "Put", message{key, {2, "value", secret}, {4, "prev_kv", true}}, both, true},
		{kv + "Put", message{{1, "key", "/other/k"}, {3, "lease", lease}, {5, "ignore_value", true}}, onlyRoot, false},
		{kv + "DeleteRange", gone, writers, false},
		{kv + "DeleteRange", append(gone, prev), both, false},
		{kv + "Txn", message{{1, "compare", message{{3, "key", "/d/k"}}}}, readers, false},
		{kv + "Txn", message{{2, "success", get}}, readers, true},
		{kv + "Txn", message{{3, "failure", message{{2, "request_put", put}}}}, writers, false},
		{kv + "Txn", message{{2, "success", message{{4, "request_txn", message{{2, "success", get}}}}}}, readers, true},
		{kv + "Compact", message{{1, "revision", 1 << 30}}, onlyRoot, false},
		{"etcdserverpb.Watch/Watch", message{{1, "create_request", message{key}}}, readers, false},
		{leases + "LeaseGrant", message{{1, "TTL", 600}}, users, false},
		{leases + "LeaseRevoke", id, nobody + " !rw !w", false},
		{leases + "LeaseKeepAlive", id, writers, false},
		{leases + "LeaseTimeToLive", id, users, false},
		{leases + "LeaseTimeToLive", append(id, field{2, "keys", true}), readers, false},
		{leases + "LeaseLeases", nil, readers, false},
		{members + "MemberAdd", nil, nobody, false},
		{members + "MemberRemove", member, onlyRoot, false},
		{members + "MemberUpdate", member, onlyRoot, false},
		{members + "MemberPromote", member, onlyRoot, false},
		{members + "MemberList", nil, users, false},
		{upkeep + "Status", nil, users, false},
		{upkeep + "Alarm", nil, users, false},
		{upkeep + "Alarm", message{{1, "action", 2}, {3, "alarm", 1}}, onlyRoot, false},
		{upkeep + "Defragment", nil, nobody, false},
		{upkeep + "Hash", nil, onlyRoot, false},
		{upkeep + "HashKV", nil, onlyRoot, false},
		{upkeep + "MoveLeader", message{{1, "targetID", 1}}, onlyRoot, false},
		{upkeep + "Downgrade", nil, onlyRoot, false},
		{upkeep + "Snapshot", nil, onlyRoot, false},
		{"v3lockpb.Lock/Lock", message{{1, "name", "/d/lock"}, {2, "lease", empty}}, both, false},
		{"v3lockpb.Lock/Unlock", gone, writers, false},
		{elect + "Campaign", message{{1, "name", "/d/vote"}, {2, "lease", empty}}, both, false},
		{elect + "Proclaim", leader, both, false},
		{elect + "Resign", leader, both, false},
		{elect + "Leader", election, readers, true},
		{elect + "Observe", election, readers, true},
		{auth + "AuthEnable", nil, onlyRoot, false},
		{auth + "AuthDisable", nil, nobody, false},
		{auth + "AuthStatus", nil, everybody + " !deleted", false},
		{auth + "Authenticate", name, everybody, false},
		{auth + "UserAdd", message{{1, "name", text("rw")}, {2, "password", text("p")}}, onlyRoot, false},
		{auth + "UserGet", message{{1, "name", text("r")}}, "root r", false},
		{auth + "UserList", nil, onlyRoot, false},
		{auth + "UserDelete", name, onlyRoot, false},
		{auth + "UserChangePassword", append(name, field{2, "password", text("p")}), onlyRoot, false},
		{auth + "UserGrantRole", message{{1, "user", text("x")}, {2, "role", text("x")}}, onlyRoot, false},
		{auth + "UserRevokeRole", append(name, field{2, "role", text("x")}), onlyRoot, false},
		{auth + "RoleAdd", message{{1, "name", text("rw")}}, onlyRoot, false},
		{auth + "RoleGet", message{{1, "role", text("r")}}, "root r", false},
		{auth + "RoleList", nil, onlyRoot, false},
		{auth + "RoleDelete", role, onlyRoot, false},
		{auth + "RoleGrantPermission", append(name, field{2, "perm", message{{2, "key", "/d/k"}}}), onlyRoot, false},
		{auth + "RoleRevokePermission", append(role, field{2, "key", "/d/k"}), onlyRoot, false},
		{"grpc.health.v1.Health/Check", nil, everybody, false},
		{"grpc.health.v1.Health/Watch", nil, everybody, false},
	}
}

// These need no user, and must show nothing of a key. The page gets at keys by the JSON routes alone.
var pages = []string{"/health", "/livez", "/readyz", "/version", "/metrics", "/samples", "/debug/vars", "/ui"}

// A script runs in the root of a mount. For a local user, /d/k has the permissions that the user's name says; "other" has those of
// rw, but may not enter /d. No local user is the one who mounted.
var scripts = []struct {
	entry        string // of .quorumfs
	script       string
	bound, local string
	shows        bool
}{
	{"", "cat d/k", readers, readers, true},
	{"", "printf " + secret + " | dd of=d/k conv=notrunc status=none", writers, writers, false},
	{"", "true <>d/k", both, both, false},
	{"rev", "cat .quorumfs/rev/$(cat .quorumfs/revision)/d/k", readers, readers, true},
	{"history", "cat .quorumfs/history/d/k/$(ls .quorumfs/history/d/k | sort -n | tail -1)", readers, readers, true},
	{"events", "true <.quorumfs/events", users, onlyRoot, false},
	{"leases", "ls .quorumfs/leases", onlyRoot, onlyRoot, false},
	{"locks", "ls .quorumfs/locks", onlyRoot, onlyRoot, false},
	{"revision", "cat .quorumfs/revision", users, users, false},
	{"status", "cat .quorumfs/status", users, users, false},
	{"health", "cat .quorumfs/health", users, users, false},
	{"metrics", "cat .quorumfs/metrics", users, users, false},
	{"members", "cat .quorumfs/members/*", users, users, false},
}

var denial = regexp.MustCompile(`(?i)permission denied|user name is empty|invalid auth token`)

func judge(t *testing.T, way, who, answer string, allowed, shows bool) {
	t.Helper()
	shown := strings.Contains(answer, secret) || strings.Contains(answer, base64.StdEncoding.EncodeToString([]byte(secret)))
	if denial.MatchString(answer) == allowed || shown && !allowed || allowed && shows && !shown {
		t.Errorf("%s as %s: allowed should be %t, but the answer is %.200q", way, who, allowed, answer)
	}
}

// inSource has the groups of each match in a file of the product, which is the list that the tables must cover.
func inSource(t *testing.T, file, pattern string) [][]string {
	all := regexp.MustCompile(pattern).FindAllStringSubmatch(string(must(os.ReadFile(filepath.Join(cluster.Top(), file)))(t)), -1)
	if len(all) == 0 {
		t.Fatalf("%s has no %s", file, pattern)
	}
	return all
}

// populate makes the users and keys, enables authentication, and returns a token for each kind of caller.
func populate(t *testing.T, n *cluster.Node) (tokens map[string]string, lease, empty int64) {
	admin := client(t, n, "")
	addUser(t, n, admin, "root")
	addUser(t, n, admin, "none")
	addUser(t, n, admin, "other", below("readwrite", "/other/"))
	for user, access := range map[string]string{"rw": "readwrite", "r": "read", "w": "write", "deleted": "readwrite"} {
		addUser(t, n, admin, user, below(access, "/d/"))
	}
	held := must(admin.Grant(within(t), 3600))(t).ID
	must(admin.Put(within(t), "/d/k", secret))(t)
	must(admin.Put(within(t), "/d/leased", "", clientv3.WithLease(held)))(t)
	empty = int64(must(admin.Grant(within(t), 3600))(t).ID)
	n.MustCtl("auth", "enable")
	tokens = map[string]string{}
	for _, user := range strings.Fields(users + " deleted") {
		tokens[user] = logIn(t, n, user, password)
	}
	n.MustCtl("user", "delete", "deleted")
	return tokens, int64(held), empty
}

// firstLine sends a request by HTTP. It returns the first line of an answer by JSON, and all of a page.
func firstLine(t *testing.T, method, url, token string, body []byte) (int, string) {
	request := must(http.NewRequestWithContext(within(t), method, url, bytes.NewReader(body)))(t)
	if token != "" {
		request.Header.Set("Authorization", token)
	}
	answer := must(http.DefaultClient.Do(request))(t)
	defer answer.Body.Close()
	if method == "GET" {
		return answer.StatusCode, string(must(io.ReadAll(answer.Body))(t))
	}
	line, _ := bufio.NewReader(answer.Body).ReadString('\n')
	return answer.StatusCode, line
}

func TestEveryWayToAKeyWithEveryRight(t *testing.T) {
	t.Run("API", func(t *testing.T) {
		n := cluster.Start(t, cluster.Options{Flags: withFlags()}).Nodes[0]
		tokens, lease, empty := populate(t, n)
		conn, methods := dial(t, n), map[string]bool{}
		routes := inSource(t, "sidecar/json_messages.c", `ROUTE\("([^"]+)", "([^"]+)"`)
		for _, c := range calls(lease, empty) {
			methods[c.method] = true
			for _, who := range strings.Fields(everybody) {
				if among(c.allowed, "!"+who) || who == "root" && !among(c.allowed, who) { // "!" marks who is not tried
					continue
				}
				ctx, cancel := context.WithCancel(showing(within(t), tokens[who]))
				stream, _ := open(ctx, conn, c.method, c.request) // an error in sending shows in the answer
				stream.CloseSend()
				answer, err := receive(stream)
				cancel()
				if err != nil && strings.Contains(err.Error(), "unknown method") {
					t.Fatal(err)
				}
				judge(t, fmt.Sprint(c.method, c.request), who, fmt.Sprint(string(answer), err), among(c.allowed, who), c.shows)
				for _, route := range routes {
					if route[2] == c.method {
						_, line := firstLine(t, "POST", n.ClientURL+"/v3/"+route[1], tokens[who], must(json.Marshal(c.request.json()))(t))
						judge(t, fmt.Sprint(route[1], c.request), who, line, among(c.allowed, who), c.shows)
					}
				}
			}
		}
		if served := inSource(t, "sidecar/services.c", `(?m)^ +&\w+,`); len(served) != len(methods) {
			t.Errorf("the server has %d methods, and the table has rows for %d", len(served), len(methods))
		}
		for _, path := range inSource(t, "sidecar/pages.c", `(?:request->path, slice_from_str\(|request, )"(/[^"]*)"`) {
			if !slices.Contains(pages, path[1]) {
				t.Errorf("the page %s has no row", path[1])
			}
		}
		paths := slices.Clone(pages)
		for _, file := range inSource(t, "sidecar/ui.c", `\{"(/ui/[^"]*)"`) {
			paths = append(paths, file[1])
		}
		for _, path := range paths {
			status, page := firstLine(t, "GET", n.ClientURL+path, "", nil)
			if status != http.StatusOK || strings.Contains(page, secret) || strings.Contains(page, "/d/k") {
				t.Errorf("%s: status %d: %.200q", path, status, page)
			}
		}
	})

	t.Run("mounts", func(t *testing.T) {
		cluster.NeedMounts(t)
		if os.Geteuid() != 0 {
			t.Skip("skipped: acting as other local users needs root")
		}
		c := cluster.Start(t, cluster.Options{Flags: func(n *cluster.Node) []string {
			dir, flags := n.Cluster.Dir, withFlags()(n)
			os.Chmod(dir, 0o755)
			os.WriteFile(dir+"/password", []byte(password), 0o600)
			os.Mkdir(dir+"/local", 0o755)
			for _, user := range strings.Fields(users) {
				os.Mkdir(dir+"/"+user, 0o755)
				flags = append(flags, "--mount", fmt.Sprintf("%s/%s,user=%[2]s,password-file=%[1]s/password", dir, user))
			}
			return append(flags, "--mount", dir+"/local,allow_other")
		}})
		tokens, lease, empty := populate(t, c.Nodes[0])
		run := func(mount string, uid uint32, script string) string {
			cmd := exec.CommandContext(within(t), "sh", "-c", script)
			cmd.Dir, cmd.Env = filepath.Join(c.Dir, mount), append(os.Environ(), "LC_ALL=C")
			cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
			out, err := cmd.CombinedOutput()
			if err != nil && !denial.Match(out) {
				t.Errorf("%s in %s: %v: %s", script, mount, err, out)
			}
			return string(out)
		}
		modes := map[string][2]int{"root": {755, 600}, "rw": {755, 606}, "r": {755, 604}, "w": {755, 602}, "none": {755, 600}, "other": {700, 606}}
		for _, who := range strings.Fields(users) {
			// The mount is up to date when it has read the revision.
			cluster.Until(t, "the mount knows its user", func() (bool, string) {
				_, err := os.ReadFile(filepath.Join(c.Dir, who, ".quorumfs/revision"))
				_, unlisted := os.ReadDir(filepath.Join(c.Dir, who))
				return err == nil && (unlisted == nil || who == "none"), fmt.Sprint(err, unlisted)
			})
			uid := uint32(65534)
			if who == "root" {
				uid = 0
			}
			run("local", 0, fmt.Sprintf("chmod %d d; chmod %d d/k; printf %s >d/k", modes[who][0], modes[who][1], secret))
			for _, s := range scripts {
				judge(t, "bound mount: "+s.script, who, run(who, 0, s.script), among(s.bound, who), s.shows)
				judge(t, "local user: "+s.script, who, run("local", uid, s.script), among(s.local, who), s.shows)
			}
		}

		// Keys that are gone: each script gets the secret as root, and must not get it as the other user.
		const removed = "exec 3>>d/gone; rm -f d/gone; cat /proc/self/fd/3"
		for _, s := range []struct {
			prepare, script, mount string
			uid                    uint32
		}{
			{"rm -rf p q; mkdir -m 700 p; printf S >p/k; mv p q; mkdir -m 755 p", "cat .quorumfs/history/p/k/* || true", "local", 65534},
			{"chmod 777 d; printf S >d/gone; chmod 602 d/gone", removed, "local", 65534},
			{"printf S >d/gone", removed, "w", 0},
		} {
			run("local", 0, strings.ReplaceAll(s.prepare, "S", secret))
			if out := run(s.mount, s.uid, s.script); strings.Contains(out, secret) {
				t.Errorf("%s in %s shows the secret", s.script, s.mount)
			}
			run("local", 0, strings.ReplaceAll(s.prepare, "S", secret))
			judge(t, s.script, "root", run("local", 0, s.script), true, true)
		}

		// The lease of a mount's locks has no keys, and is not the users' to revoke.
		locked := must(os.Open(c.Dir + "/local/d/k"))(t)
		defer locked.Close()
		if err := syscall.Flock(int(locked.Fd()), syscall.LOCK_EX); err != nil {
			t.Fatal(err)
		}
		leases := slices.DeleteFunc(must(client(t, c.Nodes[0], "root").Leases(within(t)))(t).Leases,
			func(l clientv3.LeaseStatus) bool { return int64(l.ID) == lease || int64(l.ID) == empty })
		if len(leases) == 0 {
			t.Fatal("the lock has no lease")
		}
		for _, who := range strings.Fields(everybody)[1:] {
			_, line := firstLine(t, "POST", c.Nodes[0].ClientURL+"/v3/lease/revoke", tokens[who], fmt.Appendf(nil, `{"ID":"%d"}`, leases[0].ID))
			judge(t, "revoking the lease of a lock", who, line, false, false)
		}

		rows := map[string]bool{}
		for _, s := range scripts {
			rows[s.entry] = true
		}
		for _, entry := range must(os.ReadDir(c.Dir + "/local/.quorumfs"))(t) {
			if !rows[entry.Name()] {
				t.Errorf(".quorumfs/%s has no row", entry.Name())
			}
		}
	})
}
