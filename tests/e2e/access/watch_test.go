package access

import (
	"context"
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"quorumfs.test/e2e/cluster"
)

func watch(t *testing.T, c *clientv3.Client, key string, options ...clientv3.OpOption) clientv3.WatchChan {
	t.Helper()
	w := c.Watch(within(t), key, append(options, clientv3.WithCreatedNotify())...)
	if first := <-w; !first.Created || first.Err() != nil {
		t.Fatalf("the watch of %s was not created: %v", key, first.Err())
	}
	return w
}

func endsDenied(t *testing.T, w clientv3.WatchChan) {
	t.Helper()
	answer := <-w
	if len(answer.Events) > 0 {
		t.Fatalf("the watch got %s", answer.Events[0].Kv)
	}
	refused(t, "the watch", answer.Err(), "permission denied")
}

// The changes are made on one member and the watches are on another. Each change is tried with a write right behind it, which
// must not arrive, and without one.
func TestAWatchEndsWithItsRight(t *testing.T) {
	c := cluster.Start(t, cluster.Options{Nodes: 3, Flags: withFlags("--grpc-loops", "2")})
	a, b := c.Nodes[0], c.Nodes[1]
	addUser(t, a, client(t, a, ""), "root")
	anonymous := watch(t, client(t, b, ""), "/k")
	a.MustCtl("auth", "enable")
	root := client(t, a, "root")
	must(root.Put(within(t), "/k", "v"))(t)
	endsDenied(t, anonymous)

	for i, change := range []string{
		"user delete U", "user revoke-role U U", "role delete U", "role revoke-permission U /U/ --prefix",
		"role grant-permission U write /U/ --prefix",
		"role grant-permission U read /U/ /U/z; role revoke-permission U /U/ --prefix", // the key stays readable, the range not
		"user delete U; user add U --no-password; user grant-role U U",
	} {
		for _, idle := range []bool{false, true} {
			t.Run(fmt.Sprint(change, ", idle ", idle), func(t *testing.T) {
				user := fmt.Sprintf("u%d%t", i, idle)
				addUser(t, a, root, user, below("read", "/"+user+"/"))
				w := watch(t, client(t, b, user), "/"+user+"/", clientv3.WithPrefix())
				for _, command := range strings.Split(strings.ReplaceAll(change, "U", user), ";") {
					a.MustCtl(strings.Fields(command)...)
				}
				if !idle {
					must(root.Put(within(t), "/"+user+"/k", "new"))(t)
				}
				endsDenied(t, w)
			})
		}
	}
}

func TestWatchesThatStayAllowedGoOn(t *testing.T) {
	n := cluster.Start(t, cluster.Options{Flags: withFlags()}).Nodes[0]
	admin := client(t, n, "")
	addUser(t, n, admin, "root")
	addUser(t, n, admin, "ann", below("read", "/kept/"), below("read", "/lost/"), []string{"read", "/z", "--from-key"})
	n.MustCtl("auth", "enable")
	root := client(t, n, "root")
	stream := must(pb.NewWatchClient(dial(t, n)).Watch(showing(within(t), logIn(t, n, "ann", password))))(t)
	for i, r := range [][2]string{{"/kept/k", ""}, {"/lost/k", ""}, {"/z", "\x00"}} {
		create := &pb.WatchCreateRequest{WatchId: int64(i + 1), Key: []byte(r[0]), RangeEnd: []byte(r[1])}
		stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
		if answer := must(stream.Recv())(t); answer.Canceled {
			t.Fatal(answer)
		}
	}
	canceled := func(id int64) {
		t.Helper()
		if r := must(stream.Recv())(t); r.WatchId != id || !r.Canceled || !strings.Contains(r.CancelReason, "permission denied") {
			t.Fatalf("wanted the end of watch %d, got %v", id, r)
		}
	}
	goesOn := func() {
		t.Helper()
		for _, key := range []string{"/lost/k", "/zz", "/kept/k"} {
			must(root.Put(within(t), key, "v"))(t)
		}
		if r := must(stream.Recv())(t); r.WatchId != 1 || len(r.Events) != 1 {
			t.Fatalf("wanted the event of watch 1, got %v", r)
		}
	}
	n.MustCtl("role", "revoke-permission", "ann", "/lost/", "--prefix")
	canceled(2)
	n.MustCtl("role", "grant-permission", "ann", "read", "/z")
	n.MustCtl("role", "revoke-permission", "ann", "/z", "--from-key")
	canceled(3)
	goesOn()
	must(root.UserChangePassword(within(t), "ann", "another"))(t)
	n.MustCtl("auth", "replace-secret")
	goesOn()
	n.MustCtl("auth", "disable")
	n.MustCtl("auth", "enable")
	goesOn()
}

