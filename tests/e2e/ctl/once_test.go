package ctl

import (
	"fmt"
	"strings"
	"testing"

	"quorumfs.test/e2e/cluster"
)

func TestAMemberThatStoresValuesOnceHasTheSameData(t *testing.T) {
	once := 0 // the member with the flag
	c := cluster.Start(t, cluster.Options{Nodes: 3, Flags: func(n *cluster.Node) []string {
		return []string{fmt.Sprint("--store-values-once=", n.Index == once)}
	}})
	value := strings.Repeat("v", 256)
	withoutCopy := func(n *cluster.Node) int {
		if got, err := n.Get("/a"); err != nil || got != value {
			t.Fatalf("%s has %q: %v", n.Name, got, err)
		}
		return strings.Count(ctlOf(t, n, "db", "dump", "keys"), "(in the log)")
	}
	first := c.Nodes[0]
	cluster.Until(t, "the flag applies, when the cluster has its version", func() (bool, string) {
		ctlOf(t, first, "put", "/a", value)
		return withoutCopy(first) == 1, ""
	})
	ctlOf(t, first, "db", "defragment")
	ctlOf(t, first, "put", "/b", value)
	ctlOf(t, c.Nodes[1], "get", "/b") // it has applied that before it gets the flag
	c.StopAll()
	once = 1
	c.StartAll()
	ctlOf(t, first, "put", "/c", value)
	for i, want := range []int{2, 1, 0} {
		if got := withoutCopy(c.Nodes[i]); got != want {
			t.Errorf("%s has %d values once, not %d", c.Nodes[i].Name, got, want)
		}
	}
	cluster.Until(t, "equal hashes", func() (bool, string) {
		a, b, d := checked(t, first), checked(t, c.Nodes[1]), checked(t, c.Nodes[2])
		return a != "" && a == b && a == d, a + "; " + b + "; " + d
	})
}
