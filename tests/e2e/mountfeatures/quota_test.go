package mountfeatures

import (
	"fmt"
	"strings"
	"testing"

	"quorumfs.test/e2e/cluster"
)

// ctl runs quorumctl against the node.
func ctl(t testing.TB, n *cluster.Node, args string) string {
	t.Helper()
	return shell(t, n.Mount, cluster.Program("quorumctl")+" --socket "+n.Socket()+" "+args)
}

// upgraded waits until the rules of this version hold.
func upgraded(t testing.TB, n *cluster.Node) {
	t.Helper()
	cluster.Until(t, "the cluster's version is this program's", func() (bool, string) {
		out := ctl(t, n, "status -o json")
		return strings.Contains(out, `"cluster_version":"0.4"`), out
	})
}

// What is written over and over fits for ever, and history is given up for nothing else.
func TestAClusterLivesForEverInItsQuota(t *testing.T) {
	c := nodes(t, 1, "--quota-backend-bytes", fmt.Sprint(48<<20))
	n := c.Nodes[0]
	upgraded(t, n)
	first := strings.TrimSpace(shell(t, n.Mount, `echo first > first; cat .quorumfs/revision`))
	shell(t, n.Mount, `for i in 1 2 3 4 5; do head -c 4000000 /dev/urandom > f; done; sleep 1; cat .quorumfs/rev/`+first+`/first`)
	shell(t, n.Mount, `for i in $(seq 40); do head -c 4000000 /dev/urandom > f; done; cat first`)
	if _, err := try(n.Mount, `ls .quorumfs/rev/`+first); err == nil {
		t.Error("164 MB were written, and all of them are there")
	}
	if out := ctl(t, n, "alarm list"); out != "" {
		t.Errorf("alarms: %s", out)
	}
}

// Who keeps all history gets a full quota, an alarm that says so, and goes on when there is room.
func TestHistoryThatIsKeptFillsTheQuota(t *testing.T) {
	c := nodes(t, 1, "--quota-backend-bytes", fmt.Sprint(16<<20), "--auto-compaction-retention=0")
	n := c.Nodes[0]
	upgraded(t, n)
	out, err := try(n.Mount, `for i in $(seq 400); do head -c 100000 /dev/urandom | dd of=f bs=100k conv=fsync status=none; done`)
	if err == nil || !strings.Contains(out, "No space left on device") {
		t.Fatalf("40 MB fit into 16 MiB: %v, %s", err, out)
	}
	for i := 0; i < 200 && ctl(t, n, "alarm list") == ""; i++ {
		try(n.Mount, fmt.Sprintf("head -c 2000 /dev/urandom > small%d", i))
	}
	if out := ctl(t, n, "alarm list"); !strings.Contains(out, " alarm:NOSPACE") {
		t.Fatalf("alarms: %q", out)
	}
	ctl(t, n, `compact "$(cat .quorumfs/revision)"`)
	shell(t, n.Mount, `echo more | dd of=g conv=fsync status=none`)
	if out := ctl(t, n, "alarm disarm"); out != "" {
		t.Errorf("alarms when there is room: %q", out)
	}
}
