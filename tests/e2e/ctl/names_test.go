package ctl

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"quorumfs.test/e2e/cluster"
)

// onTerminal runs quorumctl with a pseudo terminal as its output, and returns all that it printed there.
func (n node) onTerminal(stdin string, args ...string) string {
	n.t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		n.t.Skipf("needs a pseudo terminal: %v", err)
	}
	defer master.Close()
	var locked, number uint32
	syscall.Syscall(syscall.SYS_IOCTL, master.Fd(), syscall.TIOCSPTLCK, uintptr(unsafe.Pointer(&locked)))
	syscall.Syscall(syscall.SYS_IOCTL, master.Fd(), syscall.TIOCGPTN, uintptr(unsafe.Pointer(&number)))
	terminal, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		n.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), cluster.Bound)
	defer cancel()
	cmd := exec.CommandContext(ctx, cluster.Program("quorumctl"), append([]string{"--socket", n.n.Socket()}, args...)...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(stdin), terminal, terminal
	err = cmd.Start()
	terminal.Close()
	if err != nil {
		n.t.Fatal(err)
	}
	out, _ := io.ReadAll(master) // ends with EIO when the program has closed the terminal
	cmd.Wait()
	return string(out)
}

func TestNamesReachATerminalAsText(t *testing.T) {
	const name, shown = "ä\x1b[1A\u009b\u202e\xff\nforged", `ä\x1b[1A\xc2\x9b\xe2\x80\xae\xff\nforged`
	const key = "/t/" + name
	n := node{t, cluster.Start(t, cluster.Options{Mount: true}).Nodes[0]}
	cluster.Until(t, "the cluster has users", func() (bool, string) {
		out, err := n.n.Ctl("role", "add", name)
		return err == nil, out
	})
	n.n.MustCtl("user", "add", name, "--no-password")
	n.n.MustCtl("user", "grant-role", name, name)
	n.n.MustCtl("put", "/t/plain", "\x1b[2J\ttwo\nlines") // revision 2
	n.wants("OK\n", "binary\x00", "put", key)
	f, err := os.Open(filepath.Join(n.n.Mount, key))
	if err == nil {
		defer f.Close()
		err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX)
	}
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(cluster.TempDir(t), "local")
	write(t, dir, map[string]string{name + "/f": "in a directory"})
	for _, args := range [][]string{
		{"get", "/t/", "--prefix"}, {"fs", "ls", "/t"}, {"large", "1"}, {"lock", "list"}, {"diff", "/t", "2"},
		{"rollback", "/t", "--rev", "2", "--dry-run", "--diff"}, {"apply", dir, "/t"}, {"apply", dir, "/u", "--dry-run", "--diff"},
		{"user", "list"}, {"user", "get", name}, {"role", "list"}, {"role", "get", name}, {"fs", "cat", key + "x"},
		{"log", "/t"}, {"db", "dump", "keys"}, {"put", key, "binary", "--prev-kv"},
	} {
		out := n.onTerminal("", args...)
		if !strings.Contains(out, shown) || strings.ContainsAny(out, "\x1b\u009b\u202e") || strings.Contains(out, "\nforged") {
			t.Errorf("quorumctl %q printed %q", args, out)
		}
	}
	if out := n.onTerminal("", "get", "/t/plain"); out != "/t/plain\r\n\\x1b[2J\ttwo\r\nlines\r\n" {
		t.Errorf("a value: %q", out)
	}
	n.wants(key+"\n", "", "get", key, "--keys-only")
	n.wants("removed  "+key+"\n1 removed\n", "", "rollback", "/t", "--rev", "2", "--dry-run")
	var users struct{ Users []string }
	if err := n.n.CtlJSON(&users, "user", "list"); err != nil || len(users.Users) != 1 {
		t.Errorf("users as JSON: %v %v", users, err)
	}
}
