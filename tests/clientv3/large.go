package clientv3

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"quorumfs.test/e2e/cluster"
)

// LargeValues: what is stored is read and watched whole, however large; the operator is told which keys clients could not put.
func LargeValues(t *testing.T) {
	flags := []string{"--max-request-bytes=8388608"}
	n := cluster.Start(t, cluster.Options{Flags: func(*cluster.Node) []string { return flags }}).Nodes[0]
	open := func() *clientv3.Client {
		client, err := NewClient(t, clientv3.Config{Endpoints: []string{n.Endpoint()}, DialTimeout: cluster.Bound, TLS: cluster.ClientTLS(),
			Logger: zap.NewNop(), MaxCallSendMsgSize: 16 << 20})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close() })
		return client
	}
	client := open()
	value := func(i int) string { return strings.Repeat(fmt.Sprint(i), 8<<20-200) }
	live := client.Watch(within(t), "/large/", clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
	next(t, live)
	first := put(t, client, "/large/a", value(1)).Header.Revision
	put(t, client, "/large/a", value(2))
	put(t, client, "/large/b", "small")
	check := func(what string, ch clientv3.WatchChan) {
		t.Helper()
		all := events(t, ch, 3)
		if string(all[0].Kv.Value) != value(1) || string(all[1].Kv.Value) != value(2) || string(all[1].PrevKv.Value) != value(1) {
			t.Errorf("%s: the events are not whole", what)
		}
	}
	check("a live watch", live)
	if r := get(t, client, "/large/", clientv3.WithPrefix()); len(r.Kvs) != 2 || string(r.Kvs[0].Value) != value(2) {
		t.Error("a range is not whole")
	}

	// Without the flag clients cannot put such a value any more, but all that there is can be read as before.
	flags = nil
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	n.Start()
	client = open()
	if r := get(t, client, "/large/a", clientv3.WithRev(first)); len(r.Kvs) != 1 || string(r.Kvs[0].Value) != value(1) {
		t.Error("an old revision is not whole")
	}
	check("a watch from the past", client.Watch(within(t), "/large/", clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithRev(first)))
	out, err := exec.Command(cluster.Program("quorumctl"), "--socket", n.Socket(), "large").CombinedOutput()
	if err != nil || !strings.HasSuffix(string(out), " /large/a\n") || strings.Count(string(out), "\n") != 1 {
		t.Errorf("quorumctl large: %v %s", err, out)
	}
	untilMetric(t, n, "quorumfs_large_values", 1)
	if v := metric(t, n, "quorumfs_largest_value_bytes"); v != 8<<20-200 {
		t.Errorf("the largest has %d bytes", v)
	}
}
