package mountfeatures

import (
	"encoding/binary"
	"io"
	"net"
	"path/filepath"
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
}

// shut holds frames back until the function that it returns is called.
func (g *gate) shut() (open func()) {
	g.mu.Lock()
	return sync.OnceFunc(g.mu.Unlock)
}

// pass returns when the gate is open.
func (g *gate) pass() {
	g.arrived.Add(1)
	g.mu.Lock()
	g.arrived.Add(-1)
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

// gates can hold back the proposals of a mount, their results, and all that the node sends to it.
type gates struct {
	proposals, results, answers gate
	questions                   atomic.Int32 // proposals and barriers so far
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
		go carry(front, node, func(frameType byte) {
			if frameType == proposeFrame || frameType == barrierFrame {
				line.questions.Add(1)
			}
			if frameType == proposeFrame {
				line.proposals.pass()
			}
		})
		carry(node, front, func(frameType byte) {
			if frameType == proposedFrame {
				line.results.pass()
			}
			line.answers.pass()
		})
	}()
	return mountAt(t, socket, ",timeout=300"+options), line
}
