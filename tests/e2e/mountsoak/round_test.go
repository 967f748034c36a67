package mountsoak

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"quorumfs.test/e2e/cluster"
)

// patience bounds each wait for a cluster that has no fault any more.
const patience = 2 * time.Minute

// A round runs workloads in a new directory of the mounts, and then checks them.
type round struct {
	*world
	name             string // of that directory
	local            string // has the journals, and in the end a copy of that directory
	loads            []workload
	writers, mirrors []*process
}

type process struct {
	name  string
	cmd   *exec.Cmd
	input io.Closer
	ended chan error
}

// eventually polls until there is nothing to complain about, or the time is over. It returns the last complaints.
func eventually(bound time.Duration, complaints func() []string) []string {
	for deadline := time.Now().Add(bound); ; time.Sleep(200 * time.Millisecond) {
		if last := complaints(); len(last) == 0 || time.Now().After(deadline) {
			return last
		}
	}
}

// readTree returns the content of the files below a directory. The names of directories end in a slash.
func readTree(dir string) (map[string]string, error) {
	tree := map[string]string{}
	names, err := list(dir)
	for _, name := range names {
		var below map[string]string
		if err != nil {
			break
		}
		if tree[name], err = readFile(filepath.Join(dir, name)); errors.Is(err, syscall.EISDIR) {
			delete(tree, name)
			tree[name+"/"] = ""
			below, err = readTree(filepath.Join(dir, name))
		}
		for path, text := range below {
			tree[name+"/"+path] = text
		}
	}
	return tree, err
}

// writeTree is the reverse. It can be repeated after an error.
func writeTree(dir string, tree map[string]string) error {
	err := os.MkdirAll(dir, 0o755)
	for _, name := range slices.Sorted(maps.Keys(tree)) {
		if err == nil && strings.HasSuffix(name, "/") {
			err = os.MkdirAll(filepath.Join(dir, name), 0o755)
		} else if err == nil {
			err = with(filepath.Join(dir, name), syscall.O_WRONLY|syscall.O_CREAT, func(f file) error { return f.write(tree[name]) })
		}
	}
	return err
}

func differences(one string, a map[string]string, other string, b map[string]string) (lines []string) {
	for name, text := range a {
		if theirs, has := b[name]; !has {
			lines = append(lines, fmt.Sprintf("%s has %s, which %s does not have", one, name, other))
		} else if theirs != text {
			lines = append(lines, fmt.Sprintf("%s has %s as %.60q, %s as %.60q", one, name, text, other, theirs))
		}
	}
	for name := range b {
		if _, has := a[name]; !has {
			lines = append(lines, fmt.Sprintf("%s lacks %s, which %s has", one, name, other))
		}
	}
	slices.Sort(lines)
	return lines
}

// agreed returns the round's files when all mounts show the same. Changes with an unknown outcome may arrive until then.
func (r *round) agreed() (tree map[string]string, violations []string) {
	last := eventually(patience, func() (lines []string) {
		for i, n := range r.c.Nodes {
			theirs, err := readTree(filepath.Join(n.Mount, r.name))
			if err != nil && !unavailable(excuse(err, syscall.ENOENT)) {
				violations = append(violations, err.Error())
			}
			if err != nil {
				return []string{err.Error()}
			}
			if i == 0 {
				tree = theirs
			}
			lines = append(lines, differences(n.Name, theirs, r.c.Nodes[0].Name, tree)...)
		}
		return lines
	})
	return tree, append(violations, last...)
}

func (w *world) beginRound(loads []workload, careless bool) *round {
	w.rounds++
	r := &round{world: w, name: fmt.Sprint("round", w.rounds), loads: loads}
	r.local = filepath.Join(w.c.Dir, r.name)
	first := filepath.Join(r.local, "first")
	for _, load := range loads {
		err := os.MkdirAll(filepath.Join(first, load.name), 0o755)
		if err == nil && load.setup != nil {
			err = load.setup(filepath.Join(first, load.name))
		}
		if err != nil {
			w.t.Fatalf("setup of %s: %v", load.name, err)
		}
	}
	tree, err := readTree(first)
	if err != nil {
		w.t.Fatal(err)
	}
	cluster.Until(w.t, "the first files are on the mount", func() (bool, string) {
		err := writeTree(filepath.Join(w.c.Nodes[0].Mount, r.name), tree)
		return err == nil, fmt.Sprint(err)
	})
	if shown, violations := r.agreed(); len(violations) != 0 || !maps.Equal(shown, tree) {
		w.t.Fatalf("the first files: %q %q", violations, differences("the mount", shown, "the setup", tree))
	}
	for _, load := range loads {
		seed := w.random.Uint64()
		for _, n := range w.c.Nodes {
			o := orders{Workload: load.name, Dir: filepath.Join(n.Mount, r.name, load.name), Node: n.Index, Seed: seed, Careless: careless,
				Journal: filepath.Join(r.local, load.name+"."+n.Name+".journal")}
			r.writers = append(r.writers, r.start(o))
			if o.Follows = load.name == "mirror"; o.Follows {
				r.mirrors = append(r.mirrors, r.start(o))
			}
		}
	}
	return r
}

