package main

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// longest are the tests that last longest: of those that are compiled, they begin first, so that the others do not wait for one of them at
// the end.
var longest = []string{
	"TestProgramsLoseNothingUnderFaults",
	"TestClientv3Watches", "TestClientv3Upkeep", "TestClientv3Requests", "TestThousandsOfFilesInOneRevision", "TestLargeSetsAreWhole",
	"TestChangesInARowAreToldOneByOne", "TestEventsAreThoseOfALocalDisk", "TestPatroniHoldsAndHandsOverLeadership",
	"TestEventsOfProgramsAreThoseOfALocalDisk", "TestACheckpointAndTheLogMakeTheKeySpaceAgain", "TestNorWhileLeadersAreKilled",
	"TestAServiceGetsEachSetOnce", "TestKeptNamesAreGivenUpWhenTheyChange", "TestClientv3Leases", "TestDescriptorsAreThoseOfALocalDisk",
	"TestProgramsWorkAsOnALocalDisk", "TestClientv3Deaths", "TestALimitOfTheSystemForRequestsDoesNotEndAMount",
}

// queue has the tests that have not begun.
type queue struct {
	mu    sync.Mutex
	more  *sync.Cond
	jobs  []*job
	ended bool
}

func newQueue() *queue {
	q := &queue{}
	q.more = sync.NewCond(&q.mu)
	return q
}

func (q *queue) add(j *job) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.jobs = append(q.jobs, j)
	q.more.Signal()
}

// end says that no more will come.
func (q *queue) end() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.ended = true
	q.more.Signal()
}

func rank(j *job) int {
	if i := slices.Index(longest, j.name); i >= 0 {
		return i
	}
	return len(longest)
}

// next waits until there is a test and room for it; nil when all have begun.
func (q *queue) next(r *room) *job {
	r.enter()
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.jobs) == 0 && !q.ended {
		q.more.Wait()
	}
	if len(q.jobs) == 0 {
		r.leave()
		return nil
	}
	first := 0
	for i, j := range q.jobs {
		if rank(j) < rank(q.jobs[first]) {
			first = i
		}
	}
	j := q.jobs[first]
	q.jobs = slices.Delete(q.jobs, first, first+1)
	return j
}

// room is how many tests run side by side. Most wait more than they compute, so there are always two for each processor (least), and more
// (up to most) while the processors are idle. Each test has up to five nodes.
type room struct {
	least, most int
	running     atomic.Int32
	left        chan bool // that a test has ended
	looked      time.Time // at what the processors do
	idle, all   uint64    // of their time, by then
}

func newRoom() *room {
	r := &room{least: 2 * runtime.NumCPU(), most: 4 * runtime.NumCPU(), left: make(chan bool, 1)}
	if n, err := strconv.Atoi(os.Getenv("JOBS")); err == nil && n > 0 {
		r.least, r.most = n, n
		return r
	}
	var info syscall.Sysinfo_t
	if syscall.Sysinfo(&info) == nil {
		r.most = max(1, min(r.most, int(uint64(info.Totalram)*uint64(info.Unit)>>30))) // a GiB each
		r.least = min(r.least, r.most)
	}
	return r
}

// enter waits until another test may run.
func (r *room) enter() {
	for n := int(r.running.Load()); n >= r.least && (n >= r.most || !r.isIdle()); n = int(r.running.Load()) {
		r.wait()
	}
	r.running.Add(1)
}

func (r *room) wait() {
	select {
	case <-r.left:
	case <-time.After(time.Second):
	}
}

func (r *room) leave() {
	r.running.Add(-1)
	select {
	case r.left <- true:
	default:
	}
}

func (r *room) untilEmpty() {
	for r.running.Load() > 0 {
		r.wait()
	}
}

// isIdle says whether for a third of the last second the processors had nothing to do.
func (r *room) isIdle() bool {
	if time.Since(r.looked) < 900*time.Millisecond {
		return false
	}
	text, err := os.ReadFile("/proc/stat")
	return err == nil && r.look(string(text), time.Now())
}

func (r *room) look(stat string, now time.Time) bool {
	var user, nice, system, idle, disk, irq, softirq, steal uint64
	if _, err := fmt.Sscanf(stat, "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &disk, &irq, &softirq, &steal); err != nil {
		return false
	}
	idle += disk
	all := idle + user + nice + system + irq + softirq + steal
	since, free, passed := now.Sub(r.looked), idle-r.idle, all-r.all
	r.looked, r.idle, r.all = now, idle, all
	return since < 3*time.Second && 3*free > passed
}
