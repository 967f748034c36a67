package mountsoak

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"time"
	"unsafe"
)

// A workload is a program that runs on every node, and the checker of what the three have done together.
type workload struct {
	name  string
	pace  time.Duration          // between the beginnings of two steps
	setup func(dir string) error // fills a local directory, which is then copied to the mount; may be nil
	step  func(w *worker) error  // runs with the workload's directory as its working directory
	check func(e *evidence) (violations []string)
	// control says which rule a careless worker breaks. The checker has to notice that.
	control string
}

// orders tell a worker process what to do. They are passed in the environment.
type orders struct {
	Workload, Dir, Journal string
	Node                   int
	Seed                   uint64
	Careless               bool
	Follows                bool // the process is the mirror, not the writer of its files
}

const ordersVariable = "MOUNTSOAK_ORDERS"

// A record is a line of a worker's journal, which is on the local disk.
type record struct {
	Kind      string
	Node      int
	ID        string `json:",omitempty"` // of the step
	Key       string `json:",omitempty"`
	Value     int    `json:",omitempty"`
	Text      string `json:",omitempty"`
	Began, At time.Duration
}

const (
	tried     = "tried"     // a change is about to be made; it may take effect even if the step fails
	acked     = "acked"     // the mount has said that the change is committed
	failed    = "failed"    // the step has ended with an error that a fault explains
	violation = "violation" // the worker has seen something that must not happen
)

type worker struct {
	orders
	random  *rand.Rand
	journal *os.File
	id      string // of the present step, unique in the round
	began   time.Duration
	sqlite  *coprocess
}

// now is a clock that all processes share.
func now() time.Duration {
	const monotonic = 1
	var ts syscall.Timespec
	syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, monotonic, uintptr(unsafe.Pointer(&ts)), 0)
	return time.Duration(ts.Nano())
}

// period numbers slices of time. A lock file that a fault has left behind blocks only the workers of its own period.
func period() string { return fmt.Sprint(int64(now() / (3 * time.Second))) }

func (w *worker) note(r record) {
	r.Node, r.Began, r.At = w.Node, w.began, now()
	if r.ID == "" {
		r.ID = w.id
	}
	line, _ := json.Marshal(r)
	if _, err := w.journal.Write(append(line, '\n')); err != nil {
		panic(err)
	}
}

// linger gives faults and other workers time to come between two calls.
func (w *worker) linger() {
	longest := 10 * time.Millisecond
	if w.random.IntN(8) == 0 {
		longest = 200 * time.Millisecond
	}
	time.Sleep(time.Duration(w.random.Int64N(int64(longest))))
}

// errExcused marks a failure that the step has found to be allowed.
var errExcused = errors.New("allowed")

func excuse(err error, allowed ...syscall.Errno) error {
	var errno syscall.Errno
	if errors.As(err, &errno) && slices.Contains(allowed, errno) {
		return fmt.Errorf("%v (%w)", err, errExcused)
	}
	return err
}

// unavailable says whether the error is one that docs/errors.md and docs/mount.md name for a missing leader, node or front end.
func unavailable(err error) bool {
	return errors.Is(excuse(err, syscall.ETIMEDOUT, syscall.EROFS, syscall.ENOTCONN, syscall.ECONNABORTED, syscall.EINTR), errExcused)
}

func (w *worker) runStep(step func(*worker) error) {
	// Relative paths cannot lead to the plain directory below a mount that is away, so their ENOENT is the cluster's.
	err := excuse(os.Chdir(w.Dir), syscall.ENOENT)
	if err == nil {
		err = step(w)
	}
	os.Chdir("/") // a dead mount can go
	if unavailable(err) {
		w.note(record{Kind: failed, Text: err.Error()})
	} else if err != nil {
		w.note(record{Kind: violation, Text: err.Error()})
	}
}

