package mountfeatures

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"quorumfs.test/e2e/cluster"
)

// What a program sees of access lists, as far as Linux's manual (acl(5)) settles it.
const aclProgram = `
import os, struct, sys
ACCESS, DEFAULT, N = "system.posix_acl_access", "system.posix_acl_default", 0xffffffff
OWNER, USER, OWNING, GROUP, MASK, OTHERS = 1, 2, 4, 8, 16, 32
def packed(*entries): return struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *(tuple(e) + (N,))[:3]) for e in entries)
def show(*files):
    for f in files:
        lists = []
        for name in ACCESS, DEFAULT:
            try: v = os.getxattr(f, name); lists.append([struct.unpack_from("<HHi", v, i) for i in range(4, len(v), 8)])
            except OSError as e: lists.append(os.strerror(e.errno))
        print(f, oct(os.stat(f).st_mode), *lists, sorted(os.listxattr(f)))
def tries(what, *arguments, **named):
    try: r = what(*arguments, **named); print("ok" if r is None or isinstance(r, int) else r)
    except OSError as e: print(os.strerror(e.errno))
def give(f, *entries, name=ACCESS): tries(os.setxattr, f, name, packed(*entries))
def by(uid, gid, groups, what, *arguments):
    sys.stdout.flush()
    if os.fork() == 0:
        os.setgroups(groups); os.setgid(gid); os.setuid(uid)
        tries(what, *arguments); sys.stdout.flush()
        os._exit(0)
    os.wait()
def read(f): return open(f).read()
def write(f): open(f, "r+").write("W")
def make(f, mode=0o666): os.close(os.open(f, os.O_WRONLY | os.O_CREAT, mode))
`

// accessible starts three nodes with one more mount each, which all users may use, and waits for lists to be there.
func accessible(t testing.TB) (*cluster.Cluster, func(*cluster.Node) string) {
	t.Helper()
	needMounts(t)
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("needs python3")
	}
	shared := func(n *cluster.Node) string { return filepath.Join(n.Cluster.Dir, n.Name+".shared") }
	c := cluster.Start(t, cluster.Options{Nodes: 3, Mount: true, Flags: func(n *cluster.Node) []string {
		os.MkdirAll(shared(n), 0o755)
		return []string{"--no-sidecar", "--mount", shared(n) + ",allow_other"}
	}})
	for dir := c.Dir; dir != "/"; dir = filepath.Dir(dir) { // for others to come so far
		if st, err := os.Stat(dir); err == nil {
			os.Chmod(dir, st.Mode()|0o111)
		}
	}
	upgraded(t, c.Nodes[0])
	return c, shared
}