// A watch whose client does not read falls behind and is later served from the log, by other code than live watches.
func TestAWatchThatLagsGetsNothingWrittenAfterItsRightEnded(t *testing.T) {
	n := cluster.Start(t, cluster.Options{Flags: withFlags()}).Nodes[0]
	admin := client(t, n, "")
	addUser(t, n, admin, "root")
	addUser(t, n, admin, "ann", below("read", "/a/"))
	n.MustCtl("auth", "enable")
	root := client(t, n, "root")
	var streams []pb.Watch_WatchClient
	for _, end := range []string{"", "/a0"} {
		stream := must(pb.NewWatchClient(dial(t, n)).Watch(showing(within(t), logIn(t, n, "ann", password))))(t)
		create := &pb.WatchCreateRequest{Key: []byte("/a/k"), RangeEnd: []byte(end)}
		stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
		must(stream.Recv())(t)
		streams = append(streams, stream)
	}
	for range 24 {
		must(root.Put(within(t), "/a/k", strings.Repeat("x", 1<<20)))(t)
	}
	n.MustCtl("user", "revoke-role", "ann", "ann")
	must(root.Put(within(t), "/a/k", "new"))(t)
	for _, stream := range streams {
		answer, err := stream.Recv()
		for ; err == nil; answer, err = stream.Recv() {
			for _, e := range answer.Events {
				if string(e.Kv.Value) == "new" {
					t.Fatal("the watch got the new value")
				}
			}
		}
		refused(t, "the stream", err, "permission denied")
	}
}

func TestObserversAndWaitersEndWithTheirRight(t *testing.T) {
	n := cluster.Start(t, cluster.Options{Flags: withFlags()}).Nodes[0]
	admin := client(t, n, "")
	addUser(t, n, admin, "root")
	addUser(t, n, admin, "ann", below("readwrite", "/e/"))
	n.MustCtl("auth", "enable")
	root, conn := client(t, n, "root"), dial(t, n)
	must(root.Put(within(t), "/e/leader", "first"))(t)
	ctx := showing(within(t), logIn(t, n, "ann", password))
	observer := must(open(ctx, conn, "v3electionpb.Election/Observe", message{{1, "name", "/e"}}))(t)
	must(receive(observer))(t)
	waiter := must(open(ctx, conn, "v3lockpb.Lock/Lock", message{{1, "name", "/e"}}))(t)
	keys := func(want int64) {
		cluster.Until(t, fmt.Sprint("the queue has ", want, " keys"), func() (bool, string) {
			r, err := root.Get(context.Background(), "/e/", clientv3.WithPrefix(), clientv3.WithCountOnly())
			return err == nil && r.Count == want, fmt.Sprint(r, err)
		})
	}
	keys(2)
	n.MustCtl("user", "revoke-role", "ann", "ann")
	must(root.Put(within(t), "/e/leader", "second"))(t)
	_, err := receive(observer)
	refused(t, "Observe", err, "permission denied")
	_, err = receive(waiter)
	refused(t, "Lock", err, "permission denied")
	keys(1)
}
