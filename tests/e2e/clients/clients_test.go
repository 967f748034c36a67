// Package clients tests that no client can block the others or take the API server's memory. Every node runs under a cap on memory.
package clients

import (
	"bufio"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"quorumfs.test/e2e/cluster"
)

func TestMain(m *testing.M) { cluster.Main(m) }

const mib = 1 << 20

// start runs one node whose processes may each have capMiB of private memory, and fails the test if its API server is restarted.
func start(t *testing.T, capMiB int, flags ...string) *cluster.Node {
	return startAfter(t, fmt.Sprint("ulimit -d ", capMiB*1024), flags...)
}

func startAfter(t *testing.T, shell string, flags ...string) *cluster.Node {
	cluster.Need(t, "quorumfsd", "quorumfs-grpc", "quorumctl")
	if cluster.Scheme() != "http" {
		t.Skip("these clients speak no TLS")
	}
	if sanitized() {
		shell = strings.Replace(shell, "ulimit -d", ":", 1) // The sanitizer maps terabytes.
	}
	n := cluster.Start(t, cluster.Options{
		Flags: func(*cluster.Node) []string { return flags },
		Command: func(_ *cluster.Node, words []string) []string {
			return append([]string{"/bin/sh", "-c", shell + ` && exec "$@"`, "sh"}, words...)
		}}).Nodes[0]
	server := n.Child("quorumfs-grpc")
	t.Cleanup(func() {
		if n.Child("quorumfs-grpc") != server {
			t.Error("the API server has died")
		}
	})
	return n
}

func sanitized() bool {
	program, _ := os.ReadFile(cluster.Program("quorumfs-grpc"))
	return strings.Contains(string(program), "__asan_init")
}

// ---- a client that behaves ----

var web = http.Client{Timeout: cluster.Bound, Transport: &http.Transport{DisableKeepAlives: true}}

