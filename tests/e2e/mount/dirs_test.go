package mount

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"quorumfs.test/e2e/cluster"
)

// upgraded waits until the members apply this version's rules: just after a first start they cannot know yet that all do.
func upgraded(t testing.TB, n *cluster.Node) {
	t.Helper()
	cluster.Until(t, "the cluster's version is this program's", func() (bool, string) {
		out, err := n.Ctl("status", "-o", "json")
		return err == nil && strings.Contains(out, `"cluster_version":"0.4"`), fmt.Sprint(out, err)
	})
}

// Times and links of a directory change with the names in it, on every node, whoever changes them; and with nothing else.
func TestDirectoriesChangeWithTheirNames(t *testing.T) {
	c := three(t)
	a := c.Nodes[0].Mount
	stat := func(n *cluster.Node, path string) string {
		return strings.TrimSpace(shell(t, n.Mount, "stat -c '%y %z %h' '"+path+"'"))
	}
	// On all nodes the same; returns it.
	agreed := func(path string) string {
		t.Helper()
		var first string
		cluster.Until(t, "the nodes agree on "+path, func() (bool, string) {
			first = stat(c.Nodes[0], path)
			for _, n := range c.Nodes[1:] {
				if other := stat(n, path); other != first {
					return false, first + ", " + n.Name + ": " + other
				}
			}
			return true, ""
		})
		return first
	}
	put := func(key string) {
		if _, err := c.Nodes[1].Put(key, "by the API"); err != nil {
			t.Fatal(err)
		}
	}
	shell(t, a, "mkdir d; echo 1 > d/f")
	put("/api/sub/key")
	changes := []struct {
		what, dir string
		do        func()
		changed   bool
		links     int
	}{
		{"a file is made", "d", func() { shell(t, a, "echo 1 > d/g") }, true, 2},
		{"a file is written", "d", func() { shell(t, a, "echo 2 > d/g; chmod 600 d/g") }, false, 2},
		{"a file is renamed", "d", func() { shell(t, a, "mv d/g d/h") }, true, 2},
		{"a file is replaced", "d", func() { shell(t, a, "mv d/f d/h") }, true, 2},
		{"a directory is made", "d", func() { shell(t, a, "mkdir d/sub") }, true, 3},
		{"something in that", "d", func() { shell(t, a, "echo 1 > d/sub/f") }, false, 3},
		{"a directory moves away", "d", func() { shell(t, a, "mv d/sub e") }, true, 2},
		{"a key is put", "d", func() { put("/d/key") }, true, 2},
		{"another value is", "d", func() { put("/d/key") }, false, 2},
		{"a key is put far below", "d", func() { put("/d/x/y/z") }, true, 3},
		{"one more", "d", func() { put("/d/x/y/zz") }, false, 3},
		{"keys are deleted", "d", func() { c.Nodes[2].Delete("/d/key") }, true, 3},
		{"a directory that keys made", "api", func() { put("/api/key") }, true, 3},
		{"below it", "api", func() { put("/api/sub/another") }, false, 3},
		{"the root", ".", func() { put("/new") }, true, 5},
	}
	for _, change := range changes {
		before := agreed(change.dir)
		change.do()
		cluster.Until(t, change.what, func() (bool, string) {
			after := agreed(change.dir)
			fields := strings.Fields(after)
			links, _ := strconv.Atoi(fields[len(fields)-1])
			ok := (strings.Join(strings.Fields(before)[:6], " ") != strings.Join(fields[:6], " ")) == change.changed
			return ok && links == change.links, fmt.Sprintf("%s: it was %s", after, before)
		})
	}
	shell(t, a, "touch -d 2001-02-03 d; rmdir e 2>/dev/null || rm -r e")
	if got := agreed("d"); !strings.HasPrefix(got, "2001-02-03") {
		t.Errorf("touch: %s", got)
	}
}

// What a program that is running on one node looks for again when its directory has changed, another node adds.
func TestAModuleIsAddedOnAnotherNode(t *testing.T) {
	need(t, "python3")
	c := three(t)
	a, b := c.Nodes[0].Mount, c.Nodes[1].Mount
	shell(t, a, "mkdir m; echo 'x = 1' > m/qone.py")
	same(t, a, b)
	out := shell(t, b, `python3 - `+filepath.Join(b, "m")+` `+filepath.Join(a, "m")+` <<'E'
import sys, time
sys.dont_write_bytecode = True
sys.path.insert(0, sys.argv[1]); import qone
try: import qtwo
except ImportError: pass
open(sys.argv[2] + "/qtwo.py", "w").write("x = 2\n")
for i in range(300):
    try: import qtwo; break
    except ImportError: time.sleep(0.1)
print(qtwo.x)
E`)
	if out != "2\n" {
		t.Error(out)
	}
}
