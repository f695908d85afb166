package durable

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// LockName is the file that TryLock creates.
const LockName = "lock"

// Lock reserves a folder for one run. All processes of the run share it. It is released when the process ends, even in
// a crash.
type Lock struct{ f *os.File }

// holder is the content of the lock file.
type holder struct {
	ID  string `json:"run_id"`
	PID int    `json:"pid"` // the first process to take the lock; it may have ended
	Whereabouts
}

// Whereabouts tell a folder from a copy of it.
type Whereabouts struct {
	Name string `json:"name,omitempty"`
	Path string `json:"path,omitempty"` // hashed, since people pass checkpoints on
}

// WhereIs returns the present Whereabouts of dir.
func WhereIs(dir string) Whereabouts {
	abs, _ := filepath.Abs(dir) // if these fail, so does every use of the folder
	path, _ := filepath.EvalSymlinks(abs)
	return Whereabouts{filepath.Base(abs), fmt.Sprintf("%.8x", sha256.Sum256([]byte(path)))}
}

// LastLocked returns where dir was when it was last locked, if that is known. The error is an *InUseError if it is
// locked still. It changes nothing in the folder.
func LastLocked(dir string) (Whereabouts, error) {
	f, err := os.OpenFile(filepath.Join(dir, LockName), os.O_RDWR, 0)
	if err != nil {
		return Whereabouts{}, nil
	}
	defer f.Close()
	h, _ := readHolder(f)
	if errors.Is(LockFile(f, true), ErrLocked) {
		return h.Whereabouts, &InUseError{dir, h.ID, h.PID}
	}
	return h.Whereabouts, nil
}

// InUseError says that running processes with another run id are using a folder.
type InUseError struct {
	Dir, Run string
	PID      int
}

func (e *InUseError) Error() string {
	who := "another run"
	if e.Run != "" {
		who = fmt.Sprintf("run %.16s (started by process %d)", e.Run, e.PID)
	}
	return fmt.Sprintf("%s is in use by %s, which has not ended: "+
		"end its processes on this machine, or give another folder", e.Dir, who)
}

const (
	maxHolder = 4 << 10 // bytes
	lockTries = 100
	lockPause = 20 * time.Millisecond // others hold the exclusive lock only briefly
)

// ErrLocked says that somebody else has locked a file.
var ErrLocked = errors.New("locked")

// TryLock locks dir for the run with the given id, unless another run holds it. The folder must exist. The first
// process writes the id, and later processes of the same run share the lock.
func TryLock(dir, id string) (*Lock, error) {
	path := filepath.Join(dir, LockName)
	if !isLock(path) {
		return nil, fmt.Errorf("%s isn't Shoal's, which needs that name: move it, or give another folder", path)
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o666)
	if err != nil {
		return nil, err
	}
	var in holder
	for range lockTries {
		if err = LockFile(f, true); err == nil {
			err = writeHolder(f, holder{id, os.Getpid(), WhereIs(dir)})
		}
		if err == nil || errors.Is(err, ErrLocked) {
			err = LockFile(f, false) // downgrading releases the lock for a moment, so read the id again
		}
		if err == nil {
			in, err = readHolder(f)
		}
		if err == nil && in.ID == id {
			return &Lock{f}, nil
		}
		if err == nil {
			err = &InUseError{dir, in.ID, in.PID}
		}
		if !errors.Is(err, ErrLocked) {
			break
		}
		time.Sleep(lockPause)
	}
	f.Close()
	if errors.Is(err, ErrLocked) {
		err = &InUseError{Dir: dir}
	}
	return nil, err
}

// isLock reports whether path is free, or has what writeHolder leaves, even if a crash has cut that short.
func isLock(path string) bool {
	const start = `{"run_id":`
	if info, err := os.Lstat(path); err == nil && (!info.Mode().IsRegular() || info.Size() > maxHolder) {
		return false
	}
	text, _ := os.ReadFile(path) // opening it reports any error
	return strings.HasPrefix(start, strings.Trim(string(text[:min(len(text), len(start))]), "\x00"))
}

// TakeTurn waits until no other process has its turn in dir. It leaves no file there, so it does nothing where folders
// can't be locked. It gives up after a minute, because the other process may be suspended.
func TakeTurn(dir string) (end func()) {
	f, err := os.Open(dir)
	if err != nil {
		return func() {}
	}
	for start := time.Now(); errors.Is(LockFile(f, true), ErrLocked) && time.Since(start) < time.Minute; {
		time.Sleep(lockPause)
	}
	return func() { f.Close() }
}

func writeHolder(f *os.File, h holder) error {
	text, err := json.Marshal(h)
	if err == nil {
		err = f.Truncate(0)
	}
	if err == nil {
		_, err = f.WriteAt(append(text, '\n'), 0)
	}
	return err
}

func readHolder(f *os.File) (h holder, err error) {
	text := make([]byte, maxHolder)
	n, _ := f.ReadAt(text, 0) // the file is shorter than the buffer
	if err := json.Unmarshal(text[:n], &h); err != nil {
		return h, fmt.Errorf("%s can't be read, so the run that uses the folder can't be identified: %w", f.Name(), err)
	}
	return h, nil
}

// Close releases the lock. It may be called on nil.
func (l *Lock) Close() {
	if l != nil {
		l.f.Close()
	}
}
