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

const proposeFrame, barrierFrame = 4, 6 // docs/formats/socket.md

// gate is one direction of the connection between a mount and its node.
type gate struct {
	mu      sync.Mutex
	arrived atomic.Int32 // frames that wait
}

// shut holds frames back until the function that it returns is called.
func (g *gate) shut() (open func()) {
	g.mu.Lock()
	return sync.OnceFunc(g.mu.Unlock)
}

// carry passes frames on. Those of the types that it is to hold, and all behind them, wait while the gate is shut.
func (g *gate) carry(from, to net.Conn, holds func(frameType byte) bool) {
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
		if holds(frame[4]) {
			g.arrived.Add(1)
			g.mu.Lock()
			g.arrived.Add(-1)
			g.mu.Unlock()
		}
		if _, err := to.Write(frame); err != nil {
			return
		}
	}
}

// gates can hold back the proposals of a mount, and all that the node sends to it.
type gates struct {
	proposals, answers gate
	questions          atomic.Int32 // proposals and barriers so far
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
		go line.proposals.carry(front, node, func(frameType byte) bool {
			if frameType == proposeFrame || frameType == barrierFrame {
				line.questions.Add(1)
			}
			return frameType == proposeFrame
		})
		line.answers.carry(node, front, func(byte) bool { return true })
	}()
	return mountAt(t, socket, ",timeout=300"+options), line
}
