package mountsoak

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// git runs a command on the bare repository in dir. It syncs what it writes, as a server would.
func git(dir, input string, args ...string) (string, error) {
	cmd := exec.Command("git", append([]string{"--git-dir=" + dir, "-c", "core.fsync=all", "-c", "user.name=soak", "-c", "user.email=soak@localhost"}, args...)...)
	cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_CONFIG_NOSYSTEM=1", "LC_ALL=C")
	cmd.Stdin = strings.NewReader(input)
	var complaints strings.Builder
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("git %s: %v: %s%s", args[0], err, out, strings.TrimSpace(complaints.String()))
	}
	return strings.TrimSpace(string(out)), err
}

func setupGit(dir string) error {
	_, err := git(dir, "", "init", "--bare", "--template=")
	return err
}

// commit adds a commit to the branch of this period, unless somebody else is quicker. Sometimes it packs the loose objects.
func commit(w *worker) (err error) {
	run := func(input string, args ...string) (out string) {
		if err == nil {
			out, err = git(".", input, args...)
		}
		return out
	}
	branch := "refs/heads/" + period()
	old := run("", "for-each-ref", "--format=%(objectname)", branch)
	blob := run(jobText(w.id), "hash-object", "-w", "--stdin")
	create := []string{"commit-tree", "-m", w.id, run("100644 blob "+blob+"\tfile\n", "mktree")}
	if old != "" {
		create = append(create, "-p", old)
	}
	made := run("", create...)
	if w.Careless {
		run("", "update-ref", branch, made)
	} else {
		run("", "update-ref", branch, made, old)
	}
	if err == nil {
		w.note(record{Kind: acked, Key: branch, Text: made})
	}
	if w.random.IntN(20) == 0 {
		run("", "repack", "-d", "-q", "-n")
	}
	if err != nil { // git's messages do not tell a fault from a defect, so the checker has to
		return fmt.Errorf("%v (%w)", err, errExcused)
	}
	return nil
}

// checkGit expects an intact repository, in which every acknowledged commit is on its branch.
func checkGit(e *evidence) (violations []string) {
	if _, err := git(e.dir, "", "fsck", "--full", "--strict", "--no-dangling"); err != nil {
		violations = append(violations, err.Error())
	}
	commits := map[string]string{}
	for _, r := range e.of(acked) {
		if commits[r.Key] == "" {
			commits[r.Key], _ = git(e.dir, "", "rev-list", r.Key)
		}
		if !strings.Contains(commits[r.Key], r.Text) {
			violations = append(violations, fmt.Sprintf("the commit %s of %s is not on %s", r.Text, r.ID, r.Key))
		}
	}
	return violations
}
