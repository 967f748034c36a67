package clientv3

import (
	"context"
	"math/rand"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"quorumfs.test/e2e/cluster"
)

// NewClient is clientv3.New for tests. Each watch stream of the client is checked with cluster.WatchOrder, and asks for progress at
// random moments. The test does not see the answers to these requests.
func NewClient(t testing.TB, config clientv3.Config) (*clientv3.Client, error) {
	seed, err := strconv.ParseInt(os.Getenv("SEED"), 10, 64)
	if err != nil {
		seed = time.Now().UnixNano()
	}
	c := &checker{t: t, seed: seed, random: rand.New(rand.NewSource(seed))}
	t.Cleanup(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.silent = true
	})
	config.DialOptions = append(config.DialOptions, grpc.WithChainStreamInterceptor(c.intercept))
	return clientv3.New(config)
}

type checker struct {
	t      testing.TB
	seed   int64
	mu     sync.Mutex // also of the state of all its streams
	random *rand.Rand
	silent bool // The test has ended, or a fault was reported already.
}

func (c *checker) intercept(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer,
	options ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := open(ctx, desc, conn, method, options...)
	if err != nil || method != "/etcdserverpb.Watch/Watch" {
		return stream, err
	}
	return &checkedStream{ClientStream: stream, checker: c}, nil
}

type checkedStream struct {
	grpc.ClientStream
	*checker
	sending sync.Mutex
	order   cluster.WatchOrder
	hidden  []bool // for each unanswered progress request: the checker has sent it
	planned bool   // The checker's next request waits for its moment.
	cancels int    // unanswered ones: a stream that has no watch left does not answer progress requests
	closed  bool   // The test has ended its requests.
}

func (s *checkedStream) SendMsg(m any) error {
	s.sending.Lock()
	defer s.sending.Unlock()
	if r, ok := m.(*pb.WatchRequest); ok {
		s.mu.Lock()
		if create := r.GetCreateRequest(); create != nil {
			s.order.Create(create.StartRevision)
		} else if r.GetProgressRequest() != nil {
			s.hidden = append(s.hidden, false)
		} else if r.GetCancelRequest() != nil {
			s.cancels++
		}
		s.mu.Unlock()
	}
	return s.ClientStream.SendMsg(m)
}

func (s *checkedStream) CloseSend() error {
	s.sending.Lock()
	defer s.sending.Unlock()
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	return s.ClientStream.CloseSend()
}

func (s *checkedStream) ask() {
	s.sending.Lock()
	defer s.sending.Unlock()
	s.mu.Lock()
	asks := !s.closed && s.order.Watches() > s.cancels && len(s.hidden) == 0
	if s.planned = false; asks {
		s.hidden = append(s.hidden, true)
	}
	s.mu.Unlock()
	if asks { // The reader of the stream gets the error, if there is one.
		s.ClientStream.SendMsg(progressRequest())
	}
}

func progressRequest() *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
}

func (s *checkedStream) RecvMsg(m any) error {
	for {
		err := s.ClientStream.RecvMsg(m)
		if r, ok := m.(*pb.WatchResponse); err != nil || !ok || !s.take(r) {
			return err
		}
	}
}

// take checks an answer, and reports whether it is hidden from the test.
func (s *checkedStream) take(r *pb.WatchResponse) (hidden bool) {
	a := cluster.WatchAnswer{ID: r.WatchId, Revision: r.Header.GetRevision(), Created: r.Created, Canceled: r.Canceled, Fragment: r.Fragment}
	for _, e := range r.Events {
		a.Events = append(a.Events, e.Kv.ModRevision)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.order.Check(a); err != nil && !s.silent {
		s.silent = true
		s.t.Errorf("%v (SEED=%d)", err, s.seed)
	}
	if r.Canceled && !r.Created && r.CompactRevision == 0 && s.cancels > 0 {
		s.cancels--
	}
	if a.IsProgress() && a.ID == -1 && len(s.hidden) > 0 {
		hidden, s.hidden = s.hidden[0], s.hidden[1:]
	} else if !s.planned {
		s.planned = true // Short delays are as likely as long ones: from microseconds to a quarter of a second.
		time.AfterFunc(time.Duration(s.random.Int63n(1<<(13+s.random.Intn(16)))), s.ask)
	}
	return hidden
}
