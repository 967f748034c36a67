package mountsoak

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

func logLine(id string) string { return id + " " + strings.Repeat(id[len(id)-1:], 40) + "\n" }

// appendLines appends a few lines to the log, which it creates if need be. Now and then it rotates the log, also while it has it open.
func appendLines(w *worker) error {
	rotate := func(chance int) error {
		if w.random.IntN(chance) != 0 {
			return nil
		}
		return excuse(rename("log", fmt.Sprintf("log.%s.%d", w.id, now())), syscall.ENOENT)
	}
	flags := syscall.O_WRONLY | syscall.O_CREAT | syscall.O_APPEND
	if w.Careless {
		flags &^= syscall.O_APPEND
	}
	err := with("log", flags, func(f file) error {
		for k := range 1 + w.random.IntN(3) {
			id := fmt.Sprint(w.id, ".", k)
			w.note(record{Kind: tried, ID: id})
			if err := f.write(logLine(id)); err != nil {
				return err
			}
			w.linger()
			if err := rotate(20); err != nil {
				return err
			}
			if err := f.sync(); err != nil {
				return err
			}
			w.note(record{Kind: acked, ID: id})
		}
		return nil
	})
	if err != nil {
		return err
	}
	return rotate(8)
}

// checkLogs expects every acknowledged line once and no line twice, and a writer's acknowledged lines in their order within each file.
func checkLogs(e *evidence) (violations []string) {
	ids, isAcked, found := map[string]string{}, map[string]bool{}, map[string]string{}
	for _, r := range e.of(tried) {
		ids[logLine(r.ID)] = r.ID
	}
	for _, r := range e.of(acked) {
		isAcked[r.ID] = true
	}
	names, _ := list(e.dir)
	for _, name := range names {
		text, _ := os.ReadFile(filepath.Join(e.dir, name))
		last := map[string]string{}
		for _, line := range strings.SplitAfter(string(text), "\n") {
			id := ids[line]
			node, _, _ := strings.Cut(id, "-")
			switch {
			case line == "":
			case id == "":
				violations = append(violations, fmt.Sprintf("%s has a line that nobody wrote: %q", name, line))
			case found[id] != "":
				violations = append(violations, fmt.Sprintf("the line %s is in %s and again in %s", id, found[id], name))
			case isAcked[id] && id < last[node]:
				violations = append(violations, fmt.Sprintf("%s has the line %s behind %s", name, id, last[node]))
			case isAcked[id]:
				last[node] = id
			}
			found[id] = name
		}
	}
	for _, r := range e.of(acked) {
		if found[r.ID] == "" {
			violations = append(violations, fmt.Sprintf("the line %s was synced and is lost", r.ID))
		}
	}
	return violations
}
