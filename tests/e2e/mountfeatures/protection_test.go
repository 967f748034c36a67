package mountfeatures

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumfs.test/e2e/cluster"
)

// protectionProgram adds to aclProgram: ctl() runs quorumctl, and state() describes all that protects the files of a tree.
const protectionProgram = `
import shutil, subprocess, tempfile
os.umask(0o022)
def ctl(*words):
    r = subprocess.run([CTL, "--socket", SOCKET, *map(str, words)], capture_output=True, text=True)
    now()
    return "".join(l for l in (r.stdout + r.stderr).splitlines(True) if not l.startswith("revision "))
def now(): return int(read(".quorumfs/revision"))
def put(f, mode=0o644, text="text", owner=None):
    with open(f, "w") as out: out.write(text)
    if owner: os.chown(f, *owner)
    os.chmod(f, mode)
def deny(f, uid, name=ACCESS): os.setxattr(f, name, packed((OWNER, 7), (USER, 0, uid), (OWNING, 5), (MASK, 5), (OTHERS, 5)))
def protection(f):
    s = os.lstat(f)
    return oct(s.st_mode), s.st_uid, s.st_gid, {n: os.getxattr(f, n, follow_symlinks=False) for n in os.listxattr(f, follow_symlinks=False)}
def state(top):
    paths = [top] + [os.path.join(d, n) for d, dirs, files in os.walk(top) for n in dirs + files]
    return {os.path.relpath(p, top): protection(p) for p in paths}
def equal(got, want): assert got == want, "\n%r\nwanted\n%r" % (got, want)
def reads(uid, f, groups=[]):
    return subprocess.run(["cat", f], user=uid, group=uid, extra_groups=groups, capture_output=True).returncode == 0
`

// runProtection runs a Python program, which asserts what it expects, in a mount that all users may use.
func runProtection(t *testing.T, n *cluster.Node, dir, program string) {
	t.Helper()
	path := filepath.Join(n.Cluster.Dir, "program.py")
	names := fmt.Sprintf("CTL, SOCKET, LOCAL = %q, %q, %q\n", cluster.Program("quorumctl"), n.Socket(), n.Cluster.Dir)
	if err := os.WriteFile(path, []byte(aclProgram+names+protectionProgram+program), 0o644); err != nil {
		t.Fatal(err)
	}
	shell(t, dir, "python3 "+path)
}

func TestHistoryGivesNobodyMoreThanTheyHad(t *testing.T) {
	c, shared := accessible(t)
	runProtection(t, c.Nodes[0], shared(c.Nodes[1]), `
def run(uid, script, groups=[]):
    r = subprocess.run(["sh", "-c", script], user=uid, group=uid, extra_groups=groups, capture_output=True, text=True, cwd="s")
    now()
    return r.stdout
def old(uid, d, groups=[]):
    return run(uid, "cd ../.quorumfs/history/s/%s && ls && cat */*" % d, groups).split()
os.mkdir("s"); os.chmod("s", 0o1777)
os.mkdir(LOCAL + "/many") # the log is longer than the mount reads in one turn
for i in range(1100): put(LOCAL + "/many/%d" % i)
ctl("apply", LOCAL + "/many", "/many")
secret = "mkdir -m 700 {0}; echo SECRET >{0}/key; "
for d, leave, again in (
    ("renamed", "mv renamed away", "mkdir renamed"),
    ("removed", "rm -r removed", "mkdir removed"),
    ("opened", "rm opened/key; chmod 755 opened", "true"),
    ("replaced", "rm replaced/key; mkdir new; mv -T new replaced", "true"),
):
    run(71, secret.format(d) + leave); run(72, again)
    equal(old(72, d), [])
    equal(old(71, d), ["key", "SECRET"])
    equal(old(0, d), ["key", "SECRET"])
    for n in os.listdir(".quorumfs/history/s/%s/key" % d):
        equal(run(72, "stat ../.quorumfs/history/s/%s/key/%s" % (d, n)), "")

run(72, "echo MINE >removed/key")
equal(old(72, "removed"), ["key", "MINE"])
ctl("put", "/s/implicit/x", ""); run(0, "chmod 700 implicit; echo SECRET >implicit/key; rm -r implicit")
ctl("put", "/s/implicit/y", "implicit")
assert "SECRET" not in old(72, "implicit") and "key" not in old(72, "implicit") and "y" in old(72, "implicit")

run(71, "mkdir -m 700 deep; mkdir deep/sub; echo SECRET >deep/sub/key; mv deep deep2"); run(72, "mkdir -p deep/sub")
equal(old(72, "deep/sub"), [])
run(71, "echo SECRET >deep2/file; mv deep2 deep3"); run(72, "mkdir -p deep2/file")
equal(run(72, "cd ../.quorumfs/history/s/deep2; ls; cat file/*/*"), "file\n")

# What a user could read at any time stays readable.
run(71, "mkdir -m 700 late; echo ONE >late/f; echo TWO >late/f; chmod 755 late; echo THREE >late/f")
equal(sorted(old(72, "late")), ["THREE", "TWO", "f"])
run(0, "mkdir -m 750 team; chgrp 500 team; echo TEAM >team/f; rm -r team; mkdir team")
equal((old(72, "team", [500]), old(72, "team")), (["f", "TEAM"], []))

# The oldest version that a compaction leaves is protected by the directories of that time.
run(71, secret.format("compacted")); ctl("compact", now()); run(71, "mv compacted away2"); run(72, "mkdir compacted")
equal((old(72, "compacted"), old(71, "compacted")), ([], ["key", "SECRET"]))
`)
}

