package clients

import (
	"fmt"
	"strings"
	"sync"
	"testing"
)

const unread = "unread_answers"

// Each kind of answer is asked for until it would take more than the cap, and is never read.
func TestUnreadAnswersBlockNobody(t *testing.T) {
	const limit, size = 32 * mib, 1400000
	all := field(1, "big/") + field(2, "big0")
	for _, c := range []struct {
		name, path, request string
		connections         int
	}{
		{"keys", "/etcdserverpb.KV/Range", field(1, "big/0"), 16},
		{"ranges", "/etcdserverpb.KV/Range", all, 16},
		{"streams", "/etcdserverpb.KV/RangeStream", all, 16},
		{"transactions", "/etcdserverpb.KV/Txn", field(2, field(1, all)), 14},
		{"changes", "/etcdserverpb.KV/Txn", field(2, field(2, field(1, "k"))) + field(2, field(1, all)), 14},
		{"watches", "/etcdserverpb.Watch/Watch", field(1, field(1, "big/0")+"\x18\x01"), 3},
		{"pages", "/metrics", "", 8},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			n := start(t, 320, fmt.Sprint("--max-unread-bytes=", limit))
			for i := range 3 {
				put(t, n, fmt.Sprint("big/", i), size)
			}
			var stalled []*raw
			for range c.connections {
				s := connect(t, n)
				for range 100 {
					if s.open(c.path); c.request != "" {
						s.send(message(c.request))
					}
				}
				stalled = append(stalled, s)
			}
			untilMetric(t, n, budget("shed_total", unread), 1, many)
			if used := metric(t, n, budget("used", unread)); used > 2*limit {
				t.Errorf("answers hold %d bytes with a limit of %d", used, limit)
			}
			must(t, n, "kv/range", `{"key":"YQ=="}`)
			if text := must(t, n, "kv/range", fmt.Sprintf(`{"key":"%s"}`, b64("big/1"))); len(text) < size {
				t.Errorf("another client got %.100s", text)
			}
			if log := n.Log(); !strings.Contains(log, "closed the connection of client 127.0.0.1") || !strings.Contains(log, "used up the budget "+unread) {
				t.Error("the log names neither the client nor the budget")
			}
			for _, s := range stalled {
				s.Close()
			}
			untilMetric(t, n, budget("used", unread), 0, 0)
			untilMetric(t, n, budget("used", "open_requests"), 0, 0)
		})
	}
}

func TestOneStalledConnectionStaysWithinItsShare(t *testing.T) {
	n := start(t, 320)
	put(t, n, "big", 1400000)
	s := connect(t, n)
	for range 100 {
		s.open("/etcdserverpb.KV/Range")
		s.send(message(field(1, "big")))
	}
	untilMetric(t, n, budget("used", unread), 60*mib, 70*mib)
	must(t, n, "kv/range", fmt.Sprintf(`{"key":"%s"}`, b64("big")))
	if used, shed := metric(t, n, budget("used", unread)), metric(t, n, budget("shed_total", unread)); used > 70*mib || shed != 0 {
		t.Errorf("%d bytes are held, and %d connections were closed", used, shed)
	}
}

// Together the answers are five times the budget, and each is larger than a share.
func TestReadersWaitForRoomAndAreAllServed(t *testing.T) {
	n := start(t, 320, fmt.Sprint("--max-unread-bytes=", 32*mib))
	for i := range 5 {
		put(t, n, fmt.Sprint("big/", i), mib)
	}
	var readers sync.WaitGroup
	for i := range 24 {
		readers.Add(1)
		go func() {
			defer readers.Done()
			path, body := "kv/range", fmt.Sprintf(`{"key":"%s","range_end":"%s"}`, b64("big/"), b64("big0"))
			if i%3 == 1 {
				path, body = "kv/txn", `{"success":[{"request_range":`+body+`}]}`
			} else if i%3 == 2 {
				path, body = "kv/txn", `{"success":[{"request_put":{"key":"YQ=="}},{"request_range":`+body+`}]}`
			}
			if status, text := post(n, path, body); status != 200 || strings.Count(text, `"value"`) != 5 {
				t.Errorf("reader %d: %d %.100s", i, status, text)
			}
		}()
	}
	readers.Wait()
	untilMetric(t, n, budget("used", unread), 0, 0)
}

// One event is in memory once, however many streams wait to send it.
func TestAnEventForManyCountsOnce(t *testing.T) {
	n := start(t, 320, fmt.Sprint("--max-unread-bytes=", 32*mib))
	s := connect(t, n)
	for range 100 {
		s.open("/etcdserverpb.Watch/Watch")
		s.send(message(field(1, field(1, "big"))))
	}
	untilMetric(t, n, "etcd_debugging_mvcc_watcher_total", 100, 100)
	put(t, n, "big", mib)
	untilMetric(t, n, "etcd_debugging_mvcc_events_total", 100, 100)
	if used := metric(t, n, budget("used", unread)); used < mib || used > 2*mib {
		t.Errorf("the event holds %d bytes", used)
	}
}
