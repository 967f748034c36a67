package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Etcd is etcd's own server with one member, to compare with.
type Etcd struct {
	Endpoint string // where it listens for clients, without the scheme
	t        testing.TB
	program  string
	args     []string
	proc     *process
}

// EtcdProgram builds tests/bench/etcd-peer; COMPARE_ETCD is one that is built.
func EtcdProgram(t testing.TB) string {
	t.Helper()
	program := os.Getenv("COMPARE_ETCD")
	if program == "" {
		program = filepath.Join(TempDir(t), "etcd-peer")
		compiler := os.Getenv("GO") // as ./check has it
		if compiler == "" {
			compiler = "/usr/lib/go-1.23/bin/go"
		}
		build := exec.Command(compiler, "build", "-o", program, ".")
		build.Dir = filepath.Join(Top(), "tests/bench/etcd-peer")
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("building etcd: %v\n%s", err, out)
		}
	}
	return program
}

// StartEtcd starts the program of EtcdProgram.
func StartEtcd(t testing.TB) *Etcd {
	t.Helper()
	dir := TempDir(t)
	e := &Etcd{Endpoint: fmt.Sprint("127.0.0.1:", FreePort(t)), t: t, program: EtcdProgram(t)}
	e.args = []string{"--data-dir", filepath.Join(dir, "etcd"), "--listen-client-urls", "http://" + e.Endpoint,
		"--listen-peer-urls", fmt.Sprint("http://127.0.0.1:", FreePort(t))}
	t.Cleanup(func() { e.proc.kill() })
	e.start()
	return e
}

func (e *Etcd) start() {
	e.t.Helper()
	p, err := spawn(e.program, e.args, nil, "")
	if err != nil {
		e.t.Fatal(err)
	}
	e.proc = p
	UntilWithin(e.t, 2*Bound, "etcd is ready", func() (bool, string) {
		if !p.alive() {
			e.t.Fatalf("etcd ended: %v\n%s", p.err, p.log.String())
		}
		return strings.Contains(p.log.String(), "ready"), p.log.String()
	})
}

// Restart kills the server and starts it with the same data.
func (e *Etcd) Restart() {
	e.t.Helper()
	e.proc.kill()
	e.start()
}