func TestRollbackRestoresWhatProtectedTheFiles(t *testing.T) {
	c, shared := accessible(t)
	runProtection(t, c.Nodes[1], shared(c.Nodes[2]), `
os.mkdir("up", 0o711); os.chown("up", 70, 70); os.makedirs("up/app/sub"); os.chmod("up/app/sub", 0o3775)
deny("up/app/sub", 73, DEFAULT); os.chown("up/app", 71, 500)
put("up/app/own", 0o600, owner=(71, 72)); put("up/app/suid", 0o4755, owner=(71, 71)); put("up/app/big", text="x" * 5000000)
put("up/app/denied"); deny("up/app/denied", 73); put("up/app/sub/inherited"); put("up/app/plain")
for f in "own", "big", "sub": os.setxattr("up/app/" + f, "user.note", b"n" * 3000)
os.symlink("own", "up/app/link"); os.lchown("up/app/link", 74, 74)
then, want = now(), state("up")

shutil.rmtree("up")
assert "warning" not in ctl("rollback", "/up/app", "--rev", then)
equal(state("up"), want)
assert reads(72, "up/app/denied") and not reads(73, "up/app/denied") and reads(71, "up/app/own")
equal(ctl("rollback", "/up", "--rev", then), "nothing to change\n")

os.removexattr("up/app/denied", ACCESS); os.chown("up/app/own", 73, 73); os.setxattr("up/app/plain", "user.new", b"1")
os.chown("up/app", 73, 73); os.chmod("up/app/suid", 0o755)
assert reads(73, "up/app/denied")
before = now()
equal(ctl("rollback", "/up/app", "--rev", then),
      "".join("attrs    /up/app/%s\n" % f for f in ("", "denied", "own", "plain", "suid")) + "5 attrs\n")
equal((now(), state("up"), read("up/app/own")), (before + 1, want, "text"))
assert not reads(73, "up/app/denied")

os.chmod("up", 0o755); os.unlink("up/app/plain")
assert "warning: /up may admit other users" in ctl("rollback", "/up/app", "--rev", then)
os.chmod(".", 0o700); ctl("rollback", "/", "--rev", then)
equal((state("up"), protection(".")[0]), (want, "0o40755"))
`)
}