// Lists are set, shown, refused and enforced as on the disk beside, and on every node.
func TestAccessListsAreThoseOfALocalDisk(t *testing.T) {
	c, shared := accessible(t)
	local := cluster.TempDir(t)
	os.Chmod(local, 0o755)
	for _, p := range []struct{ name, script string }{
		{"users and groups", `
make("f"); os.chmod("f", 0o640); open("f", "w").write("text")
give("f", (OWNER, 6), (USER, 6, 77), (USER, 0, 78), (OWNING, 0), (GROUP, 4, 88), (MASK, 6), (OTHERS, 4)); show("f")
for who in (77, 1, []), (78, 1, []), (79, 0, []), (79, 88, []), (79, 1, [88]), (79, 1, [0, 88]), (79, 1, []): by(*who, read, "f"); by(*who, write, "f")`},
		{"a mode that changes", `
make("f"); give("f", (OWNER, 6), (USER, 6, 77), (OWNING, 4), (MASK, 6), (OTHERS, 0)); show("f")
for mode in 0o600, 0o4640, 0o777: os.chmod("f", mode); show("f"); by(77, 1, [], read, "f"); by(77, 1, [], write, "f")
os.removexattr("f", ACCESS); show("f"); by(77, 1, [], write, "f"); tries(os.removexattr, "f", ACCESS); tries(os.removexattr, "f", DEFAULT)`},
		{"lists that are a mode", `
make("f"); os.chmod("f", 0o3711); give("f", (OWNER, 7), (OWNING, 5), (OTHERS, 4)); show("f")
give("f", (OWNER, 6), (OWNING, 4), (MASK, 6), (OTHERS, 4)); show("f"); give("f", (OWNER, 6), (OWNING, 4), (OTHERS, 0)); show("f")`},
		{"lists that are wrong", `
make("f"); os.mkdir("d"); os.symlink("f", "l")
for wrong in [(OWNER, 7)], [(OWNER, 7), (OWNING, 5), (OTHERS, 8)], [(OWNING, 5), (OWNER, 7), (OTHERS, 0)], \
    [(OWNER, 7), (USER, 5, 77), (OWNING, 5), (OTHERS, 0)], [(OWNER, 7), (USER, 5, N), (OWNING, 5), (MASK, 5), (OTHERS, 0)], \
    [(OWNER, 7), (OWNING, 5), (OTHERS, 0), (OTHERS, 0)], [(OWNER, 7), (OWNING, 5), (MASK, 5), (MASK, 5), (OTHERS, 0)], [(OWNER, 7), (3, 5), (OTHERS, 0)]:
    give("f", *wrong); give("d", *wrong)
for wrong in b"x", packed((OWNER, 7))[:-1], b"\1" + packed((OWNER, 7), (OWNING, 5), (OTHERS, 0))[1:]: tries(os.setxattr, "f", ACCESS, wrong)
tries(os.setxattr, "l", ACCESS, packed((OWNER, 7), (OWNING, 5), (OTHERS, 0)), follow_symlinks=False)
give("f", (OWNER, 7), (OWNING, 5), (OTHERS, 0), name=DEFAULT); by(77, 1, [], os.setxattr, "f", ACCESS, packed((OWNER, 7), (OWNING, 5), (OTHERS, 0)))
show("f", "d")`},
		{"a file that is being written", `
f = open("f", "w"); f.write("one"); f.flush(); os.fchmod(f.fileno(), 0o600); entries = (OWNER, 6), (USER, 4, 77), (OWNING, 0), (MASK, 4), (OTHERS, 0)
os.setxattr(f.fileno(), ACCESS, packed(*entries)); show("f"); f.write("two"); f.close(); show("f"); by(77, 1, [], read, "f")
f = open("f", "w"); f.write("3"); f.flush(); os.fchmod(f.fileno(), 0o640); f.close(); show("f"); by(77, 1, [], read, "f"); by(78, 0, [], read, "f")`},
		{"the bit of a group that the owner is not in", `
entries = packed((OWNER, 7), (USER, 4, 77), (OWNING, 5), (MASK, 5), (OTHERS, 5))
for groups in [], [500]: make("f"); os.chown("f", 79, 500); os.chmod("f", 0o2755); by(79, 1, groups, os.setxattr, "f", ACCESS, entries); show("f")
os.chmod("f", 0o2755); os.setxattr("f", ACCESS, entries); show("f")`},
		{"directories", `
os.mkdir("d"); os.chmod("d", 0o1750); give("d", (OWNER, 7), (USER, 7, 77), (USER, 5, 78), (OWNING, 5), (MASK, 7), (OTHERS, 0)); show("d")
for who in 77, 78, 79: by(who, 1, [], make, "d/%d" % who); by(who, 1, [], os.listdir, "d")`},
		{"attributes of the system", `
import subprocess
capability = bytes.fromhex("0100000200040000000000000000000000000000")
make("f"); os.chmod("f", 0o666); os.setxattr("f", "trusted.a", b"1"); os.setxattr("f", "security.a", b"2"); os.setxattr("f", "security.capability", capability); show("f")
for name in "trusted.a", "security.a", "security.capability", "trusted.none": tries(os.getxattr, "f", name); by(77, 1, [], os.getxattr, "f", name)
by(77, 1, [], os.listxattr, "f"); by(77, 1, [], os.setxattr, "f", "trusted.a", b"3"); by(77, 1, [], os.setxattr, "f", "security.a", b"3")
os.symlink("f", "l"); os.setxattr("l", "trusted.l", b"4", follow_symlinks=False); print(os.listxattr("l", follow_symlinks=False))
subprocess.check_call("cp -a f copy; tar --xattrs --xattrs-include=* -cf t f; mkdir x; tar --xattrs --xattrs-include=* -xf t -C x", shell=True); show("copy", "x/f")
by(77, 1, [], write, "f"); show("f") # the capability has gone with the write`},
		{"what is made in a directory with a default list", `
os.mkdir("d"); os.chmod("d", 0o777); give("d", (OWNER, 7), (USER, 7, 77), (OWNING, 0), (MASK, 7), (OTHERS, 0), name=DEFAULT); show("d")
os.umask(0o77); make("d/f"); make("d/strict", 0o640); os.mkdir("d/sub"); os.mkdir("d/sub/narrow", 0o710); make("d/sub/f"); os.mkfifo("d/pipe"); os.symlink("f", "d/link")
os.close(os.open("d/exclusive", os.O_CREAT | os.O_EXCL, 0o666)); os.mknod("d/node", 0o100604); os.link("d/f", "linked")
show("d/f", "d/strict", "d/sub", "d/sub/narrow", "d/sub/f", "d/pipe", "d/exclusive", "d/node", "linked")
f = open("d/open", "w"); show("d/open"); f.write("text"); f.flush(); by(77, 1, [], read, "d/open"); by(78, 0, [], read, "d/open"); f.close(); show("d/open")
f = open("d/moved", "w"); os.rename("d/moved", "moved"); f.write("x"); f.close(); show("moved")
os.removexattr("d", DEFAULT); make("d/without"); show("d", "d/without")
give("d", (OWNER, 6), (OWNING, 4), (OTHERS, 4), name=DEFAULT); make("d/simple"); os.mkdir("d/simple.d"); show("d/simple", "d/simple.d")`},
		{"a list that is a mode for a file that is being written", `
os.mkdir("d"); give("d", (OWNER, 7), (USER, 7, 77), (OWNING, 0), (MASK, 7), (OTHERS, 0), name=DEFAULT)
for name in "f", "d/f":
    f = open(name, "w"); f.write("one"); f.flush(); os.setxattr(f.fileno(), ACCESS, packed((OWNER, 6), (OWNING, 4), (OTHERS, 4))); show(name); f.close(); show(name)
    f = open(name, "r+"); f.write("two"); f.flush(); os.setxattr(f.fileno(), ACCESS, packed((OWNER, 6), (OWNING, 0), (OTHERS, 0))); show(name); f.close(); show(name)`},
		{"a umask", `
os.umask(0o27); make("f"); os.mkdir("d"); os.mkfifo("p"); os.close(os.open("e", os.O_CREAT | os.O_EXCL, 0o666)); os.mknod("n", 0o100666); show("f", "d", "p", "e", "n")`},
	} {
		t.Run(p.name, func(t *testing.T) {
			sub := fmt.Sprintf("%q", p.name)
			program := filepath.Join(c.Dir, "program.py")
			os.WriteFile(program, []byte(aclProgram+p.script+"\n"), 0o644)
			want := shell(t, local, "mkdir "+sub+"; cd "+sub+"; python3 "+program+" 2>&1")
			if got := shell(t, shared(c.Nodes[0]), "mkdir "+sub+"; cd "+sub+"; python3 "+program+" 2>&1"); got != want {
				t.Errorf("on the mount\n%s\non the disk\n%s", got, want)
			}
		})
	}
}