func b64(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

func answerOf(r *http.Response, err error) (int, string) {
	if err != nil {
		return 0, err.Error()
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil {
		return 0, err.Error()
	}
	return r.StatusCode, string(text)
}

func page(n *cluster.Node, path string) (int, string) { return answerOf(web.Get(n.ClientURL + path)) }

func post(n *cluster.Node, path, body string) (int, string) {
	return answerOf(web.Post(n.ClientURL+"/v3/"+path, "application/json", strings.NewReader(body)))
}

func must(t *testing.T, n *cluster.Node, path, body string) string {
	t.Helper()
	status, text := post(n, path, body)
	if status != 200 {
		t.Fatalf("%s: %d %.200s", path, status, text)
	}
	return text
}

func put(t *testing.T, n *cluster.Node, key string, size int) {
	t.Helper()
	must(t, n, "kv/put", fmt.Sprintf(`{"key":"%s","value":"%s"}`, b64(key), b64(strings.Repeat("v", size))))
}

func metric(t *testing.T, n *cluster.Node, name string) int {
	t.Helper()
	status, text := page(n, "/metrics")
	_, rest, _ := strings.Cut(text, "\n"+name+" ")
	rest, _, _ = strings.Cut(rest, "\n")
	v, err := strconv.Atoi(rest)
	if err != nil {
		t.Fatalf("/metrics answers %d without %s", status, name)
	}
	return v
}

func budget(figure, name string) string {
	return fmt.Sprintf(`quorumfs_grpc_budget_%s{budget="%s"}`, figure, name)
}

func untilMetric(t *testing.T, n *cluster.Node, name string, least, most int) {
	t.Helper()
	cluster.Until(t, fmt.Sprintf("%s is from %d to %d", name, least, most), func() (bool, string) {
		v := metric(t, n, name)
		return v >= least && v <= most, fmt.Sprint("it is ", v)
	})
}

const many = 1 << 62

// ---- a client that sends and reads what the test says, by HTTP/2 ----

const (
	frameData, frameHeaders, frameReset, frameSettings, frameGoAway, frameWindow = 0, 1, 3, 4, 7, 8
	endStream, ack, endHeaders                                                   = 1, 1, 4
)

type raw struct {
	net.Conn
	in     *bufio.Reader
	stream uint32 // the last one that was opened
	data   []byte // of messages that are not whole
}

func dial(t *testing.T, n *cluster.Node) *raw {
	t.Helper()
	conn, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(cluster.Bound))
	return &raw{Conn: conn, in: bufio.NewReader(conn), stream: ^uint32(0)}
}

func connect(t *testing.T, n *cluster.Node) *raw {
	t.Helper()
	c := dial(t, n)
	c.Write(append([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), frame(frameSettings, 0, 0, nil)...))
	if _, _, _, err := c.next(); err != nil {
		t.Fatal(err)
	}
	c.Write(frame(frameSettings, ack, 0, nil))
	return c
}

func frame(kind, flags byte, stream uint32, payload []byte) []byte {
	head := append(binary.BigEndian.AppendUint32(nil, uint32(len(payload)))[1:], kind, flags)
	return append(binary.BigEndian.AppendUint32(head, stream), payload...)
}

func (c *raw) next() (kind byte, stream uint32, payload []byte, err error) {
	var head [9]byte
	if _, err = io.ReadFull(c.in, head[:]); err == nil {
		payload = make([]byte, binary.BigEndian.Uint32(head[:])>>8)
		_, err = io.ReadFull(c.in, payload)
	}
	return head[3], binary.BigEndian.Uint32(head[5:]), payload, err
}

// open begins a call of gRPC, or gets a page if the path has one part.
func (c *raw) open(path string) {
	fields, flags := []string{":method", "POST", ":scheme", "http", ":path", path, ":authority", "localhost", "content-type", "application/grpc"}, byte(0)
	if strings.Count(path, "/") == 1 {
		fields[1], fields, flags = "GET", fields[:8], endStream
	}
	var block []byte
	for i := 0; i < len(fields); i += 2 {
		block = append(append(block, 0, byte(len(fields[i]))), fields[i]...)
		block = append(append(block, byte(len(fields[i+1]))), fields[i+1]...)
	}
	c.stream += 2
	c.Write(frame(frameHeaders, endHeaders|flags, c.stream, block))
}

// send writes to the last call. The server takes data as they come, so its window is never the limit.
func (c *raw) send(data []byte) {
	for len(data) > 0 {
		n := min(len(data), 16384)
		c.Write(frame(frameData, 0, c.stream, data[:n]))
		data = data[n:]
	}
}

func prefix(length int) []byte { return binary.BigEndian.AppendUint32([]byte{0}, uint32(length)) }

func message(body string) []byte { return append(prefix(len(body)), body...) }

// field encodes a protobuf field with a length.
func field(number byte, value string) string {
	return string(binary.AppendUvarint([]byte{number<<3 | 2}, uint64(len(value)))) + value
}

// answer is the next message of a connection that has one call.
func (c *raw) answer() (string, error) {
	for len(c.data) < 5 || len(c.data) < 5+int(binary.BigEndian.Uint32(c.data[1:])) {
		kind, stream, payload, err := c.next()
		if err != nil {
			return "", err
		}
		if kind == frameData && len(payload) > 0 {
			c.data = append(c.data, payload...)
			more := binary.BigEndian.AppendUint32(nil, uint32(len(payload)))
			c.Write(append(frame(frameWindow, 0, 0, more), frame(frameWindow, 0, stream, more)...))
		}
	}
	n := 5 + int(binary.BigEndian.Uint32(c.data[1:]))
	body := string(c.data[5:n])
	c.data = c.data[n:]
	return body, nil
}

// untilFrame reads up to a frame of that kind.
func (c *raw) untilFrame(t *testing.T, wanted byte) (stream uint32) {
	t.Helper()
	for {
		kind, stream, _, err := c.next()
		if err != nil {
			t.Fatalf("before a frame of type %d: %v", wanted, err)
		}
		if kind == wanted {
			return stream
		}
	}
}

// untilClosed reads up to the end of the connection.
func (c *raw) untilClosed(t *testing.T) {
	t.Helper()
	if _, err := io.Copy(io.Discard, c.in); os.IsTimeout(err) {
		t.Fatal("the server does not close the connection")
	}
}
