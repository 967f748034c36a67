package clients

import (
	"fmt"
	"strings"
	"testing"

	"quorumfs.test/e2e/cluster"
)

// watcher opens a stream and creates watches on it, up to the first that is refused. It returns their number, and that answer.
func watcher(t *testing.T, n *cluster.Node, watches, keyBytes int) (s *raw, created int, refusal string) {
	t.Helper()
	s = connect(t, n)
	s.open("/etcdserverpb.Watch/Watch")
	for created < watches {
		var requests []byte
		batch := min(watches-created, 1+256*1024/(keyBytes+16))
		for i := range batch {
			requests = append(requests, message(field(1, field(1, fmt.Sprintf("%0*d", keyBytes, created+i))))...)
		}
		s.send(requests)
		for range batch {
			answer, err := s.answer()
			if err != nil {
				t.Fatalf("after %d watches: %v", created, err)
			}
			if strings.Contains(answer, "etcdserver: ") {
				return s, created, answer
			}
			created++
		}
	}
	return s, created, ""
}

func TestWatchesHaveABudget(t *testing.T) {
	const limit, key = 32 * mib, 16000
	n := start(t, 320, fmt.Sprint("--max-watch-bytes=", limit))
	if _, _, refusal := watcher(t, n, 1, 17000); !strings.Contains(refusal, "request is too large") {
		t.Errorf("a key that is longer than any: %q", refusal)
	}
	var heavy []*raw
	for range 2 {
		s, created, refusal := watcher(t, n, limit/key, key)
		if created != limit/2/(key+256) || !strings.Contains(refusal, "too many requests") {
			t.Fatalf("one connection made %d watches, and then got %q", created, refusal)
		}
		heavy = append(heavy, s)
	}
	if _, created, refusal := watcher(t, n, 10, key); created != 10 {
		t.Errorf("a light client made %d watches, and then got %q", created, refusal)
	}
	untilMetric(t, n, budget("shed_total", "watches"), 1, 1)
	heavy[0].untilClosed(t)
	heavy[1].send(message(field(2, "\x08\x01")))
	untilMetric(t, n, budget("used", "watches"), (limit/2/(key+256)+9)*(key+256), (limit/2/(key+256)+9)*(key+256))
}

func TestAMillionWatchesFitOneConnection(t *testing.T) {
	const watches, key = 1000000, 64
	n := start(t, 640)
	s, created, refusal := watcher(t, n, watches, key)
	if created != watches {
		t.Fatalf("%d watches, and then %q", created, refusal)
	}
	put(t, n, fmt.Sprintf("%0*d", key, watches/2), 10)
	if event, err := s.answer(); !strings.Contains(event, "vvvvvvvvvv") {
		t.Errorf("in place of the event: %q, %v", event, err)
	}
	t.Logf("the budget counts %d MiB, and the server has %d MiB", metric(t, n, budget("used", "watches"))/mib,
		metric(t, n, "quorumfs_grpc_anonymous_memory_bytes")/mib)
}
