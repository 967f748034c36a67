package mountsoak

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// A counter is a file with a number and the step that wrote it. It always has the same length, so it is never truncated.
func counterText(value int, id string) string { return fmt.Sprintf("%08d %-8s\n", value, id) }

func parseCounter(text string) (value int, err error) {
	if text == "" {
		return 0, nil
	}
	var id string
	if _, err := fmt.Sscanf(text, "%d %s", &value, &id); err != nil || text != counterText(value, id) {
		return 0, fmt.Errorf("a counter contains %q", text)
	}
	return value, nil
}

func setupCounter(dir string) error {
	return errors.Join(os.WriteFile(filepath.Join(dir, "counter"), []byte(counterText(0, "setup")), 0o644),
		os.WriteFile(filepath.Join(dir, "lock"), nil, 0o644))
}

// increment reads the counter and writes the next number. It does not commit.
func increment(w *worker, f file) (value int, err error) {
	text, err := f.read()
	if err == nil {
		value, err = parseCounter(text)
	}
	if err != nil {
		return 0, err
	}
	value++
	w.linger()
	w.note(record{Kind: tried, Key: f.name, Value: value})
	err = f.write(counterText(value, w.id))
	w.linger()
	return value, err
}

func incrementFile(w *worker, name string, flags int) (value int, err error) {
	err = with(name, syscall.O_RDWR|flags, func(f file) (err error) {
		value, err = increment(w, f)
		return err
	})
	return value, err
}

// A locker takes (true) or releases an exclusive lock.
type locker func(fd int, take bool) error

func flock(fd int, take bool) error {
	if take {
		return syscall.Flock(fd, syscall.LOCK_EX)
	}
	return syscall.Flock(fd, syscall.LOCK_UN)
}

const setOpenFileLockWait = 38 // F_OFD_SETLKW

func fcntl(command int) locker {
	return func(fd int, take bool) error {
		lock := syscall.Flock_t{Type: syscall.F_UNLCK}
		if take {
			lock.Type = syscall.F_WRLCK
		}
		return syscall.FcntlFlock(uintptr(fd), command, &lock)
	}
}

// underLock counts under a lock on the file of that name: the counter itself, or a file beside it. The unlock is the acknowledgement.
func underLock(name string, lock locker) func(*worker) error {
	return func(w *worker) error {
		lock := lock
		if w.Careless {
			lock = func(int, bool) error { return nil }
		}
		value := 0
		err := with(name, syscall.O_RDWR, func(f file) error {
			err := f.failure("lock", lock(f.fd, true))
			if err != nil {
				return err
			}
			if name == "counter" {
				value, err = increment(w, f)
			} else {
				value, err = incrementFile(w, "counter", 0)
			}
			return cmp.Or(err, f.failure("unlock", lock(f.fd, false)))
		})
		if err == nil {
			w.note(record{Kind: acked, Key: "counter", Value: value})
		}
		return excuse(err, syscall.ENOLCK, syscall.EIO) // there is no leader; the lock is lost
	}
}

// underName counts while a name exists that only one can make. After an error nobody knows whether the write may still take effect, so the
// name stays.
func underName(take, release func(name string) error) func(*worker) error {
	return func(w *worker) error {
		counter := "counter." + period()
		for attempt := 0; !w.Careless; attempt++ {
			err := take(counter + ".lock")
			if err == nil {
				break
			}
			if !errors.Is(err, syscall.EEXIST) || attempt == 3 {
				return excuse(err, syscall.EEXIST)
			}
			time.Sleep(20 * time.Millisecond)
		}
		value, err := incrementFile(w, counter, syscall.O_CREAT)
		if err == nil && !w.Careless {
			err = release(counter + ".lock")
		}
		if err == nil {
			w.note(record{Kind: acked, Key: counter, Value: value})
		}
		return err
	}
}

func makeLockFile(name string) error {
	return with(name, syscall.O_WRONLY|syscall.O_CREAT|syscall.O_EXCL, func(file) error { return nil })
}

func makeLockDirectory(name string) error { return os.Mkdir(name, 0o755) }

func removeLockDirectory(name string) error {
	return file{name: name}.failure("rmdir", syscall.Rmdir(name))
}

// compareAndSwap counts as the example in docs/mount.md does.
func compareAndSwap(w *worker) error {
	counter := file{name: "counter"}
	revision := make([]byte, 32)
	n, err := syscall.Getxattr(counter.name, "user.quorumfs.revision", revision)
	if err != nil {
		return counter.failure("getxattr", err)
	}
	text, err := readFile(counter.name)
	if err != nil {
		return err
	}
	value, err := parseCounter(text)
	if err != nil {
		return err
	}
	w.linger()
	if !w.Careless {
		if err := syscall.Setxattr(counter.name, "user.quorumfs.expect_revision", revision[:n], 0); err != nil {
			return counter.failure("setxattr", err)
		}
	}
	w.note(record{Kind: tried, Key: counter.name, Value: value + 1})
	err = writeFile(counter.name, 0, counterText(value+1, w.id))
	if err == nil {
		w.note(record{Kind: acked, Key: counter.name, Value: value + 1})
	}
	return excuse(err, syscall.ESTALE)
}

// checkCounters expects that no number is acknowledged twice, that a step builds on all that were acknowledged before it began, and that
// each counter ends with a number that somebody wrote and that is not below an acknowledged one.
func checkCounters(e *evidence) (violations []string) {
	acks := map[string][]record{}
	for _, r := range e.of(acked) {
		for _, before := range acks[r.Key] {
			if before.Value == r.Value || (before.At < r.Began && before.Value > r.Value) {
				violations = append(violations, fmt.Sprintf("%s: %s counted to %d after %s had counted to %d", r.Key, r.ID, r.Value, before.ID, before.Value))
				break
			}
		}
		acks[r.Key] = append(acks[r.Key], r)
	}
	written := map[string]bool{}
	for _, r := range e.of(tried) {
		written[r.Key+counterText(r.Value, r.ID)] = true
	}
	for key, all := range acks {
		text, _ := os.ReadFile(filepath.Join(e.dir, key))
		last, _ := parseCounter(string(text))
		for _, r := range all {
			if r.Value > last || !written[key+string(text)] {
				violations = append(violations, fmt.Sprintf("%s ends as %q, but %s had counted to %d", key, text, r.ID, r.Value))
				break
			}
		}
	}
	return violations
}
