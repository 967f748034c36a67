package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"
)

// counts are the sums of all tests, and the names and causes of those that failed.
type counts struct {
	passed, failed, skipped int
	failures                []string
}

func (c *counts) fail(name, output string) {
	c.failed++
	fmt.Printf("fail %s\n%s", name, output)
	c.failures = append(c.failures, name+"\n"+cause(output))
}

// cause returns what a failed test said before the logs of its nodes. The sums repeat it, because the end of a long output is often all that
// is kept.
func cause(output string) string {
	const most = 12
	var lines []string
	for _, line := range strings.Split(output, "\n") {
		if strings.Contains(line, ": ---- log of ") {
			break
		}
		if line != "" && !strings.HasPrefix(line, "=== ") && !strings.HasPrefix(line, "--- ") {
			lines = append(lines, fmt.Sprintf("  | %.300s\n", strings.TrimSpace(line)))
		}
	}
	return strings.Join(lines[max(0, len(lines)-most):], "")
}

func (c *counts) add(t *tally) {
	c.passed += t.passed
	c.skipped += t.skipped
}

func (c *counts) print() {
	for _, failure := range c.failures {
		fmt.Print("failed: ", failure)
	}
	fmt.Printf("%d passed, %d failed, %d skipped\n", c.passed, c.failed, c.skipped)
}

type event struct {
	Action, Test, Output string
	Elapsed              float64
}

type node struct {
	name     string
	output   strings.Builder
	action   string
	elapsed  float64
	children int
	fails    int // failed children
}

// tally is what the process of one test of the top level said. Only leaves are counted: a test with subtests is their sum, unless it fails
// by itself.
type tally struct {
	pkg             string
	filtered        bool // by names of subtests: a test without any has done nothing
	alone           bool
	tests           []*node
	passed, skipped int
}

func (t *tally) get(name string) *node {
	for _, n := range t.tests {
		if n.name == name {
			return n
		}
	}
	n := &node{name: name}
	t.tests = append(t.tests, n)
	return n
}

// watch runs the test program and takes its words apart.
func (t *tally) watch(c *exec.Cmd) error {
	words, into, err := os.Pipe()
	if err != nil {
		return err
	}
	defer words.Close()
	filter := exec.Command(toJSON[0], toJSON[1:]...)
	filter.Stdin = words
	events, err := filter.StdoutPipe()
	if err != nil {
		into.Close()
		return err
	}
	if err := filter.Start(); err != nil {
		into.Close()
		return err
	}
	c.Stdout, c.Stderr = into, into
	err = start(c)
	into.Close()
	read := make(chan bool)
	go func() {
		t.read(events)
		close(read)
	}()
	if err == nil {
		err = reap(c)
	}
	select {
	case <-read:
	case <-time.After(10 * time.Second): // something that it left holds its output
		filter.Process.Kill()
		<-read
	}
	filter.Wait()
	return err
}

func (t *tally) read(from io.Reader) {
	in := bufio.NewScanner(from)
	in.Buffer(make([]byte, 1<<20), 64<<20)
	for in.Scan() {
		var e event
		if json.Unmarshal(in.Bytes(), &e) != nil {
			continue
		}
		n := t.get(e.Test)
		parent := (*node)(nil)
		if slash := strings.LastIndexByte(e.Test, '/'); slash > 0 {
			parent = t.get(e.Test[:slash])
		}
		switch e.Action {
		case "run":
			if parent != nil {
				parent.children++
			}
		case "output":
			n.output.WriteString(e.Output)
			if strings.Contains(e.Output, ": runs alone: ") {
				t.alone = true
			}
		case "pass", "fail", "skip":
			n.action, n.elapsed = e.Action, e.Elapsed
			if e.Action == "fail" && parent != nil {
				parent.fails++
			}
		}
	}
}

// finish prints a line for each leaf and counts it. A program that fails without a failed test (it panicked, its time ran out) is one
// failure, with the words of whoever had not ended.
func (t *tally) finish(name string, err error) {
	failed := false
	for _, n := range t.tests {
		if n.name == "" || n.action == "" || n.children > 0 && (n.action != "fail" || n.fails > 0) || t.filtered && n.name == name && n.action == "pass" {
			continue
		}
		if n.action == "fail" {
			failed = true
			sums.fail(fmt.Sprintf("%s %s (%.1f s)", t.pkg, n.name, n.elapsed), n.output.String())
			continue
		}
		fmt.Printf("%-4s %s %s (%.1f s)\n", n.action, t.pkg, n.name, n.elapsed)
		if n.action == "skip" {
			t.skipped++
			fmt.Print(n.output.String())
		} else {
			t.passed++
		}
	}
	if err == nil || failed {
		return
	}
	words := err.Error() + "\n"
	for _, n := range t.tests {
		if n.action != "pass" && n.action != "skip" {
			words += n.output.String()
		}
	}
	sums.fail(t.pkg+" "+name, words)
}
