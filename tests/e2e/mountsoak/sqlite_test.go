package mountsoak

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

const sqliteSetup = `
import sqlite3, sys
sqlite3.connect(sys.argv[1]).executescript("""
    create table accounts(number integer primary key, balance integer, filling blob);
    create table transfers(id text primary key, source integer, target integer);
    with recursive n(i) as (select 0 union all select i + 1 from n where i < 7) insert into accounts select i, 0, zeroblob(2500) from n;
""")
`

// sqliteWorker makes a transfer for each line that it reads, and answers with a line. Each account has a page of its own.
const sqliteWorker = `
import sqlite3, sys, time
db = None
for line in sys.stdin:
    id, source, target, pause = line.split()
    try:
        db = db or sqlite3.connect(sys.argv[1], uri=True, timeout=2, isolation_level=None)
        db.execute("begin immediate")
        total, = db.execute("select sum(balance) from accounts").fetchone()
        db.execute("update accounts set balance = balance - 1 where number = ?", (source,))
        time.sleep(int(pause) / 1000)
        db.execute("update accounts set balance = balance + 1 where number = ?", (target,))
        db.execute("insert into transfers values (?, ?, ?)", (id, source, target))
        db.execute("commit")  # Only its success shows that the total was read under the lock.
        if total != 0: raise sqlite3.DatabaseError(f"the accounts add up to {total}")
        answer = "ok"
    except sqlite3.Error as e:
        answer = f"{type(e).__name__} {e}"
        if db: db.close()
        db = None
    print(answer, flush=True)
`

// sqliteCheck prints a line for each defect, and the transfers.
const sqliteCheck = `
import sqlite3, sys
db = sqlite3.connect(sys.argv[1])
for text, in db.execute("pragma integrity_check"):
    if text != "ok": print("defect:", text)
for row in db.execute("""select number, balance, (select count(*) from transfers where target = number) -
                         (select count(*) from transfers where source = number) as sum from accounts where balance != sum"""):
    print("defect: account %d has %d, but its transfers add up to %d" % row)
for id, in db.execute("select id from transfers"): print(id)
`

type coprocess struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Reader
}

func startPython(program string, args ...string) *coprocess {
	cmd := exec.Command("python3", append([]string{"-c", program}, args...)...)
	cmd.Dir, cmd.Stderr = "/", os.Stderr
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		panic(err)
	}
	return &coprocess{cmd, in, bufio.NewReader(out)}
}

func (p *coprocess) close() {
	if p != nil {
		p.in.Close()
		p.cmd.Wait()
	}
}

func setupSQLite(dir string) error {
	return exec.Command("python3", "-c", sqliteSetup, filepath.Join(dir, "db")).Run()
}

func transfer(w *worker) error {
	if w.sqlite == nil {
		syscall.Chdir("/") // the start of a process must not wait for the mount
		w.sqlite = startPython(sqliteWorker, fmt.Sprintf("file:%s/db?mode=rw&nolock=%t", w.Dir, w.Careless))
	}
	fmt.Fprintln(w.sqlite.in, w.id, w.random.IntN(8), w.random.IntN(8), w.random.IntN(100))
	answer, err := w.sqlite.out.ReadString('\n')
	switch {
	case err != nil:
		return fmt.Errorf("python3 has ended: %v", err)
	case answer == "ok\n":
		w.note(record{Kind: acked})
		return nil
	case strings.HasPrefix(answer, "OperationalError"): // busy, or an I/O error; a corrupt database is a DatabaseError
		return fmt.Errorf("%s (%w)", strings.TrimSpace(answer), errExcused)
	default:
		return fmt.Errorf("%s", strings.TrimSpace(answer))
	}
}

// checkSQLite expects an intact database that has every acknowledged transfer, and each transfer either wholly or not at all.
func checkSQLite(e *evidence) (violations []string) {
	out, err := exec.Command("python3", "-c", sqliteCheck, filepath.Join(e.dir, "db")).CombinedOutput()
	if err != nil {
		return []string{fmt.Sprintf("the database cannot be read: %v: %s", err, out)}
	}
	lines := strings.Split(string(out), "\n")
	for _, line := range lines {
		if strings.HasPrefix(line, "defect:") {
			violations = append(violations, line)
		}
	}
	for _, r := range e.of(acked) {
		if !slices.Contains(lines, r.ID) {
			violations = append(violations, fmt.Sprintf("the transfer %s was committed and is lost", r.ID))
		}
	}
	return violations
}
