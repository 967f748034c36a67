package clientv3_36

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	suite "quorumfs.test/clientv3"
	"quorumfs.test/e2e/cluster"
)

// The largest revision that a cluster makes reaches watches whole, in one message or in fragments, and can be read.
func TestClientsTakeTheLargestRevision(t *testing.T) {
	const files, size = 64, 1 << 20
	n := cluster.Start(t, cluster.Options{Nodes: 1}).Nodes[0]
	dir := cluster.TempDir(t)
	for i := range files {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), bytes.Repeat([]byte{byte('0' + i)}, size), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	c, err := suite.NewClient(t, clientv3.Config{Endpoints: []string{n.ClientURL}, TLS: cluster.ClientTLS(), MaxCallRecvMsgSize: math.MaxInt32})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	watches := map[string]clientv3.WatchChan{
		"whole":     c.Watch(ctx, "/app/", clientv3.WithPrefix(), clientv3.WithCreatedNotify()),
		"fragments": c.Watch(ctx, "/app/", clientv3.WithPrefix(), clientv3.WithCreatedNotify(), clientv3.WithFragment()),
	}
	for _, w := range watches {
		if r := <-w; !r.Created {
			t.Fatalf("%+v", r)
		}
	}
	n.MustCtl("apply", dir, "/app")
	whole := func(key, value []byte) bool {
		var i int
		fmt.Sscanf(string(key), "/app/%d", &i)
		return len(value) == size && bytes.Count(value, []byte{byte('0' + i)}) == size
	}
	for name, w := range watches {
		count := 0
		for count < files {
			r, open := <-w
			if !open || r.Err() != nil {
				t.Fatalf("%s: %d events, %v", name, count, r.Err())
			}
			for _, e := range r.Events {
				if e.Kv.ModRevision != 2 || !whole(e.Kv.Key, e.Kv.Value) {
					t.Fatalf("%s: %s at revision %d with %d bytes", name, e.Kv.Key, e.Kv.ModRevision, len(e.Kv.Value))
				}
				count++
			}
		}
	}
	got, err := c.Get(ctx, "/app/", clientv3.WithPrefix())
	if err != nil {
		t.Fatal(err)
	}
	if len(got.Kvs) != files || !whole(got.Kvs[0].Key, got.Kvs[0].Value) {
		t.Fatalf("%d keys", len(got.Kvs))
	}
}
