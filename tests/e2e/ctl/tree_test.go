package ctl

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"quorumfs.test/e2e/cluster"
)

// write makes files below dir, with their directories; a content that begins with "-> " makes a link.
func write(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		var err error
		if target, ok := strings.CutPrefix(content, "-> "); ok {
			err = os.Symlink(target, path)
		} else {
			err = os.WriteFile(path, []byte(content), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// read is what write was given.
func read(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		name, _ := filepath.Rel(dir, path)
		if e.Type()&os.ModeSymlink != 0 {
			target, err := os.Readlink(path)
			files[name] = "-> " + target
			return err
		}
		content, err := os.ReadFile(path)
		files[name] = string(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func same(t *testing.T, what string, got, want map[string]string) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) { // Go prints maps in the order of their keys
		t.Errorf("%s: %.2000q, not %.2000q", what, got, want)
	}
}

func TestATreeComesBackAsLocalFiles(t *testing.T) {
	c := cluster.Start(t, cluster.Options{Mount: true})
	n, dir := node{t, c.Nodes[0]}, cluster.TempDir(t)
	app := filepath.Join(c.Nodes[0].Mount, "app")
	write(t, app, map[string]string{"web.conf": "listen 80\n", "d/run": "#!/bin/sh\n", "d/link": "-> ../web.conf", "empty": ""})
	if err := os.Chmod(filepath.Join(app, "d/run"), 0o750); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(app, "bare"), 0o700); err != nil {
		t.Fatal(err)
	}
	n.wants("OK\n", "binary\x00\xff", "put", "/app/d/by-api")
	before := ctlOf(t, n.n, "get", "-o", "json", "/app/d/by-api")
	revision := regexp.MustCompile(`"mod_revision":(\d+)`).FindStringSubmatch(before)[1]
	n.wants("OK\n", "", "put", "/app/web.conf", "listen 81")
	n.wants("1\n", "", "del", "/app/empty")

	now, then := filepath.Join(dir, "now"), filepath.Join(dir, "then")
	ctlOf(t, n.n, "export", "/app", now)
	same(t, "now", read(t, now), map[string]string{"web.conf": "listen 81", "d/run": "#!/bin/sh\n", "d/link": "-> ../web.conf",
		"d/by-api": "binary\x00\xff"})
	n.wants("5 files of revision "+revision+"\n", "", "export", "/app/", then, "--rev", revision)
	same(t, "then", read(t, then), map[string]string{"web.conf": "listen 80\n", "d/run": "#!/bin/sh\n", "d/link": "-> ../web.conf",
		"d/by-api": "binary\x00\xff", "empty": ""})
	for name, mode := range map[string]os.FileMode{"d/run": 0o750, "bare": 0o700 | os.ModeDir, "web.conf": 0o644} {
		if st, err := os.Stat(filepath.Join(now, name)); err != nil || st.Mode() != mode {
			t.Errorf("%s: %v %v, not %v", name, st.Mode(), err, mode)
		}
	}
	n.fails("not empty", "", "export", "/app", now)
	n.fails("/none does not exist", "", "export", "/none", filepath.Join(dir, "none"))
	n.fails("is a file", "", "export", "/app/web.conf", filepath.Join(dir, "none"))
	n.fails("begin with a slash", "", "export", "app", filepath.Join(dir, "none"))
	if _, err := os.Stat(filepath.Join(dir, "none")); err == nil {
		t.Error("a refused export left something")
	}
}

// Whoever may put keys does not choose where an export writes.
func TestAKeyCannotLeaveTheExportedDirectory(t *testing.T) {
	n, dir := start(t), cluster.TempDir(t)
	for _, key := range []string{"/a/f", "/a/../out", "/a/d/../../out", "/a//x", "/a/./x"} {
		n.wants("OK\n", "", "put", key, "v")
	}
	out, errs, status := call{}.run(t, "--socket", n.n.Socket(), "export", "/a", filepath.Join(dir, "a"))
	if status != 0 || !strings.Contains(errs, "skipped 4 entries below /a") {
		t.Errorf("status %d, %q %q", status, out, errs)
	}
	same(t, "all", read(t, dir), map[string]string{"a/f": "v"})
	n.fails("not a valid path", "", "diff", "/a/../b")
}

func TestDiffAndLogSayWhatChanged(t *testing.T) {
	n := start(t)
	n.wants("OK\n", "one\ntwo\n", "put", "/app/text")                               // 2
	n.wants("OK\n", "\x00\x01", "put", "/app/binary")                               // 3
	n.wants("OK\n", "other", "put", "/apple")                                       // 4: another directory
	n.wants("OK\n", "one\n2\n", "put", "/app/text")                                 // 5
	n.wants("SUCCESS\n\nOK\n\n1\n", "\nput /app/new 'n'\ndel /app/binary\n", "txn") // 6

	diff := ctlOf(t, n.n, "diff", "/app", "3", "5")
	if !regexp.MustCompile(`(?s)--- a/app/text\t.*\+\+\+ b/app/text\t.*\n one\n-two\n\+2\n$`).MatchString(diff) ||
		strings.Contains(diff, "binary") {
		t.Errorf("diff 3 5: %s", diff)
	}
	for _, args := range [][]string{{"diff", "/app"}, {"diff", "/app", "5"}, {"diff", "/", "5", "6"}} {
		diff = ctlOf(t, n.n, args...)
		if !strings.Contains(diff, "+n\n") || !strings.Contains(diff, "Binary files a/app/binary and b/app/binary differ\n") ||
			strings.Contains(diff, "+2") {
			t.Errorf("%q: %s", args, diff)
		}
	}
	n.wants("", "", "diff", "/apple", "5")
	if diff = ctlOf(t, n.n, "diff", "/app/text"); !strings.Contains(diff, "--- a/app/text\t") || !strings.Contains(diff, "-two\n+2\n") {
		t.Errorf("diff of a file: %s", diff)
	}

	line := `(?m)^ +%d 20\d\d-\d\d-\d\dT\d\d:\d\d:\d\dZ by n1(?: \(quorumctl, ` + ownUser() + `\))?  %s$` // before the cluster is of version 0.3 the member alone
	log := ctlOf(t, n.n, "log", "/app")
	want := regexp.MustCompile(fmt.Sprintf(line+`\n`+line+`\n`+line+`\n`+line, 6, `1 written  1 removed  "new", ...`, 5, `1 written  "text"`,
		3, `1 written  "binary"`, 2, `1 written  "text"`))
	if !want.MatchString(log) || strings.Count(log, "\n") != 4 {
		t.Errorf("log: %s", log)
	}
	if log = ctlOf(t, n.n, "log", "/app/text", "--limit", "1"); !regexp.MustCompile(fmt.Sprintf(line, 5, "1 written")).MatchString(log) {
		t.Errorf("log of a file: %s", log)
	}
	n.wants("compacted revision 5\n", "", "compact", "5")
	n.fails("compacted", "", "diff", "/app", "2", "3")
	n.fails("future revision", "", "diff", "/app", "99")
	n.fails("is not a revision", "", "diff", "/app", "x")
	n.fails("diff has no JSON output", "", "diff", "/app", "-o", "json")
}