// A list that changes on one node binds on the others, also where the kernel has kept the old one; it goes with the file.
func TestAccessListsBindOnEveryNode(t *testing.T) {
	c, shared := accessible(t)
	here, there := shared(c.Nodes[0]), shared(c.Nodes[1])
	program := filepath.Join(c.Dir, "program.py")
	run := func(dir, script string) string {
		t.Helper()
		os.WriteFile(program, []byte(aclProgram+script+"\n"), 0o644)
		return shell(t, dir, "python3 "+program+" 2>&1")
	}
	reads := func(want string) {
		t.Helper()
		os.WriteFile(program, []byte(aclProgram+"by(77, 1, [], read, sys.argv[1])\n"), 0o644)
		expect(t, there, "python3 "+program+" $(ls)", want)
	}
	run(here, `make("f"); os.chmod("f", 0o600); open("f", "w").write("text")`)
	reads("Permission denied\n")
	for range 3 {
		run(here, `give("f", (OWNER, 6), (USER, 4, 77), (OWNING, 0), (MASK, 4), (OTHERS, 0))`)
		reads("text\n")
		run(here, `give("f", (OWNER, 6), (USER, 0, 77), (OWNING, 4), (MASK, 4), (OTHERS, 4))`)
		reads("Permission denied\n")
	}
	run(here, `give("f", (OWNER, 6), (USER, 4, 77), (OWNING, 0), (MASK, 4), (OTHERS, 0)); os.rename("f", "g")`)
	reads("text\n")
	if _, err := c.Nodes[2].Put("/g", "by clientv3"); err != nil {
		t.Fatal(err)
	}
	reads("by clientv3\n")
	list := `show("g")`
	if a, b := run(here, list), run(there, list); a != b {
		t.Errorf("%s\n%s", a, b)
	}
}

