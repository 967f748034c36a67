package node

import (
	"bytes"
	"fmt"
	"math/rand"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"quorumfs.test/e2e/cluster"
)

func flipBit(t *testing.T, path string, at int64, bit int) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b := []byte{0}
	if _, err := f.ReadAt(b, at); err != nil {
		t.Fatal(err)
	}
	b[0] ^= 1 << bit
	if _, err := f.WriteAt(b, at); err != nil {
		t.Fatal(err)
	}
}

func storeFiles(n *cluster.Node, pattern string) []string {
	paths, _ := filepath.Glob(filepath.Join(n.DataDir, "store", pattern))
	return paths
}

// hideKey changes the name of a key wherever the store's file has it.
func hideKey(t *testing.T, n *cluster.Node, key string) {
	t.Helper()
	path := storeFiles(n, "env.*/data.mdb")[0]
	data, err := os.ReadFile(path)
	if err != nil || !bytes.Contains(data, []byte(key)) {
		t.Fatalf("%s is not in %s (%v)", key, path, err)
	}
	for at := range data {
		if bytes.HasPrefix(data[at:], []byte(key)) {
			flipBit(t, path, int64(at+len(key)-1), 6)
		}
	}
}

func putKeys(t *testing.T, n *cluster.Node, count int) {
	t.Helper()
	for i := 0; i < count; i++ {
		if _, err := n.Put(fmt.Sprintf("/d/key%02d", i), strings.Repeat("v", 300)); err != nil {
			t.Fatal(err)
		}
	}
}

// fillFirstSegment writes more than a segment of the log, so that later checkpoints let the log lose its beginning.
func fillFirstSegment(t *testing.T, n *cluster.Node) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "file"), bytes.Repeat([]byte("x"), 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	for i := 0; i < 18; i++ {
		n.MustCtl("apply", dir, fmt.Sprintf("/big%d", i))
	}
}

// checkpointTwice leaves two checkpoints of different entries, and a log that is trimmed behind the older one.
func checkpointTwice(t *testing.T, n *cluster.Node) {
	t.Helper()
	for i := 0; i < 2; i++ {
		putKeys(t, n, 3)
		n.MustCtl("snapshot", "save", filepath.Join(n.Cluster.Dir, "backup"))
	}
	cluster.Until(t, "the first segment is gone", func() (bool, string) {
		_, err := os.Stat(filepath.Join(n.DataDir, "raft", "seg-0000000000000001"))
		return os.IsNotExist(err), fmt.Sprint(err)
	})
}

// becomesWhole waits until a backup of the member succeeds, which checks every row, and compares its history with another's,
// from behind the large values on.
func becomesWhole(t *testing.T, n, healthy *cluster.Node) {
	t.Helper()
	cluster.Until(t, "the member serves, and can be backed up", func() (bool, string) {
		_, err := n.Ctl("snapshot", "save", filepath.Join(n.Cluster.Dir, "backup"))
		if err == nil {
			_, err = n.Get("/d/key00")
		}
		if err == nil {
			_, err = n.Ctl("db", "check")
		}
		return err == nil, fmt.Sprint(err)
	})
	if !reflect.DeepEqual(n.DumpFrom(20), healthy.DumpFrom(20)) {
		t.Fatal("the member's history differs from that of a healthy one")
	}
	if log := healthy.Log(); strings.Contains(log, "is damaged") {
		t.Fatalf("a healthy member believes that it is damaged:\n%s", log)
	}
}

func TestADamagedMemberRepairsItselfAndSaysSo(t *testing.T) {
	c := cluster.Start(t, cluster.Options{Nodes: 3, Flags: func(*cluster.Node) []string {
		return []string{"--snapshot-catchup-entries", "1"}
	}})
	n := c.Follower()
	healthy := c.Others(n)[0]
	fillFirstSegment(t, n)
	putKeys(t, n, 16)
	checkpointTwice(t, n)
	for round, source := range []string{"repairing the key-value store from a checkpoint", "asking the other members for a checkpoint"} {
		if err := n.Stop(); err != nil {
			t.Fatal(err)
		}
		hideKey(t, n, "/d/key15")
		if round == 1 {
			for _, path := range storeFiles(n, "checkpoint-*") {
				flipBit(t, path, 9000, 0)
			}
		}
		n.Start()
		becomesWhole(t, n, healthy)
		if log := n.LastLog(); !strings.Contains(log, source) || !strings.Contains(log, "repaired the key-value store") {
			t.Fatalf("the log does not tell of the repair:\n%s", log)
		}
		if out, _ := n.Ctl("status"); !strings.Contains(out, fmt.Sprintf("repairs    %d,", round+1)) {
			t.Fatalf("the status does not tell of the repair:\n%s", out)
		}
	}
}

func TestASingleNodeWithNothingToRepairFromServesOnAndMakesNoBackup(t *testing.T) {
	c := cluster.Start(t, cluster.Options{Flags: func(*cluster.Node) []string {
		return []string{"--snapshot-catchup-entries", "1"}
	}})
	n := c.Nodes[0]
	fillFirstSegment(t, n)
	putKeys(t, n, 16)
	checkpointTwice(t, n)
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	hideKey(t, n, "/d/key15")
	for _, path := range storeFiles(n, "checkpoint-*") {
		flipBit(t, path, 9000, 0)
	}
	n.Start()
	if _, err := n.Get("/d/key00"); err != nil {
		t.Error(err)
	}
	if out, _ := n.Ctl("status"); !strings.Contains(out, "the key-value store of this node is damaged") {
		t.Errorf("status:\n%s", out)
	}
	if _, err := n.Ctl("snapshot", "save", filepath.Join(c.Dir, "backup")); err == nil {
		t.Error("a backup of the damaged store was accepted")
	}
}

// The files are those of the store. QUORUMFS_SOAK flips 1,000 bits of a stopped member and 200 of a running one.
func TestFlippedBitsLeaveNoLastingDifference(t *testing.T) {
	stopped, running := 4, 2
	if os.Getenv("QUORUMFS_SOAK") != "" {
		stopped, running = 1000, 200
	}
	seed, err := strconv.ParseInt(os.Getenv("SEED"), 10, 64)
	if err != nil {
		seed = time.Now().UnixNano()
	}
	t.Logf("SEED=%d", seed)
	random := rand.New(rand.NewSource(seed))
	c := cluster.Start(t, cluster.Options{Nodes: 3})
	n := c.Follower()
	healthy := c.Others(n)[0]
	putKeys(t, n, 30)
	for i := 0; i < stopped+running; i++ {
		patterns := []string{"env.*/data.mdb", "env.*/data.mdb", "checkpoint-*", "[CRD]*"}
		if i < stopped {
			if err := n.Stop(); err != nil {
				t.Fatal(err)
			}
		} else {
			patterns = patterns[:3]
		}
		paths := storeFiles(n, patterns[random.Intn(len(patterns))])
		path := paths[random.Intn(len(paths))]
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		at, bit := random.Int63n(info.Size()), random.Intn(8)
		t.Logf("bit %d of byte %d of %s", bit, at, path)
		flipBit(t, path, at, bit)
		if i < stopped {
			n.Start()
		}
		cluster.Until(t, "the healthy majority takes a write", func() (bool, string) {
			_, err := healthy.Put(fmt.Sprintf("/d/key%02d", i%30), fmt.Sprint(i))
			return err == nil, fmt.Sprint(err)
		})
		becomesWhole(t, n, healthy)
	}
}
