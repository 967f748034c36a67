// Package mountsoak runs programs on the mounts of three nodes, on the real kernel, while nodes are killed, paused and cut off and the history is
// compacted. tests/README.md says how to run it for longer.
package mountsoak

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorumfs.test/e2e/cluster"
)

const (
	brisk    = 400 * time.Millisecond
	unlocked = "it takes no lock"
)

var workloads = []workload{
	{"flock", brisk, setupCounter, underLock("counter", flock), checkCounters, unlocked},
	{"fcntl", brisk, setupCounter, underLock("counter", fcntl(syscall.F_SETLKW)), checkCounters, unlocked},
	{"ofd", brisk, setupCounter, underLock("counter", fcntl(setOpenFileLockWait)), checkCounters, unlocked},
	{"flock-beside", brisk, setupCounter, underLock("lock", flock), checkCounters, unlocked},
	{"fcntl-beside", brisk, setupCounter, underLock("lock", fcntl(syscall.F_SETLKW)), checkCounters, unlocked},
	{"lock-file", brisk, nil, underName(makeLockFile, unlink), checkCounters, unlocked},
	{"lock-directory", brisk, nil, underName(makeLockDirectory, removeLockDirectory), checkCounters, unlocked},
	{"swap", brisk / 2, setupCounter, compareAndSwap, checkCounters, "it sets no condition"},
	{"logs", brisk / 2, nil, appendLines, checkLogs, "it writes without O_APPEND"},
	{"queue", brisk, directories("tmp", "new", "cur"), useQueue, checkQueue, "it reads a job without claiming it"},
	{"sqlite", brisk * 2, setupSQLite, transfer, checkSQLite, unlocked},
	{"git", brisk * 4, setupGit, commit, checkGit, "it moves a branch without naming the old commit"},
	{"mirror", brisk / 2, directories(mirrored...), changeFiles, checkMirrors, "it ignores the events of names that go"},
}

func TestMain(m *testing.M) {
	if text := os.Getenv(ordersVariable); text != "" {
		work(text)
		return
	}
	cluster.Main(m)
}

// prepare skips the test where it cannot run. It returns the seed, and the workloads that WORKLOADS names, all by default.
func prepare(t *testing.T) (seed uint64, loads []workload) {
	cluster.Need(t, "quorumfsd", "quorumfs", "quorumctl")
	for _, command := range [][]string{{"git", "version"}, {"python3", "-c", "import sqlite3"}} {
		if err := exec.Command(command[0], command[1:]...).Run(); err != nil {
			t.Skipf("needs %s: %v", command, err)
		}
	}
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("SEED"), fmt.Sprint(rand.Uint32())), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("SEED=%d", seed)
	names := os.Getenv("WORKLOADS")
	loads = slices.DeleteFunc(slices.Clone(workloads), func(l workload) bool { return names != "" && !slices.Contains(strings.Split(names, ","), l.name) })
	if len(loads) == 0 {
		t.Fatalf("WORKLOADS=%s names none", names)
	}
	return seed, loads
}

// length is the time for all options together. With 0, each gets one round with one fault of each class.
func length(t *testing.T) time.Duration {
	if text := os.Getenv("SECONDS_LONG"); text != "" {
		seconds, err := strconv.Atoi(text)
		if err != nil {
			t.Fatal(err)
		}
		return time.Duration(seconds) * time.Second
	}
	if os.Getenv("QUORUMFS_SOAK") != "" {
		return time.Hour
	}
	return 0
}

const roundLength = 30 * time.Second

// soak runs one round under faults, and adds the acknowledged steps and the compactions to the counts.
func (w *world) soak(loads []workload, until time.Time, counts map[string]int) {
	r := w.beginRound(loads, false)
	stopCompacting := w.compact()
	history := w.disturb(until)
	stuck := r.recover()
	counts["compactions"] += stopCompacting()
	counts["faults"] += len(history)
	found, violations := r.end(patience)
	violations = append(violations, stuck...)
	for _, load := range loads {
		e := r.evidence(load)
		counts[load.name] += len(e.of(acked))
		lines := found[load.name]
		for _, v := range e.of(violation) {
			lines = append(lines, fmt.Sprintf("%s on n%d: %s", v.ID, v.Node+1, v.Text))
		}
		for _, line := range lines[:min(len(lines), 5)] {
			violations = append(violations, load.name+": "+line)
		}
	}
	if len(violations) != 0 {
		w.t.Errorf("%s, whose evidence is in %s:\n%s", r.name, r.keep(history), strings.Join(violations, "\n"))
	}
	r.remove()
}

func TestProgramsLoseNothingUnderFaults(t *testing.T) {
	seed, loads := prepare(t)
	all, total := []string{"commit=close", "commit=fsync", "names=60"}, length(t)
	if total != 0 {
		all = append(all, "commit=fsync,names=60")
	}
	for i, options := range all {
		t.Run(options, func(t *testing.T) {
			end := time.Now().Add(total / time.Duration(len(all)))
			w, counts := startWorld(t, shortWaits+","+options, seed+uint64(i)), map[string]int{}
			for w.rounds == 0 || time.Until(end) > roundLength/2 {
				w.soak(loads, time.Now().Add(min(roundLength, time.Until(end))), counts)
			}
			t.Logf("%d rounds: %v", w.rounds, counts)
		})
	}
}

// A checker that cannot fail shows nothing. Here the workers break the rules of their programs, on a cluster without faults.
func TestEachCheckerNoticesACarelessProgram(t *testing.T) {
	seed, loads := prepare(t)
	w := startWorld(t, cluster.Patient, seed)
	for deadline := time.Now().Add(cluster.Bound); len(loads) != 0; {
		if time.Now().After(deadline) {
			t.Fatalf("the checker of %s finds nothing although %s", loads[0].name, loads[0].control)
		}
		r := w.beginRound(loads, true)
		for range 2 { // a round lasts for a few steps
			if stuck := r.recover(); len(stuck) != 0 {
				t.Log(stuck)
			}
		}
		found, violations := r.end(time.Second)
		if len(violations) != 0 {
			t.Fatal(violations)
		}
		loads = slices.DeleteFunc(loads, func(load workload) bool {
			if len(found[load.name]) != 0 {
				t.Logf("%s, when %s: %s", load.name, load.control, found[load.name][0])
			}
			return len(found[load.name]) != 0
		})
	}
}