// Old revisions have modes and no lists. The mode of a file with a list says what the mask lets through, which is not what its group may do.
func TestOldRevisionsTellAGroupNothingThatItsListKept(t *testing.T) {
	c, shared := accessible(t)
	program := filepath.Join(c.Dir, "program.py")
	os.WriteFile(program, []byte(aclProgram+`
def old(): return ".quorumfs/rev/%s/" % open(".quorumfs/revision").read().strip()
def tried():
    for d in old(), ".quorumfs/history/":
        for f in "f", "public": f = d + f if "rev" in d else d + f + "/" + sorted(os.listdir(d + f))[-1]; by(79, 500, [], read, f)
for f, mode in ("f", 0o640), ("public", 0o644): open(f, "w").write("text"); os.chown(f, 0, 500); os.chmod(f, mode)
tried()
os.setxattr("f", ACCESS, packed((OWNER, 6), (USER, 6, 77), (OWNING, 0), (MASK, 6), (OTHERS, 0))); tried()
before = old(); os.removexattr("f", ACCESS); os.unlink("f"); by(79, 500, [], read, before + "f")
`), 0o644)
	want := "text\ntext\ntext\ntext\n" + "Permission denied\ntext\nPermission denied\ntext\n" + "Permission denied\n"
	if got := shell(t, shared(c.Nodes[0]), "python3 "+program); got != want {
		t.Errorf("%s\nwanted\n%s", got, want)
	}
}

// Nor does it say what an entry denies to one user. It may deny more when the mode changes later.
func TestOldRevisionsTellNobodyWhatAListDeniedHim(t *testing.T) {
	for name, change := range map[string]string{
		"by the list":           `give("f", (OWNER, 6), (USER, 0, 79), (OWNING, 4), (MASK, 4), (OTHERS, 4))`,
		"when the mode changes": `give("f", (OWNER, 6), (USER, 2, 79), (OWNING, 4), (MASK, 6), (OTHERS, 0)); os.chmod("f", 0o664)`,
		"by what is inherited":  `os.unlink("f"); give(".", (OWNER, 7), (USER, 0, 79), (OWNING, 5), (MASK, 5), (OTHERS, 5), name=DEFAULT); open("f", "w").write("text")`,
	} {
		t.Run(name, func(t *testing.T) {
			c, shared := accessible(t)
			program := filepath.Join(c.Dir, "program.py")
			os.WriteFile(program, []byte(aclProgram+`
def old(): return ".quorumfs/rev/%s/" % open(".quorumfs/revision").read().strip()
os.umask(0o022); open("f", "w").write("text"); by(79, 500, [], read, old() + "f")
`+change+`
by(79, 500, [], read, "f"); by(79, 500, [], read, old() + "f"); by(0, 0, [], read, old() + "f")
`), 0o644)
			want := "text\nok\nPermission denied\nPermission denied\ntext\n"
			if got := shell(t, shared(c.Nodes[0]), "python3 "+program); got != want {
				t.Errorf("%s\nwanted\n%s", got, want)
			}
		})
	}
}

