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

const proposeFrame = 4 // docs/formats/socket.md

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

// mountBehindGates makes a mount whose proposals, and all that the node sends to it, can be held back.
func mountBehindGates(t *testing.T, n *cluster.Node, options string) (dir string, proposals, answers *gate) {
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
	proposals, answers = &gate{}, &gate{}
	go func() {
		front, err := l.Accept()
		if err != nil {
			return
		}
		go proposals.carry(front, node, func(frameType byte) bool { return frameType == proposeFrame })
		answers.carry(node, front, func(byte) bool { return true })
	}()
	return mountAt(t, socket, ",timeout=300"+options), proposals, answers
}
