package mountsoak

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"quorumfs.test/e2e/cluster"
)

const nodeCount = 3

// A world is three nodes with a mount and a network of their own each.
type world struct {
	t       *testing.T
	c       *cluster.Cluster
	network *cluster.Network
	random  *rand.Rand
	rounds  int
}

// The longer faults outlast both the wait of a request and the lease of a lock.
const (
	shortWaits   = ",timeout=3,lock_ttl=2"
	longestFault = 6 * time.Second
)

func startWorld(t *testing.T, options string, seed uint64) *world {
	w := &world{t: t, random: rand.New(rand.NewPCG(seed, 0))}
	w.c, w.network = cluster.NewNetwork(t, cluster.Options{Nodes: nodeCount, Mount: true, MountOptions: options, HeartbeatMS: 50, ElectionMS: 500,
		MayLeave: true, Flags: func(*cluster.Node) []string { // a node that was away for long gets a checkpoint
			return []string{"--no-sidecar", "--snapshot-count=1000", "--snapshot-catchup-entries=200"}
		}})
	w.c.StartAll()
	return w
}

// A fault begins at a node, and returns the function that ends it.
type fault struct {
	name  string
	begin func(w *world, n *cluster.Node) (end func())
}

func frontEnd(n *cluster.Node) int { return n.Child(" -o node=") }

// signal sends one signal to a process of the node, and another one at the end. The process may be between two runs.
func signal(find func(*cluster.Node) int, first, last syscall.Signal) func(*world, *cluster.Node) func() {
	return func(_ *world, n *cluster.Node) func() {
		pid := find(n)
		if pid != 0 {
			syscall.Kill(pid, first)
		}
		return func() {
			if pid != 0 && last != 0 && find(n) == pid {
				syscall.Kill(pid, last)
			}
		}
	}
}

// silence drops the packets between the pairs of nodes that lost() selects.
func silence(lost func(victim, from, to *cluster.Node) bool) func(*world, *cluster.Node) func() {
	return func(w *world, n *cluster.Node) func() {
		each := func(do func(from, to *cluster.Node)) {
			for _, from := range w.c.Nodes {
				for _, to := range w.c.Others(from) {
					if lost(n, from, to) {
						do(from, to)
					}
				}
			}
		}
		each(w.network.Silence)
		return func() { each(w.network.Hear) }
	}
}

// faults are kills, pauses and partitions.
var faults = [][]fault{
	{
		{"is killed", func(_ *world, n *cluster.Node) func() { n.Kill(); return n.Start }},
		{"is stopped by SIGTERM", func(w *world, n *cluster.Node) func() {
			if err := n.Stop(); err != nil {
				w.t.Errorf("%s did not stop cleanly: %v", n.Name, err)
			}
			return n.Start
		}},
		{"loses its node process", signal((*cluster.Node).NodePID, syscall.SIGKILL, 0)},
		{"loses its front end", signal(frontEnd, syscall.SIGKILL, 0)},
	},
	{
		{"is paused", func(_ *world, n *cluster.Node) func() {
			n.Signal(syscall.SIGSTOP)
			return func() { n.Signal(syscall.SIGCONT) }
		}},
		{"has its node process paused", signal((*cluster.Node).NodePID, syscall.SIGSTOP, syscall.SIGCONT)},
		{"has its front end paused", signal(frontEnd, syscall.SIGSTOP, syscall.SIGCONT)},
	},
	{
		{"is cut off", silence(func(victim, from, to *cluster.Node) bool { return from == victim || to == victim })},
		{"is heard by nobody", silence(func(victim, from, _ *cluster.Node) bool { return from == victim })},
		{"is cut off like all others", silence(func(_, _, _ *cluster.Node) bool { return true })},
	},
}

// disturb causes faults until the time has come, and at least one of each class. It returns a line for each.
func (w *world) disturb(until time.Time) (history []string) {
	first := w.random.IntN(len(faults))
	for i := 0; i < len(faults) || time.Now().Before(until); i++ {
		time.Sleep(time.Duration(500+w.random.IntN(1500)) * time.Millisecond)
		class := faults[(first+i)%len(faults)]
		f, n, began := class[w.random.IntN(len(class))], w.c.Nodes[w.random.IntN(nodeCount)], now()
		end := f.begin(w, n)
		time.Sleep(time.Duration(w.random.Int64N(int64(longestFault))))
		end()
		history = append(history, fmt.Sprintf("%d to %d: %s %s", began, now(), n.Name, f.name))
	}
	return history
}

// compact removes all history about once a second, until the returned function is called. That returns the number of compactions.
func (w *world) compact() (stop func() int) {
	over, count := make(chan struct{}), make(chan int)
	go func() {
		for i, done := 0, 0; ; i++ {
			select {
			case <-over:
				count <- done
				return
			case <-time.After(time.Second):
			}
			n := w.c.Nodes[i%nodeCount]
			var status struct{ Revision json.Number }
			out, err := n.CtlWithin(2*time.Second, "-o", "json", "status")
			if err == nil && json.Unmarshal([]byte(out), &status) == nil {
				if _, err := n.CtlWithin(2*time.Second, "compact", status.Revision.String()); err == nil {
					done++
				}
			}
		}
	}()
	return func() int {
		close(over)
		return <-count
	}
}