// A name that is not there is opened to be made, while somebody else makes it on another node. The file's list says who may have it, whatever its
// mode is.
func TestAFileMadeElsewhereIsOpenedOnlyByWhomItsListLetsIn(t *testing.T) {
	c, shared := accessible(t)
	program := filepath.Join(c.Dir, "program.py")
	os.WriteFile(program, []byte(aclProgram+`
here, there, user = sys.argv[1], sys.argv[2], int(sys.argv[3])
os.umask(0); d = "/d%d" % user; os.mkdir(there + d, 0o777)
give(there + d, (OWNER, 6), (USER, 0, 77), (USER, 6, 78), (OWNING, 0), (MASK, 6), (OTHERS, 6), name=DEFAULT)
while not os.path.exists(here + d): pass
os.setegid(1); os.setgroups([]); os.seteuid(user)
fd = os.open(here + d + "/f", os.O_RDWR | os.O_CREAT, 0o666)
os.seteuid(0)
os.close(os.open(there + d + "/f", os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o666)); open(there + d + "/f", "w").write("the text")
os.listdir(here + d) # comes after what was made
tries(os.pread, fd, 99, 0)
def end(): os.pwrite(fd, b"THE", 0); os.close(fd)
tries(end); print(read(there + d + "/f"), end="")
`), 0o644)
	for user, want := range map[string]string{"77": "ok\nb''\nStale file handle\nthe text", "78": "ok\nb'the text'\nok\nTHE text"} {
		if got := shell(t, c.Dir, "python3 "+program+" "+shared(c.Nodes[1])+" "+shared(c.Nodes[0])+" "+user); got != want {
			t.Errorf("user %s: %s\nwanted %s", user, got, want)
		}
	}
}

// cp -p sets the mode of a copy by a list. That is no change of its own.
func TestACopyWithItsModeIsOneRevision(t *testing.T) {
	c, _ := accessible(t)
	program := filepath.Join(c.Dir, "program.py")
	os.WriteFile(program, []byte(aclProgram+`
f = open("f", "w"); f.write("text"); f.flush(); os.setxattr(f.fileno(), ACCESS, packed((OWNER, 6), (OWNING, 4), (OTHERS, 0))); f.close()
print(os.getxattr("f", "user.quorumfs.version"), oct(os.stat("f").st_mode))
`), 0o644)
	if got := shell(t, c.Nodes[0].Mount, "python3 "+program); got != "b'1' 0o100640\n" {
		t.Error(got)
	}
}

// A file that was replaced and is still mounted by itself has its mode and no list.
func TestAHeldFileTellsAGroupNothingThatItsListKept(t *testing.T) {
	c, shared := accessible(t)
	program := filepath.Join(c.Dir, "program.py")
	os.WriteFile(program, []byte(aclProgram+`
import subprocess
bound = sys.argv[1]; open(bound, "w").close()
open("f", "w").write("text"); os.chown("f", 0, 500); os.chmod("f", 0o600)
os.setxattr("f", ACCESS, packed((OWNER, 6), (USER, 6, 77), (OWNING, 0), (MASK, 6), (OTHERS, 0)))
subprocess.check_call(["mount", "--bind", "f", bound])
by(79, 500, [], read, bound); by(77, 1, [], read, bound)
open("new", "w").write("new"); os.rename("new", "f")
by(79, 500, [], read, bound); print(read(bound))
subprocess.check_call(["umount", bound])
`), 0o644)
	want := "Permission denied\ntext\nPermission denied\ntext\n"
	if got := shell(t, shared(c.Nodes[0]), "python3 "+program+" "+c.Dir+"/bound"); got != want {
		t.Errorf("%s\nwanted\n%s", got, want)
	}
}

