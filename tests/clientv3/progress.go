package clientv3

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"quorumfs.test/e2e/cluster"
)

func createRequest(r *pb.WatchCreateRequest) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}
}

// WatchJoinsBusyFeed: watches that begin around the newest revision, while the server delivers events to a crowd, miss no event, and
// their progress is exact. Each revision changes every watched key, so progress must name the revision of the last event.
func WatchJoinsBusyFeed(t *testing.T, one, three *cluster.Cluster) {
	const crowd, keys = 1500, 4
	rounds := 40
	if Soak() {
		rounds = 2000
	}
	n := cluster.Start(t, cluster.Options{}).Nodes[0]
	c := connect(t, n)
	ctx, cancel := context.WithCancel(context.Background())
	var writers, readers sync.WaitGroup
	defer writers.Wait()
	defer cancel()
	open := func(ctx context.Context, c *clientv3.Client, requests ...*pb.WatchRequest) (pb.Watch_WatchClient, error) {
		s, err := pb.NewWatchClient(c.ActiveConnection()).Watch(ctx)
		for i := 0; err == nil && i < len(requests); i++ {
			err = s.Send(requests[i])
		}
		return s, err
	}
	var many []*pb.WatchRequest
	for range crowd {
		many = append(many, createRequest(&pb.WatchCreateRequest{Key: []byte("crowd")}))
	}
	s, err := open(ctx, connect(t, n), many...)
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for _, err := s.Recv(); err == nil; _, err = s.Recv() {
		}
	}()
	untilMetric(t, n, metricWatchers, crowd)

	ops := []clientv3.Op{clientv3.OpPut("crowd", "")}
	for k := range keys {
		ops = append(ops, clientv3.OpPut(fmt.Sprint("key", k), ""))
	}
	var newest atomic.Int64
	write := func() {
		if r, err := c.Txn(ctx).Then(ops...).Commit(); err == nil {
			newest.Store(r.Header.Revision)
		}
	}
	for range 4 {
		write()
	}
	join := func(k, round int) error {
		ctx, cancel := context.WithTimeout(ctx, cluster.Bound)
		defer cancel()
		create := &pb.WatchCreateRequest{Key: []byte(fmt.Sprint("key", k)), StartRevision: newest.Load() - int64(round%3), PrevKv: round%5 == 0}
		if k%2 == 1 {
			create.RangeEnd = []byte(fmt.Sprint("key", k+1))
		}
		writers.Add(1)
		go func() {
			defer writers.Done()
			write()
		}()
		s, err := open(ctx, c, createRequest(create), progressRequest())
		for at := create.StartRevision - 1; err == nil; {
			var r *pb.WatchResponse
			if r, err = s.Recv(); err != nil {
				break
			}
			for _, e := range r.Events {
				if at++; e.Kv.ModRevision != at {
					return fmt.Errorf("an event of revision %d came in place of %d", e.Kv.ModRevision, at)
				}
				if create.PrevKv && e.PrevKv == nil {
					return fmt.Errorf("the event of revision %d lacks prev_kv", at)
				}
			}
			if r.WatchId == -1 && r.Header.Revision != at {
				return fmt.Errorf("progress at revision %d followed events up to %d", r.Header.Revision, at)
			} else if r.WatchId == -1 {
				break
			}
		}
		return err
	}
	for k := range keys {
		readers.Add(1)
		go func() {
			defer readers.Done()
			for round := range rounds {
				if err := join(k, round); err != nil {
					t.Errorf("key %d, round %d: %v", k, round, err)
					return
				}
			}
		}()
	}
	readers.Wait()
}
