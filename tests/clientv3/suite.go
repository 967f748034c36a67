// Package clientv3 holds the tests that every version of etcd's client has to pass. It is a module of its own and
// no test program: tests/e2e/clientv3_35 and tests/e2e/clientv3_36 each run it with their version of the client.
//
// Nothing here sleeps for a condition. QUORUMFS_SOAK=1 asks for the full figures.
package clientv3

import (
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"quorumfs.test/e2e/cluster"
)

// Soak says whether the full figures are wanted.
func Soak() bool { return os.Getenv("QUORUMFS_SOAK") != "" || os.Getenv("SOAK") != "" }

// Another says that this is another version of the client, and the first runs ofTheServer.
var Another bool

// ofTheServer are the tests whose subject no version of the client changes: limits and memory of the server, bytes that the test sends itself,
// programs beside the client. With QUORUMFS_SOAK each version runs them.
var ofTheServer = []string{"LongRange", "BigRange", "RangeStream", "Unimplemented", "Secure", "Health", "HTTP", "Metrics",
	"WatchJoinsBusyFeed", "NeverReadsConnection", "NeverReadsStream", "Hashes", "Storm", "Etcdctl", "EtcdctlMore", "CompactPhysical", "NewestCompacted", "RangeOvertaken",
	"AuthJWT", "Program", "Mount", "Quota", "Limits", "LargeValues", "Garbage", "LockCanceled"}

func asked(name string) bool { return !Another || Soak() || !slices.Contains(ofTheServer, name) }

// Each version of the client runs the groups as tests of their own, side by side. The tests of a group share two clusters, of one and of
// three nodes.

type shared struct {
	name string
	run  func(t *testing.T, one, three *cluster.Cluster)
}

func together(t *testing.T, tests []shared) {
	cluster.Need(t, "quorumfsd", "quorumfs-grpc", "quorumctl", "e2e/dump")
	var one, three *cluster.Cluster
	for _, c := range tests {
		if !asked(c.name) {
			continue
		}
		t.Run(c.name, func(s *testing.T) {
			if three == nil { // not for a test that is not asked for
				one = cluster.Start(t, cluster.Options{})
				three = cluster.Start(t, cluster.Options{Nodes: 3})
			}
			c.run(s, one, three)
		})
	}
}

// Requests tests requests, and what else a client asks of a cluster.
func Requests(t *testing.T) {
	together(t, []shared{
		{"KV", KV},
		{"KVOptions", KVOptions},
		{"Txn", Txn},
		{"LongList", LongList},
		{"LongRange", LongRange},
		{"RangeStream", RangeStream},
		{"BigRange", BigRange},
		{"Errors", Errors},
		{"Unimplemented", Unimplemented},
		{"Addresses", Addresses},
		{"Secure", Secure},
		{"Status", Status},
		{"Members", Members},
		{"Health", Health},
		{"HTTP", HTTP},
		{"Metrics", Metrics},
		{"Deadline", Deadline},
		{"CancelBurst", CancelBurst},
	})
}

// Watches tests watches, few and many.
func Watches(t *testing.T) {
	together(t, []shared{
		{"WatchHistory", WatchHistory},
		{"WatchBatches", WatchBatches},
		{"WatchOptions", WatchOptions},
		{"WatchRaw", WatchRaw},
		{"WatchProgress", WatchProgress},
		{"WatchJoinsBusyFeed", WatchJoinsBusyFeed},
		{"WatchTxnTogether", WatchTxnTogether},
		{"Birth", Birth},
		{"ManyStreams", ManyStreams},
		{"FanOut", FanOut},
		{"NeverReadsConnection", NeverReadsConnection},
		{"NeverReadsStream", NeverReadsStream},
	})
}

// Leases tests leases, locks and the packages of the client that are made of them.
func Leases(t *testing.T) {
	together(t, []shared{
		{"Lease", Lease},
		{"LeaseErrors", LeaseErrors},
		{"LeaseExpires", LeaseExpires},
		{"LeaseStream", LeaseStream},
		{"KeepAliveEnds", KeepAliveEnds},
		{"Lock", Lock},
		{"LockMany", LockMany},
		{"Elect", Elect},
		{"ObserveUnread", ObserveUnread},
		{"Concurrency", Concurrency},
		{"Mirror", Mirror},
		{"Namespace", Namespace},
		{"Ordering", Ordering},
		{"Leasing", Leasing},
		{"Naming", Naming},
	})
}