// What a program is told about attributes does not depend on how often it asks, or on the size of its buffer.
func TestEveryQuestionAboutAttributesIsAnswered(t *testing.T) {
	n := nodes(t, 1).Nodes[0]
	upgraded(t, n)
	shell(t, n.Mount, `touch f; for k in {0..7}; do setfattr -n user.build.label.$k -v v f; done`)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	const namesBytes = 152 // of these names, and of the buffer that ls uses
	for i := range 100 {
		if size, err := syscall.Listxattr(in(n, "f"), make([]byte, namesBytes)); size != namesBytes || err != nil {
			t.Fatalf("listing %d: %d bytes, %v", i, size, err)
		}
		if _, err := syscall.Getxattr(in(n, "f"), "system.posix_acl_access", nil); err != syscall.ENODATA {
			t.Fatalf("question %d for the ACL: %v", i, err)
		}
	}
}

// asOnDisk runs a Python program on a local disk and on a mount, and expects the same output.
func asOnDisk(t *testing.T, n *cluster.Node, mount, program string) {
	t.Helper()
	path, disk := filepath.Join(n.Cluster.Dir, "program.py"), filepath.Join(n.Cluster.Dir, "disk")
	if err := errors.Join(os.WriteFile(path, []byte(aclProgram+program), 0o644), os.Mkdir(disk, 0o755)); err != nil {
		t.Fatal(err)
	}
	if out, err := try(disk, "setfacl -m u:1:r . && setfacl -b ."); err != nil {
		t.Skip("needs setfacl, and ACLs on the local disk: ", out)
	}
	if want, got := shell(t, disk, "python3 "+path), shell(t, mount, "python3 "+path); got != want {
		t.Errorf("on the mount\n%s\non the disk\n%s", got, want)
	}
}

func TestAllGroupsOfACallerCount(t *testing.T) {
	c, shared := accessible(t)
	asOnDisk(t, c.Nodes[0], shared(c.Nodes[0]), `
for count in 100, 5000:
    for group in 4999 + count, 5000 + count:
        d = f"{count}.{group}"
        os.mkdir(d); os.chown(d, 4000, group); os.chmod(d, 0o2770)
        by(4000, 4000, range(5000, 5000 + count), give, d, (OWNER, 7), (USER, 5, 4001), (OWNING, 7), (MASK, 7), (OTHERS, 0))
        show(d)
`)
}

// The directory's default ACL changes, or the file leaves the directory, between open() and the first commit.
func TestADefaultListIsInheritedWhenAFileIsCreated(t *testing.T) {
	c, shared := accessible(t)
	asOnDisk(t, c.Nodes[0], shared(c.Nodes[0]), `
def default(d, user):
    if user: give(d, (OWNER, 7), (USER, 6, user), (OWNING, 4), (MASK, 6), (OTHERS, 0), name=DEFAULT)
    else: tries(os.removexattr, d, DEFAULT)
os.mkdir("other"); default("other", 3)
for before, after in (None, 1), (1, None), (1, 2):
    for end in "close", "rename", "move", "attribute":
        d = f"{before}.{after}.{end}"; name = d + "/f"
        os.mkdir(d); default(d, before)
        fd = os.open(name, os.O_WRONLY | os.O_CREAT, 0o660); os.write(fd, b"x")
        default(d, after); show(name)
        if end == "attribute": os.setxattr(fd, "user.a", b"")
        elif end != "close":
            name, old = d + "/g" if end == "rename" else "other/" + d, name
            os.rename(old, name)
        os.close(fd); show(name)
        by(1, 1, [], read, name)
`)
}
