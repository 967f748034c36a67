package clientv3_36

import (
	"bytes"
	"context"
	"math"
	"math/rand"
	"os"
	"path/filepath"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	suite "quorumfs.test/clientv3"
	"quorumfs.test/e2e/cluster"
)

// A large file that a mount writes is one value for clients: they get it whole, in a range and in watches, with the one before.
func TestClientsTakeLargeFiles(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to mount")
	}
	cluster.NeedMounts(t)
	dir := filepath.Join(cluster.TempDir(t), "mnt")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cluster.Mutable(dir) })
	n := cluster.Start(t, cluster.Options{Nodes: 1, Flags: func(*cluster.Node) []string {
		return []string{"--mount", dir + ",max_file_bytes=67108864"}
	}}).Nodes[0]
	c, err := suite.NewClient(t, clientv3.Config{Endpoints: []string{n.ClientURL}, TLS: cluster.ClientTLS(), MaxCallRecvMsgSize: math.MaxInt32})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	watches := map[string]clientv3.WatchChan{
		"whole":     c.Watch(ctx, "/f", clientv3.WithCreatedNotify(), clientv3.WithPrevKV()),
		"fragments": c.Watch(ctx, "/f", clientv3.WithCreatedNotify(), clientv3.WithPrevKV(), clientv3.WithFragment()),
	}
	for _, w := range watches {
		if r := <-w; !r.Created {
			t.Fatalf("%+v", r)
		}
	}
	content := make([]byte, 20<<20)
	rand.New(rand.NewSource(1)).Read(content)
	cluster.Until(t, "a large file is written", func() (bool, string) { // when the cluster's version has come to this program's
		err := os.WriteFile(filepath.Join(dir, "f"), content, 0o644)
		return err == nil, "the error is " + errorText(err)
	})
	if err := os.WriteFile(filepath.Join(dir, "f"), content[1:], 0o644); err != nil {
		t.Fatal(err)
	}
	if r, err := c.Get(ctx, "/f"); err != nil || len(r.Kvs) != 1 || !bytes.Equal(r.Kvs[0].Value, content[1:]) {
		t.Errorf("a range does not have the file: %v", err)
	}
	if _, err := c.Delete(ctx, "/f"); err != nil {
		t.Error(err)
	}
	for name, w := range watches {
		var events []*clientv3.Event
		for len(events) == 0 || events[len(events)-1].Type != clientv3.EventTypeDelete {
			r, open := <-w
			if !open || r.Err() != nil {
				t.Fatalf("%s: after %d events: %v", name, len(events), r.Err())
			}
			events = append(events, r.Events...)
		}
		last := len(events) - 1
		if last < 2 || !bytes.Equal(events[last-2].Kv.Value, content) || !bytes.Equal(events[last-1].Kv.Value, content[1:]) ||
			!bytes.Equal(events[last-1].PrevKv.Value, content) || !bytes.Equal(events[last].PrevKv.Value, content[1:]) {
			t.Errorf("%s: the last of %d events do not have the content", name, len(events))
		}
	}
}

func errorText(err error) string {
	if err == nil {
		return "none"
	}
	return err.Error()
}
