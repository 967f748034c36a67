package clients

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestIncompleteRequestsBlockNobody(t *testing.T) {
	n := start(t, 512, "--incomplete-request-timeout=1h")
	for range 9 {
		s := connect(t, n)
		for range 16 {
			s.open("/etcdserverpb.KV/Put")
			s.send(append(prefix(2*mib), 0))
		}
	}
	untilMetric(t, n, budget("used", "incomplete_requests"), 224*mib, 256*mib)
	for range 3 {
		put(t, n, "big", 1400000)
	}
	untilMetric(t, n, budget("shed_total", "incomplete_requests"), 1, 3)
}

func TestRequestsThatStayIncompleteEnd(t *testing.T) {
	n := start(t, 320, "--incomplete-request-timeout=1s")
	watch := connect(t, n)
	watch.open("/etcdserverpb.Watch/Watch")
	watch.send(message(field(1, field(1, "k"))))
	watch.answer()
	var calls []*raw
	for _, c := range []struct {
		path string
		data []byte
	}{
		{"/etcdserverpb.KV/Put", nil},
		{"/etcdserverpb.KV/Put", prefix(100)[:3]},
		{"/etcdserverpb.Maintenance/Snapshot", nil},
		{"/etcdserverpb.Watch/Watch", append(prefix(100), 0)},
	} {
		s := connect(t, n)
		s.open(c.path)
		s.send(c.data)
		calls = append(calls, s)
	}
	var plain []*raw
	for _, path := range []string{"kv/put", "watch"} {
		s := dial(t, n)
		fmt.Fprintf(s, "POST /v3/%s HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\n{", path)
		plain = append(plain, s)
	}
	for _, s := range calls {
		s.untilFrame(t, frameReset)
	}
	for _, s := range plain {
		if status, text := answerOf(http.ReadResponse(s.in, nil)); status != 504 || !strings.Contains(text, "stayed incomplete for 1 s") {
			t.Errorf("%d %s", status, text)
		}
		s.untilClosed(t)
	}
	untilMetric(t, n, "quorumfs_grpc_requests_incomplete_total", 6, 6)
	untilMetric(t, n, budget("used", "incomplete_requests"), 0, 0)
	put(t, n, "k", 10)
	if event, err := watch.answer(); !strings.Contains(event, "vvvvvvvvvv") {
		t.Errorf("a watch that only waited got %q, %v", event, err)
	}
}

func TestConnectionsThatNeverAskEnd(t *testing.T) {
	n := start(t, 320)
	asked := connect(t, n)
	asked.open("/version")
	silent, greeted := dial(t, n), connect(t, n)
	silent.untilClosed(t)
	greeted.untilFrame(t, frameGoAway)
	greeted.untilClosed(t)
	untilMetric(t, n, "quorumfs_grpc_connections_mute_total", 2, 2)
}

func TestIdleConnectionsMakeWayForNewOnes(t *testing.T) {
	n := startAfter(t, "ulimit -n 256 && ulimit -d 327680")
	watch := connect(t, n)
	watch.open("/etcdserverpb.Watch/Watch")
	watch.send(message(field(1, field(1, "k"))))
	watch.answer()
	for range 300 {
		s := connect(t, n)
		s.open("/version")
		s.untilFrame(t, frameData)
	}
	put(t, n, "k", 10)
	if event, err := watch.answer(); !strings.Contains(event, "vvvvvvvvvv") {
		t.Errorf("the oldest connection, which has a watch, got %q, %v", event, err)
	}
	untilMetric(t, n, budget("shed_total", "connections"), 100, 300)
}

// Observers keep the name that they ask for.
func TestOpenRequestsHaveAShare(t *testing.T) {
	n := start(t, 320, fmt.Sprint("--max-open-request-bytes=", 32*mib))
	s := connect(t, n)
	for i := range 20 {
		s.open("/v3electionpb.Election/Observe")
		s.send(message(field(1, strings.Repeat("n", 900000))))
		if i < 18 {
			untilMetric(t, n, "quorumfs_grpc_streams", i+1, i+1)
		}
	}
	untilMetric(t, n, budget("refused_total", "open_requests"), 2, 2)
	put(t, n, "big", 1400000)
}

func TestUnreadPongsEndAWebSocket(t *testing.T) {
	n := start(t, 320)
	s := dial(t, n)
	io.WriteString(s, "GET /v3/watch HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"+
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: a2V5\r\n\r\n")
	pings := bytes.Repeat(append([]byte{0x89, 0x80 | 125}, make([]byte, 4+125)...), 1000)
	for sent := 0; sent < 64*mib; sent += len(pings) {
		if _, err := s.Write(pings); err != nil {
			return
		}
	}
	t.Error("the server keeps 64 MiB of pongs")
}

func TestWaitingLoginsAreSmallAndTakeTurns(t *testing.T) {
	const flood = 60
	n := start(t, 320, "--bcrypt-cost=11")
	must(t, n, "auth/user/add", `{"name":"root","password":"right"}`)
	must(t, n, "auth/role/add", `{"name":"root"}`)
	must(t, n, "auth/user/grant", `{"user":"root","role":"root"}`)
	must(t, n, "auth/enable", `{}`)
	for i := range flood {
		s := connect(t, n)
		s.open("/etcdserverpb.Auth/Authenticate")
		s.send(message(field(1, "nobody") + field(2, fmt.Sprint(i, strings.Repeat("p", 900000)))))
	}
	must(t, n, "auth/authenticate", `{"name":"root","password":"right"}`)
	waiting, memory := metric(t, n, budget("used", "logins")), metric(t, n, "quorumfs_grpc_anonymous_memory_bytes")
	if waiting == 0 {
		t.Error("the correct login waited for all others")
	}
	if memory > 32*mib && !sanitized() {
		t.Errorf("%d waiting logins hold %d bytes", waiting, memory)
	}
}
