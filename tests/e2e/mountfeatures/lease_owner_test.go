package mountfeatures

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"quorumfs.test/e2e/cluster"
)

func postJSON(t *testing.T, n *cluster.Node, token, route, body string) string {
	t.Helper()
	request, _ := http.NewRequest("POST", n.ClientURL+"/v3/"+route, strings.NewReader(body))
	if token != "" {
		request.Header.Set("Authorization", token)
	}
	client := http.Client{Timeout: cluster.Bound, Transport: &http.Transport{TLSClientConfig: cluster.ClientTLS(), DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	answer, _ := io.ReadAll(response.Body)
	return string(answer)
}

// The lease of a mount has no keys, so the permissions for keys do not protect it.
func TestOnlyItsOwnerAndRootReachTheLeaseOfAMount(t *testing.T) {
	needMounts(t)
	bound := func(n *cluster.Node) string { return filepath.Join(n.Cluster.Dir, "ann") }
	c := cluster.Start(t, cluster.Options{Mount: true, Flags: func(n *cluster.Node) []string {
		password := filepath.Join(n.Cluster.Dir, "password")
		os.MkdirAll(bound(n), 0o755)
		os.WriteFile(password, []byte("ann\n"), 0o600)
		return []string{"--bcrypt-cost", "4", "--mount", bound(n) + cluster.Patient + ",user=ann,password-file=" + password}
	}})
	n := c.Nodes[0]
	upgraded(t, n)
	shell(t, n.Mount, fmt.Sprintf(`ctl() { %s --socket %s "$@"; }; mkdir app; touch app/f app/g
		ctl role add app; ctl role grant-permission app readwrite /app/ --prefix
		for u in root ann bob; do echo $u | ctl user add $u; ctl user grant-role $u app; done; ctl auth enable`,
		cluster.Program("quorumctl"), n.Socket()))
	expect(t, bound(n), "ls app", "f\ng\n")
	tokens := map[string]string{}
	for _, user := range []string{"root", "ann", "bob"} {
		var answer struct{ Token string }
		json.Unmarshal([]byte(postJSON(t, n, "", "auth/authenticate", fmt.Sprintf(`{"name":%q,"password":%q}`, user, user))), &answer)
		tokens[user] = answer.Token
	}
	listed := func(user string) (ids []string) {
		var answer struct {
			Header *struct{}
			Leases []struct{ ID string }
		}
		text := postJSON(t, n, tokens[user], "lease/leases", "{}")
		if json.Unmarshal([]byte(text), &answer) != nil || answer.Header == nil {
			t.Fatalf("leases of %s: %s", user, text)
		}
		for _, lease := range answer.Leases {
			ids = append(ids, lease.ID)
		}
		return ids
	}
	lock := func(path string) error {
		f, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	}
	if err := lock(in(n, "app/f")); err != nil {
		t.Fatal(err)
	}
	roots := listed("root")
	if err := lock(filepath.Join(bound(n), "app/g")); err != nil {
		t.Fatal(err)
	}
	anns := listed("ann")
	if len(roots) != 1 || len(anns) != 1 || anns[0] == roots[0] || len(listed("root")) != 2 || len(listed("bob")) != 0 {
		t.Fatalf("root sees %v, ann %v, bob %v", listed("root"), anns, listed("bob"))
	}
	for _, one := range [][2]string{{"ann", roots[0]}, {"bob", roots[0]}, {"bob", anns[0]}} {
		for route, body := range map[string]string{
			"lease/revoke": `{"ID":%q}`, "lease/keepalive": `{"ID":%q}`, "lease/timetolive": `{"ID":%q}`,
			"kv/put": `{"key":"L2FwcC9r","lease":%q}`,
		} {
			if got := postJSON(t, n, tokens[one[0]], route, fmt.Sprintf(body, one[1])); !strings.Contains(got, "permission denied") {
				t.Errorf("%s by %s: %s", route, one[0], got)
			}
		}
	}
	if err := lock(filepath.Join(bound(n), "app/f")); err != syscall.EWOULDBLOCK {
		t.Errorf("the lock of root's mount is gone: %v", err)
	}
	postJSON(t, n, tokens["ann"], "lease/revoke", fmt.Sprintf(`{"ID":%q}`, anns[0]))
	if err := lock(in(n, "app/g")); err != nil {
		t.Errorf("ann could not end the locks of her own mount: %v", err)
	}
}