// work is the main function of a worker process. It returns when standard input is closed.
func work(text string) {
	w := &worker{}
	err := json.Unmarshal([]byte(text), &w.orders)
	if err == nil {
		w.journal, err = os.OpenFile(w.Journal, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	}
	if err != nil {
		panic(err)
	}
	w.random = rand.New(rand.NewPCG(w.Seed, uint64(w.Node)))
	over := make(chan struct{})
	go func() {
		io.Copy(io.Discard, os.Stdin)
		close(over)
	}()
	if w.Follows {
		go follow(w)
		<-over
		return
	}
	load := workloads[slices.IndexFunc(workloads, func(l workload) bool { return l.name == w.Workload })]
	offset := time.Duration(w.Seed % uint64(load.pace))
	for n := 0; ; n++ {
		select {
		case <-over:
			w.sqlite.close()
			return
		case <-time.After(load.pace - (now()+offset)%load.pace): // the three begin together, so that they meet
		}
		w.id, w.began = fmt.Sprintf("n%d-%05d", w.Node+1, n), now()
		w.runStep(load.step)
	}
}

// readJournal returns the complete records of a journal.
func readJournal(path string) (records []record) {
	text, _ := os.ReadFile(path)
	for _, line := range bytes.SplitAfter(text, []byte("\n")) {
		var r record
		if bytes.HasSuffix(line, []byte("\n")) && json.Unmarshal(line, &r) == nil {
			records = append(records, r)
		}
	}
	return records
}

// evidence is what a checker gets after a round.
type evidence struct {
	dir     string   // a local copy of the workload's directory, on which all three mounts agree
	records []record // of all workers, in the order of time
}

func (e *evidence) of(kind string) []record {
	return slices.DeleteFunc(slices.Clone(e.records), func(r record) bool { return r.Kind != kind })
}

// A file is a bare descriptor. The files of package os would be polled, which is a request to the mount of its own.
type file struct {
	fd   int
	name string
}

func (f file) failure(call string, err error) error {
	if err == nil {
		return nil
	}
	return &os.PathError{Op: call, Path: f.name, Err: err}
}

func open(name string, flags int) (file, error) {
	fd, err := syscall.Open(name, flags|syscall.O_CLOEXEC, 0o644)
	f := file{fd, name}
	return f, f.failure("open", err)
}

func (f file) sync() error  { return f.failure("fsync", syscall.Fsync(f.fd)) }
func (f file) close() error { return f.failure("close", syscall.Close(f.fd)) }

func (f file) write(text string) error {
	n, err := syscall.Write(f.fd, []byte(text))
	if err == nil && n != len(text) {
		err = io.ErrShortWrite
	}
	return f.failure("write", err)
}

// read returns the whole content, and leaves the position alone.
func (f file) read() (string, error) {
	var all []byte
	for piece := make([]byte, 32<<10); ; {
		n, err := syscall.Pread(f.fd, piece, int64(len(all)))
		if n <= 0 {
			return string(all), f.failure("read", err)
		}
		all = append(all, piece[:n]...)
	}
}

// with opens a file, uses it and closes it. It returns the first error.
func with(name string, flags int, use func(file) error) error {
	f, err := open(name, flags)
	if err != nil {
		return err
	}
	err = use(f)
	if closed := f.close(); err == nil {
		err = closed
	}
	return err
}

func readFile(name string) (text string, err error) {
	err = with(name, syscall.O_RDONLY, func(f file) (err error) {
		text, err = f.read()
		return err
	})
	return text, err
}

func writeFile(name string, flags int, text string) error {
	return with(name, syscall.O_WRONLY|flags, func(f file) error { return f.write(text) })
}

// rename is rename(2) alone; os.Rename looks at the names first.
func rename(from, to string) error {
	if err := syscall.Rename(from, to); err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

func unlink(name string) error { return file{name: name}.failure("unlink", syscall.Unlink(name)) }

func list(dir string) (names []string, err error) {
	err = with(dir, syscall.O_RDONLY|syscall.O_DIRECTORY, func(f file) error {
		for entries := make([]byte, 32<<10); ; {
			n, err := syscall.ReadDirent(f.fd, entries)
			if n <= 0 {
				return f.failure("readdir", err)
			}
			_, _, names = syscall.ParseDirent(entries[:n], -1, names)
		}
	})
	slices.Sort(names)
	return names, err
}