// Upkeep tests alarms, hashes, snapshots, compaction, users, and etcdctl.
func Upkeep(t *testing.T) {
	together(t, []shared{
		{"Alarm", Alarm},
		{"Hashes", Hashes},
		{"Maintenance", Maintenance},
		{"Snapshot", Snapshot},
		{"Storm", Storm},
		{"Etcdctl", Etcdctl},
		{"EtcdctlMore", EtcdctlMore},
		{"Compact", Compact},
		{"CompactPhysical", CompactPhysical},
		{"NewestCompacted", NewestCompacted},
		{"RangeOvertaken", RangeOvertaken},
		{"Auth", Auth},
		{"AuthJWT", AuthJWT},
		{"Program", Program},
	})
}

// Apart runs the tests with clusters of their own.
func Apart(t *testing.T) {
	for _, c := range []struct {
		name string
		run  func(t *testing.T)
	}{
		{"Mount", Mount},
		{"Cluster", Cluster},
		{"Quota", Quota},
		{"Limits", Limits},
		{"LargeValues", LargeValues},
		{"Garbage", Garbage},
		{"LockCanceled", LockCanceled},
	} {
		if asked(c.name) {
			t.Run(c.name, c.run)
		}
	}
}

// Deaths kills nodes and services under clients.
func Deaths(t *testing.T) {
	t.Run("NoQuorum", NoQuorum)
	t.Run("Kill", Kill)
	t.Run("KillServices", KillServices)
}

// Storms kills them under many watches.
func Storms(t *testing.T) {
	t.Run("StormKill", StormKill)
}

func connect(t testing.TB, nodes ...*cluster.Node) *clientv3.Client {
	t.Helper()
	var endpoints []string
	for _, n := range nodes {
		endpoints = append(endpoints, n.Endpoint())
	}
	c, err := NewClient(t, clientv3.Config{Endpoints: endpoints, DialTimeout: cluster.Bound, TLS: cluster.ClientTLS(), Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// within is a context for one step of a test.
func within(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), cluster.Bound)
	t.Cleanup(cancel)
	return ctx
}

func put(t testing.TB, c *clientv3.Client, key, value string, opts ...clientv3.OpOption) *clientv3.PutResponse {
	t.Helper()
	r, err := c.Put(within(t), key, value, opts...)
	if err != nil {
		t.Fatalf("put %s: %v", key, err)
	}
	return r
}

func get(t testing.TB, c *clientv3.Client, key string, opts ...clientv3.OpOption) *clientv3.GetResponse {
	t.Helper()
	r, err := c.Get(within(t), key, opts...)
	if err != nil {
		t.Fatalf("get %s: %v", key, err)
	}
	return r
}

func fetch(n *cluster.Node, path string) (int, string, error) {
	client := http.Client{Timeout: cluster.Bound, Transport: &http.Transport{TLSClientConfig: cluster.ClientTLS(), DisableKeepAlives: true}}
	r, err := client.Get(n.ClientURL + path)
	if err != nil {
		return 0, "", err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	return r.StatusCode, string(body), err
}

// metric reads one number from /metrics; labels are part of the name. No limit is the largest number.
func metric(t testing.TB, n *cluster.Node, name string) int64 {
	t.Helper()
	_, body, err := fetch(n, "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range strings.Split(body, "\n") {
		if rest, ok := strings.CutPrefix(line, name+" "); ok {
			if rest == "+Inf" {
				return math.MaxInt64
			}
			v, err := strconv.ParseInt(rest, 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			return v
		}
	}
	t.Fatalf("/metrics has no %s", name)
	return 0
}

const (
	metricWatchers = "etcd_debugging_mvcc_watcher_total"
	metricOutput   = "quorumfs_grpc_output_bytes"
	metricAnon     = "quorumfs_grpc_anonymous_memory_bytes"
)

func untilMetric(t testing.TB, n *cluster.Node, name string, want int64) {
	t.Helper()
	cluster.Until(t, fmt.Sprintf("%s is %d", name, want), func() (bool, string) {
		v := metric(t, n, name)
		return v == want, fmt.Sprint("it is ", v)
	})
}
