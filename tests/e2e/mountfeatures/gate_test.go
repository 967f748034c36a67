package mountfeatures

import (
	"encoding/binary"
	"io"
	"net"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"quorumfs.test/e2e/cluster"
)

const proposeFrame, proposedFrame, barrierFrame = 4, 5, 6 // docs/formats/socket.md

// gate holds frames back between a mount and its node.
type gate struct {
	mu      sync.Mutex
	arrived atomic.Int32 // frames that wait
	passed  atomic.Int32
}

// shut holds frames back until the function that it returns is called.
func (g *gate) shut() (open func()) {
	g.mu.Lock()
	return sync.OnceFunc(g.mu.Unlock)
}

// passOne lets the frame through that is waiting at the shut gate, and shuts the gate again.
func (g *gate) passOne(open func()) func() {
	before, waits := g.passed.Load(), g.arrived.Load() > 0
	open()
	for waits && g.passed.Load() == before {
		runtime.Gosched()
	}
	return g.shut()
}

// pass returns when the gate is open.
func (g *gate) pass() {
	g.arrived.Add(1)
	g.mu.Lock()
	g.arrived.Add(-1)
	g.passed.Add(1)
	g.mu.Unlock()
}

// carry passes frames on in their order, each after a call of before.
func carry(from, to net.Conn, before func(frameType byte)) {
	defer to.Close()
	for {
		frame := make([]byte, 4)
		if _, err := io.ReadFull(from, frame); err != nil {
			return
		}
		frame = append(frame, make([]byte, binary.LittleEndian.Uint32(frame))...)
		if _, err := io.ReadFull(from, frame[4:]); err != nil {
			return
		}
		before(frame[4])
		if _, err := to.Write(frame); err != nil {
			return
		}
	}
}

// keptOpen stays open when the mount ends, so that the node works on all commands that the mount has sent.
type keptOpen struct{ net.Conn }

func (keptOpen) Close() error { return nil }

// gates can hold back the proposals and barriers of a mount, the results of proposals, and all that the node sends to it.
type gates struct {
	proposals, barriers, results, answers gate
	ended                                 atomic.Bool  // The mount has closed its line, and all its frames have been passed on.
	questions                             atomic.Int32 // proposals and barriers so far
	late                                  gate         // Other frames overtake the results that wait here.
	postpones                             atomic.Bool
}

// postponeResults holds the results of proposals back, and nothing else, until the function that it returns is called.
func (line *gates) postponeResults() (deliver func()) {
	deliver = line.late.shut()
	line.postpones.Store(true)
	return deliver
}

// postponing is the connection to a mount. Each write is one frame.
type postponing struct {
	net.Conn
	line *gates
}

func (p postponing) Write(frame []byte) (int, error) {
	if frame[4] != proposedFrame || !p.line.postpones.Load() {
		return p.Conn.Write(frame)
	}
	go func() {
		p.line.late.pass()
		p.Conn.Write(frame)
	}()
	return len(frame), nil
}

func mountBehindGates(t *testing.T, n *cluster.Node, options string) (dir string, line *gates) {
	t.Helper()
	socket := filepath.Join(cluster.TempDir(t), "gate.sock")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	node, err := net.Dial("unix", n.Socket())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close(); node.Close() })
	line = &gates{}
	go func() {
		front, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer line.ended.Store(true)
			carry(front, keptOpen{node}, func(frameType byte) {
				if frameType == proposeFrame || frameType == barrierFrame {
					line.questions.Add(1)
				}
				if frameType == proposeFrame {
					line.proposals.pass()
				}
				if frameType == barrierFrame {
					line.barriers.pass()
				}
			})
		}()
		carry(node, postponing{front, line}, func(frameType byte) {
			if frameType == proposedFrame {
				line.results.pass()
			}
			line.answers.pass()
		})
	}()
	return mountAt(t, socket, ",timeout=300"+options), line
}