func TestCopiesAreNoMoreOpenThanTheirSource(t *testing.T) {
	c, shared := accessible(t)
	runProtection(t, c.Nodes[0], shared(c.Nodes[0]), `
src = LOCAL + "/src"
os.mkdir(src, 0o750); os.mkdir(src + "/private", 0o700); os.mkdir(src + "/drop"); os.chmod(src + "/drop", 0o1777)
put(src + "/private/key", 0o600, owner=(71, 72)); put(src + "/suid", 0o4755, owner=(71, 71)); put(src + "/f", 0o755)
os.symlink("f", src + "/link"); os.lchown(src + "/link", 74, 74); os.chown(src + "/private", 71, 71)
try: deny(src + "/f", 73)
except OSError: print("the local file system has no ACLs")
want = state(src)
unowned = {p: (mode.replace("0o104", "0o100"), 0, 0, xattrs) for p, (mode, _, _, xattrs) in want.items()}
ctl("apply", src, "/plain"); equal(state("plain"), unowned)
ctl("apply", src, "/owned", "--owners"); equal(state("owned"), want)
equal(ctl("apply", src, "/owned", "--owners") + ctl("apply", src, "/owned"), "nothing to change\n" * 2)
ctl("export", "/owned", LOCAL + "/a"); equal(state(LOCAL + "/a"), unowned)
ctl("export", "/owned", LOCAL + "/b", "--owners"); equal(state(LOCAL + "/b"), want)
os.mkdir(LOCAL + "/c", 0o700); ctl("export", "/owned", LOCAL + "/c"); equal(protection(LOCAL + "/c")[0], "0o40700")

# Existing files keep what protects them, also those with several names.
os.mkdir("app")
for f in "app/one", "app/linked": put(f, owner=(71, 72)); deny(f, 73); os.setxattr(f, "user.note", b"n")
os.link("app/linked", "other")
want = state("app")
os.mkdir(LOCAL + "/new")
for f in "one", "linked": put(LOCAL + "/new/" + f, 0o755, "applied")
ctl("apply", LOCAL + "/new", "/app"); equal((state("app"), read("app/linked")), (want, "applied"))
ctl("atomically", "/app", "--", "sh", "-c", "for f in *; do rm $f; echo again >$f; chmod 755 $f; done")
equal((state("app"), read("app/one")), (want, "again\n"))
ctl("atomically", "/app", "--", "sh", "-c", "chmod 700 .; echo secret >new")
equal((read("app/new"), protection("app")[0]), ("secret\n", "0o40700"))
`)
}

// A backup in etcd's format has the history of the files, but only their newest extended attributes.
func TestRollbackWarnsAndNarrowsWhereHistoryLacksTheLists(t *testing.T) {
	c, shared := accessible(t)
	n := c.Nodes[0]
	runProtection(t, n, shared(n), `
os.mkdir("app")
for f in "app/gone", "app/edited": put(f, owner=(71, 72)); deny(f, 73)
put(LOCAL + "/then", text=str(now()))
os.unlink("app/gone")
with open("app/edited", "a") as f: f.write("more")
print(ctl("snapshot", "save", LOCAL + "/backup", "--format", "etcd"))
`)
	restored := cluster.New(t, cluster.Options{Mount: true, Flags: func(*cluster.Node) []string { return []string{"--no-sidecar"} }})
	r := restored.Nodes[0]
	os.RemoveAll(r.DataDir)
	shell(t, c.Dir, strings.Join([]string{cluster.Program("quorumctl"), "snapshot restore backup --data-dir", r.DataDir, "--name", r.Name,
		"--initial-cluster", restored.InitialCluster(), "--initial-cluster-token", restored.Token,
		"--initial-advertise-peer-urls", r.PeerURL}, " "))
	restored.StartAll()
	upgraded(t, r)
	runProtection(t, r, r.Mount, fmt.Sprintf("then = read(%q)\n", filepath.Join(c.Dir, "then"))+`
want = protection("app/edited")
said = ctl("export", "/app", LOCAL + "/out", "--rev", then)
assert "out/gone has mode 0700 instead of 0755" in said, said
said = ctl("rollback", "/app", "--rev", then)
assert "warning: /app/gone: the history does not have" in said and "warning: /app/edited" not in said, said
equal(protection("app/gone"), ("0o100700", 71, 72, {}))
equal((protection("app/edited"), read("app/edited")), (want, "text"))
`)
}
