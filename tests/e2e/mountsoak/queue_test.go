package mountsoak

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

const took = "took" // the worker has claimed and read the job that Key names

func jobText(id string) string { return strings.Repeat(id+"\n", 100) }

func directories(names ...string) func(string) error {
	return func(dir string) error {
		for _, name := range names {
			if err := os.Mkdir(filepath.Join(dir, name), 0o755); err != nil {
				return err
			}
		}
		return nil
	}
}

// useQueue adds a job to a queue like a maildir, and then competes for the oldest ones.
func useQueue(w *worker) error {
	if err := writeFile("tmp/"+w.id, syscall.O_CREAT|syscall.O_TRUNC, jobText(w.id)); err != nil {
		return err
	}
	if err := rename("tmp/"+w.id, "new/"+w.id); err != nil {
		return err
	}
	w.note(record{Kind: acked})
	jobs, err := list("new")
	for _, job := range jobs[:min(len(jobs), 3)] {
		if err == nil {
			err = takeJob(w, job)
		}
	}
	return err
}

func takeJob(w *worker, job string) error {
	mine := "cur/" + job + "." + w.id
	if w.Careless {
		mine = "new/" + job
	} else if err := rename("new/"+job, mine); os.IsNotExist(err) {
		return nil
	} else if err != nil {
		return err
	}
	text, err := readFile(mine)
	if err != nil {
		return err
	}
	if text != jobText(job) {
		return fmt.Errorf("the job %s contains %.40q (%d bytes)", job, text, len(text))
	}
	w.note(record{Kind: took, Key: job})
	w.linger()
	return unlink(mine)
}

// checkQueue expects that each job has one owner at most, and that an acknowledged job was done or is still there, whole.
func checkQueue(e *evidence) (violations []string) {
	owners := map[string]string{}
	own := func(job, owner string) {
		if before := owners[job]; before != "" && before != owner {
			violations = append(violations, fmt.Sprintf("the job %s belongs to %s and to %s", job, before, owner))
		}
		owners[job] = owner
	}
	for _, r := range e.of(took) {
		own(r.Key, r.ID)
	}
	for _, dir := range []string{"new", "cur"} {
		names, _ := list(filepath.Join(e.dir, dir))
		for _, name := range names {
			job, owner, claimed := strings.Cut(name, ".")
			if !claimed {
				owner = "the queue"
			}
			own(job, owner)
			if text, _ := os.ReadFile(filepath.Join(e.dir, dir, name)); string(text) != jobText(job) {
				violations = append(violations, fmt.Sprintf("%s/%s contains %.40q (%d bytes)", dir, name, text, len(text)))
			}
		}
	}
	for _, r := range e.of(acked) {
		if owners[r.ID] == "" {
			violations = append(violations, fmt.Sprintf("the job %s is lost", r.ID))
		}
	}
	return violations
}