func (r *round) start(o orders) *process {
	text, _ := json.Marshal(o)
	p := &process{name: fmt.Sprintf("%s on n%d", o.Workload, o.Node+1), cmd: exec.Command("/proc/self/exe"), ended: make(chan error, 1)}
	// Go's signals for preemption would interrupt the waits for locks.
	p.cmd.Env = append(os.Environ(), ordersVariable+"="+string(text), "GODEBUG=asyncpreemptoff=1", "GOMAXPROCS=1")
	p.cmd.Stderr = os.Stderr
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	p.input, _ = p.cmd.StdinPipe()
	if err := p.cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	go func() { p.ended <- p.cmd.Wait() }()
	r.t.Cleanup(func() { p.cmd.Process.Kill() })
	return p
}

// stop lets the processes finish their steps. One that cannot is a violation.
func stop(processes []*process) (violations []string) {
	for _, p := range processes {
		p.input.Close()
	}
	deadline := time.Now().Add(patience)
	for _, p := range processes {
		select {
		case err := <-p.ended:
			if err != nil {
				violations = append(violations, fmt.Sprintf("%s: %v", p.name, err))
			}
		case <-time.After(max(time.Until(deadline), time.Second)):
			places, _ := exec.Command("ps", "-L", "-o", "wchan:40=", "-p", fmt.Sprint(p.cmd.Process.Pid)).Output()
			violations = append(violations, fmt.Sprintf("%s hangs; its threads are in %s", p.name, strings.Fields(string(places))))
			p.cmd.Process.Kill()
		}
	}
	return violations
}

func (r *round) evidence(load workload) *evidence {
	e := &evidence{dir: filepath.Join(r.local, "last", load.name)}
	for _, n := range r.c.Nodes {
		e.records = append(e.records, readJournal(filepath.Join(r.local, load.name+"."+n.Name+".journal"))...)
	}
	slices.SortStableFunc(e.records, func(a, b record) int { return cmp.Compare(a.At, b.At) })
	return e
}

// recover waits until each workload has completed a step that began after this call.
func (r *round) recover() (violations []string) {
	since, waiting := now(), slices.Clone(r.loads)
	return eventually(patience, func() (lines []string) {
		waiting = slices.DeleteFunc(waiting, func(load workload) bool {
			return slices.ContainsFunc(r.evidence(load).of(acked), func(a record) bool { return a.Began > since })
		})
		for _, load := range waiting {
			lines = append(lines, load.name+" makes no progress although the faults are over")
		}
		return lines
	})
}

// end stops the workers. It returns what the checker of each workload has found, and the other violations. The mirrors get that much time for
// their last events.
func (r *round) end(mirrorTime time.Duration) (found map[string][]string, violations []string) {
	violations = stop(r.writers)
	tree, disagreements := r.agreed()
	if err := writeTree(filepath.Join(r.local, "last"), tree); err != nil {
		r.t.Fatal(err)
	}
	found = map[string][]string{}
	for _, load := range r.loads {
		bound := time.Duration(0)
		if load.name == "mirror" {
			bound = mirrorTime
		}
		found[load.name] = eventually(bound, func() []string { return load.check(r.evidence(load)) })
	}
	return found, slices.Concat(violations, disagreements, stop(r.mirrors))
}

// keep copies the journals, the files, the faults and the logs of the nodes to a directory that outlives the test.
func (r *round) keep(history []string) string {
	dir, err := os.MkdirTemp("", "mountsoak-")
	if err == nil {
		err = errors.Join(os.CopyFS(dir, os.DirFS(r.local)), os.WriteFile(filepath.Join(dir, "faults"), []byte(strings.Join(history, "\n")+"\n"), 0o644))
	}
	for _, n := range r.c.Nodes {
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, n.Name+".log"), []byte(n.Log()), 0o644)
		}
	}
	if err != nil {
		r.t.Error(err)
	}
	return dir
}

// remove makes room for the next rounds. What a busy cluster does not remove now stays.
func (r *round) remove() {
	os.RemoveAll(r.local)
	os.RemoveAll(filepath.Join(r.c.Nodes[0].Mount, r.name))
}
