// Package durable writes files atomically. A reader sees the whole file or none, even after a power cut. It copes with
// renames that fail for a moment, and with file systems that can't sync. It also locks folders, and removes
// or replaces Shoal's own files without harming those of the user.
package durable

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"time"
)

// Place renames a complete, synced file and syncs its folder. It replaces any file with the new name. If it fails, the
// file exists under one of the two names.
func Place(from, to string) error {
	if err := Rename(from, to); err != nil {
		return err
	}
	return SyncFolder(filepath.Dir(to))
}

// How long a rename is retried, and the pauses between tries.
const (
	renameFor  = 5 * time.Second
	firstPause = time.Millisecond
	maxPause   = 200 * time.Millisecond
)

// Rename is os.Rename with retries. Windows can't rename or replace a file while a virus scanner, an indexer or a
// reader has it open. That often happens to new files, and Go's own tools retry too.
func Rename(from, to string) error { return rename(os.Rename, from, to) }

func rename(try func(from, to string) error, from, to string) error {
	start := time.Now()
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		err := try(from, to)
		if err == nil || !exists(from) || isFolder(to) {
			return err
		}
		if time.Since(start) >= renameFor {
			if os.Link(from, to) != nil { // linking works on an open file, if the new name is free
				return err
			}
			os.Remove(from)
			return nil
		}
		time.Sleep(pause)
	}
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

func isFolder(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.IsDir()
}

// Write writes text to path atomically and syncs it.
func Write(path string, text []byte, mode fs.FileMode) error {
	temp, err := WriteBeside(path, text, mode)
	if err != nil {
		return err
	}
	if err := Place(temp, path); err != nil {
		os.Remove(temp)
		return err
	}
	return nil
}

// WriteBeside writes a synced temporary file for Place. Its name is path, then ".part" and random letters.
func WriteBeside(path string, text []byte, mode fs.FileMode) (temp string, err error) {
	return StreamBeside(path, mode, func(w io.Writer) error {
		_, err := w.Write(text)
		return err
	})
}

// StreamBeside is WriteBeside for content that doesn't fit in memory.
func StreamBeside(path string, mode fs.FileMode, write func(io.Writer) error) (temp string, err error) {
	temp = path + ".part" + rand.Text()
	f, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return "", err
	}
	if err = write(f); err == nil {
		err = Sync(f)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		os.Remove(temp)
		return "", err
	}
	return temp, nil
}

// Sync waits until a file is on disk, if the file system supports that.
func Sync(f *os.File) error { return unlessUnable(f.Sync()) }

// SyncFolder syncs a folder's entries. It does nothing on Windows, in browsers and on file systems that can't.
func SyncFolder(dir string) error {
	if runtime.GOOS == "windows" || runtime.GOOS == "js" {
		return nil
	}
	d, err := os.Open(dir)
	if errors.Is(err, fs.ErrPermission) { // the folder is writable but not readable
		return nil
	}
	if err != nil {
		return err
	}
	defer d.Close()
	return unlessUnable(d.Sync())
}

// unlessUnable drops the error if it only means that the file system doesn't support the call.
func unlessUnable(err error) error {
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}

// MakeFolder creates dir if necessary and tests writing a file there, so that a problem shows up before hours of
// training. undo removes the folders that it created, if they are empty.
func MakeFolder(dir string) (undo func(), err error) {
	var made []string // the deepest one first
	for at := filepath.Clean(dir); !exists(at); at = filepath.Dir(at) {
		made = append(made, at)
	}
	undo = func() {
		for _, d := range made {
			RemoveEmpty(d)
		}
	}
	if err := os.MkdirAll(dir, 0o777); err != nil {
		undo()
		return nil, fmt.Errorf("cannot make the folder: %w", err)
	}
	if err := probe(dir); err != nil {
		undo()
		return nil, fmt.Errorf("cannot write into the folder: %w", err)
	}
	return undo, nil
}

func probe(dir string) error {
	path := filepath.Join(dir, ".shoal-probe-"+rand.Text())
	if err := Write(path, []byte("probe"), 0o666); err != nil {
		return err
	}
	return os.Remove(path)
}

// NewFolder creates a new folder named path. If that name is taken, it tries path-2, path-3 and so on.
func NewFolder(path string) (string, error) {
	path = filepath.Clean(path)
	for i := 1; ; i++ {
		dir := path
		if i > 1 {
			dir = fmt.Sprintf("%s-%d", path, i)
		}
		if err := os.Mkdir(dir, 0o777); !errors.Is(err, fs.ErrExist) {
			return dir, err
		}
	}
}
