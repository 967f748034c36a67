package clients

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"quorumfs.test/e2e/cluster"
)

func untilStatus(t *testing.T, n *cluster.Node, want string, meanwhile func()) {
	t.Helper()
	cluster.Until(t, "the status says: "+want, func() (bool, string) {
		meanwhile()
		text, err := n.Ctl("status")
		return strings.Contains(text, want), fmt.Sprint(text, err)
	})
}

func TestABudgetThatIsUsedUpIsReported(t *testing.T) {
	n := start(t, 320, fmt.Sprint("--max-watch-bytes=", 32*mib))
	var clients []*raw
	exhaust := func() {
		s, _, _ := watcher(t, n, 2000, 16000)
		clients = append(clients, s)
	}
	untilStatus(t, n, "used up a budget: watches", exhaust)
	cluster.Until(t, "/readyz and the metric report it", func() (bool, string) {
		exhaust()
		status, text := page(n, "/readyz")
		return status == 503 && strings.Contains(text, "[-]client_budgets") && metric(t, n, budget("exhausted", "watches")) == 1, text
	})
	for _, s := range clients {
		s.Close()
	}
	cluster.Until(t, "the node is ready again", func() (bool, string) {
		status, text := page(n, "/readyz")
		return status == 200, text
	})
}

func TestAnAPIServerThatStallsIsReported(t *testing.T) {
	n := start(t, 320)
	cluster.Until(t, "the server has reported", func() (bool, string) {
		_, text := page(n, "/samples")
		return strings.Contains(text, "api_silent_ms"), text
	})
	page(n, "/health")
	server := n.Child("quorumfs-grpc")
	syscall.Kill(server, syscall.SIGSTOP)
	defer syscall.Kill(server, syscall.SIGCONT)
	untilStatus(t, n, "the API server of this node has stalled", func() {})
	cluster.Until(t, "the log reports it", func() (bool, string) { return strings.Contains(n.Log(), "the API server has stalled"), "" })
}

func TestMetricsCountKeysRequestsAndLeases(t *testing.T) {
	n := start(t, 320)
	put(t, n, "a", 1)
	must(t, n, "kv/txn", `{"success":[{"request_put":{"key":"Yg=="}},{"request_txn":{"success":[{"request_put":{"key":"Yw=="}}]}}]}`)
	must(t, n, "kv/deleterange", `{"key":"YQ=="}`)
	must(t, n, "kv/range", `{"key":"YQ=="}`)
	must(t, n, "lease/grant", `{"ID":1,"TTL":600}`)
	must(t, n, "lease/keepalive", `{"ID":1}`)
	must(t, n, "lease/revoke", `{"ID":1}`)
	must(t, n, "lease/grant", `{"ID":2,"TTL":1}`)
	cluster.Until(t, "the lease has expired", func() (bool, string) {
		_, text := page(n, "/metrics")
		for _, line := range []string{"debugging_server_lease_expired_total 1", "debugging_mvcc_keys_total 2", "mvcc_put_total 3",
			"mvcc_delete_total 1", "mvcc_txn_total 1", "mvcc_range_total 1", "debugging_lease_granted_total 2",
			"debugging_lease_revoked_total 2", "debugging_lease_renewed_total 1", "server_heartbeat_send_failures_total 0"} {
			if !strings.Contains(text, "\netcd_"+line+"\n") {
				return false, line
			}
		}
		return true, ""
	})
}
