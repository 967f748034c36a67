package main

import (
	"strings"
	"testing"
	"time"
)

func TestTheLongestTestsBeginFirst(t *testing.T) {
	q, r := newQueue(), &room{least: 9, most: 9, left: make(chan bool, 1)}
	for _, name := range []string{"TestA", longest[1], "TestB", longest[0]} {
		q.add(&job{name: name})
	}
	q.end()
	var names []string
	for j := q.next(r); j != nil; j = q.next(r) {
		names = append(names, j.name)
	}
	if got, want := strings.Join(names, " "), longest[0]+" "+longest[1]+" TestA TestB"; got != want {
		t.Errorf("%s, not %s", got, want)
	}
	if n := r.running.Load(); n != 4 {
		t.Errorf("%d run", n)
	}
}

func TestAnotherTestBeginsWhileProcessorsAreIdle(t *testing.T) {
	r, now := &room{}, time.Now()
	for _, c := range []struct {
		stat  string
		after time.Duration
		idle  bool
		why   string
	}{
		{"cpu  100 0 100 9000 0 0 0 0 0 0", time.Hour, false, "nothing is known of the last second"},
		{"cpu  150 50 150 9030 20 0 0 0 0 0", time.Second, false, "a quarter of it was free"},
		{"cpu  200 50 200 9130 20 0 0 0 0 0", time.Second, true, "half of it was free"},
		{"cpu  200 50 200 9930 20 0 0 0 0 0", 4 * time.Second, false, "it is not the last second"},
		{"cpu?", time.Second, false, "it cannot be read"},
	} {
		now = now.Add(c.after)
		if r.look(c.stat, now) != c.idle {
			t.Errorf("%s: idle is %v", c.why, !c.idle)
		}
	}
}
