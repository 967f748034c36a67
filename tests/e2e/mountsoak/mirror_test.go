package mountsoak

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// Records of a mirror.
const (
	copied    = "copied"    // the file Key has the content Text
	removed   = "removed"   // there is no file Key
	rescanned = "rescanned" // the mirror has forgotten everything, because its watches have ended
)

var mirrored = []string{"a", "b"}

// changeFiles changes one of the newest few names. Older names are left alone, so that no later event makes up for a lost one.
func changeFiles(w *worker) error {
	pick := func() string {
		return fmt.Sprint(mirrored[w.random.IntN(len(mirrored))], "/", int64(now()/time.Second)-w.random.Int64N(2))
	}
	name, other, text := pick(), pick(), w.id+"\n"
	var err error
	switch kind := w.random.IntN(6); kind {
	case 0:
		w.note(record{Kind: tried, Key: name, Text: "overwrite"})
		err = writeFile(name, syscall.O_CREAT|syscall.O_TRUNC, text)
	case 1:
		w.note(record{Kind: tried, Key: name, Text: "append"})
		err = writeFile(name, syscall.O_CREAT|syscall.O_APPEND, text)
	case 2, 3:
		w.note(record{Kind: tried, Key: name, Text: "replace"})
		if err = writeFile(name+"."+w.id, syscall.O_CREAT|(kind-2)*syscall.O_EXCL, text); err == nil {
			err = rename(name+"."+w.id, name)
		}
	case 4:
		w.note(record{Kind: tried, Key: name, Text: "move to " + other})
		err = excuse(rename(name, other), syscall.ENOENT)
	case 5:
		w.note(record{Kind: tried, Key: name, Text: "remove"})
		err = excuse(unlink(name), syscall.ENOENT)
	}
	if err == nil {
		w.note(record{Kind: acked, Key: name})
	}
	if failure, ok := err.(*os.PathError); ok && (failure.Op == "write" || failure.Op == "close") {
		return excuse(err, syscall.ESTALE) // another node has removed or replaced the file meanwhile
	}
	return err
}

// follow keeps a copy of the files in its journal. It reads a file only after an event, and lists the directories only when the mount is new.
func follow(w *worker) {
	for ; ; time.Sleep(100 * time.Millisecond) {
		fd, err := syscall.InotifyInit1(syscall.IN_CLOEXEC | syscall.IN_NONBLOCK)
		if err != nil {
			panic(err)
		}
		events := os.NewFile(uintptr(fd), "inotify")
		followMount(w, fd, events)
		events.Close()
	}
}

// followMount returns when the mount is away.
func followMount(w *worker, fd int, events *os.File) {
	mask := uint32(syscall.IN_CREATE | syscall.IN_MODIFY | syscall.IN_CLOSE_WRITE | syscall.IN_MOVED_TO)
	if !w.Careless {
		mask |= syscall.IN_DELETE | syscall.IN_MOVED_FROM
	}
	dirs, changed := map[uint32]string{}, map[string]bool{}
	for _, dir := range mirrored {
		watch, err := syscall.InotifyAddWatch(fd, filepath.Join(w.Dir, dir), mask)
		if err != nil {
			return
		}
		dirs[uint32(watch)] = dir
		names, err := list(filepath.Join(w.Dir, dir))
		if err != nil {
			return
		}
		for _, name := range names {
			changed[dir+"/"+name] = true
		}
	}
	w.note(record{Kind: rescanned})
	for buffer := make([]byte, 64<<10); ; {
		maps.DeleteFunc(changed, func(name string, _ bool) bool { return copyToJournal(w, name) })
		events.SetReadDeadline(time.Now().Add(500 * time.Millisecond)) // then the files that could not be read are tried again
		n, _ := events.Read(buffer)
		for rest := buffer[:n]; len(rest) > 0; {
			word := func(i int) uint32 { return binary.NativeEndian.Uint32(rest[4*i:]) }
			if word(1)&(syscall.IN_UNMOUNT|syscall.IN_IGNORED|syscall.IN_Q_OVERFLOW) != 0 {
				return
			}
			end := syscall.SizeofInotifyEvent + word(3)
			changed[dirs[word(0)]+"/"+string(bytes.TrimRight(rest[syscall.SizeofInotifyEvent:end], "\x00"))] = true
			rest = rest[end:]
		}
	}
}

// copyToJournal returns false if the file has to be read again.
func copyToJournal(w *worker, name string) bool {
	text, err := readFile(filepath.Join(w.Dir, name))
	switch {
	case err == nil:
		w.note(record{Kind: copied, Key: name, Text: text})
	case os.IsNotExist(err):
		w.note(record{Kind: removed, Key: name})
	case unavailable(err):
		return false
	default:
		w.note(record{Kind: violation, Text: err.Error()})
		return false
	}
	return true
}

// checkMirrors expects that the mirror of each node has exactly the files that there are.
func checkMirrors(e *evidence) (violations []string) {
	files, _ := readTree(e.dir)
	maps.DeleteFunc(files, func(name, _ string) bool { return name[len(name)-1] == '/' })
	for node := range nodeCount {
		mirror := map[string]string{}
		for _, r := range e.records {
			switch {
			case r.Node != node:
			case r.Kind == copied:
				mirror[r.Key] = r.Text
			case r.Kind == removed:
				delete(mirror, r.Key)
			case r.Kind == rescanned:
				clear(mirror)
			}
		}
		violations = append(violations, differences(fmt.Sprintf("the mirror of n%d", node+1), mirror, "the cluster", files)...)
	}
	return violations
}
