package mountfeatures

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"quorumfs.test/e2e/cluster"
)

// bystander is a shell that is started before a test opens its files. A process that was started later would close its copies
// of the test's descriptors, and so commit their files.
type bystander struct {
	in  io.Writer
	out *bufio.Reader
}

func newBystander(t *testing.T, n *cluster.Node) *bystander {
	t.Helper()
	cmd := exec.Command("bash")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	in, err := cmd.StdinPipe()
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	fmt.Fprintf(in, "ctl() { %s --socket %s \"$@\"; }\n", cluster.Program("quorumctl"), n.Socket())
	return &bystander{in, bufio.NewReader(out)}
}

// run returns the output of a script, which must succeed. The script can call quorumctl as ctl.
func (b *bystander) run(t *testing.T, script string) string {
	t.Helper()
	fmt.Fprintf(b.in, "(set -e; %s) 2>&1 </dev/null; printf '%%3d\\0' $?\n", script)
	text, err := b.out.ReadString(0)
	must(t, err)
	if !strings.HasSuffix(text, "  0\x00") {
		t.Fatalf("%s: %q", script, text)
	}
	return text[:len(text)-4]
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	for i, err := range errs {
		if err != nil {
			t.Fatalf("step %d: %v", i, err)
		}
	}
}

func fails(t *testing.T, what string, err, want error) {
	t.Helper()
	if unwrap(err) != want {
		t.Errorf("%s: %v instead of %v", what, err, want)
	}
}

// descriptor is an open file that is closed at the end of the test, unless the test has closed it.
type descriptor struct{ fd int }

func openWith(t *testing.T, path string, flags int) *descriptor {
	t.Helper()
	fd, err := unix.Open(path, flags|unix.O_CLOEXEC, 0o644)
	must(t, err)
	d := &descriptor{fd}
	t.Cleanup(func() { d.close() })
	return d
}

func (d *descriptor) write(text string) error { _, err := unix.Write(d.fd, []byte(text)); return err }
func (d *descriptor) sync() error             { return unix.Fsync(d.fd) }
func (d *descriptor) flock(how int) error {
	return again(func() error { return unix.Flock(d.fd, how) })
}

func (d *descriptor) close() error {
	fd := d.fd
	d.fd = -1
	return unix.Close(fd)
}

func hasContent(t *testing.T, path, want string) {
	t.Helper()
	d := openWith(t, path, unix.O_RDONLY)
	defer d.close()
	if got := d.rest(t); got != want {
		t.Errorf("%s has %d bytes, %.60q, instead of %.60q", path, len(got), got, want)
	}
}

// rest reads up to the end of the file.
func (d *descriptor) rest(t *testing.T) string {
	t.Helper()
	var all []byte
	for piece := make([]byte, 1<<16); ; {
		n, err := unix.Read(d.fd, piece)
		must(t, err)
		if n == 0 {
			return string(all)
		}
		all = append(all, piece[:n]...)
	}
}
