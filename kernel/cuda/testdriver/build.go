//go:build linux

package testdriver

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/cpu"
)

// compiler returns the compiler command. It enables the CPU's FMA, because kernels call fma a lot and the library
// version is slow.
func compiler() []string {
	c := []string{
		"g++", "-std=c++17", "-O2", "-ffp-contract=off", "-fPIC", "-fvisibility=hidden", "-fno-gnu-unique", "-pthread",
	}
	if cpu.X86.HasFMA && cpu.X86.HasAVX2 {
		c = append(c, "-mfma", "-mavx2")
	}
	return c
}

// builder builds files in the user's cache, named by the hash of their inputs. A lock admits one process at a time.
type builder struct {
	cache string
	work  string // a folder for this build
	lock  *os.File
}

// build returns the folder with the libraries.
func build(s sources) (string, error) {
	var b builder
	defer b.close()
	if err := b.open(); err != nil {
		return "", err
	}
	for name, text := range s {
		file := filepath.Join(b.work, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o644)); err != nil {
			return "", err
		}
	}
	objects, err := b.compile(s)
	if err != nil {
		return "", err
	}
	return b.link(objects)
}

// Tests move the cache folder, but builds are slow and should be shared. So it is read before they start.
var userCache, errUserCache = os.UserCacheDir()

func (b *builder) open() (err error) {
	if errUserCache != nil {
		return errUserCache
	}
	b.cache = filepath.Join(userCache, "shoal", "testdriver")
	if err = os.MkdirAll(b.cache, 0o755); err != nil {
		return err
	}
	if b.lock, err = os.Create(filepath.Join(b.cache, "lock")); err != nil {
		return err
	}
	if err = syscall.Flock(int(b.lock.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	b.work, err = os.MkdirTemp(b.cache, "work")
	return err
}

// close releases the builder and deletes cache entries that have not been used for a month.
func (b *builder) close() {
	files, _ := os.ReadDir(b.cache)
	for _, f := range files {
		if info, err := f.Info(); err == nil && time.Since(info.ModTime()) > 30*24*time.Hour {
			_ = os.RemoveAll(filepath.Join(b.cache, f.Name()))
		}
	}
	_ = os.RemoveAll(b.work)
	_ = b.lock.Close() // releases the lock
}

// compile builds the missing objects on all cores, and returns each library's object files.
func (b *builder) compile(s sources) (map[string][]string, error) {
	units := s.units()
	errs := make([]error, len(units))
	objects := map[string][]string{}
	cores := make(chan bool, runtime.NumCPU())
	var wait sync.WaitGroup
	for i, u := range units {
		object := b.file(s.hash(u)) + ".o"
		objects[u.library] = append(objects[u.library], object)
		wait.Go(func() {
			cores <- true
			errs[i] = b.make(object, u.text(), "-I.", "-c", "-x", "c++", "-")
			<-cores
		})
	}
	wait.Wait()
	return objects, errors.Join(errs...)
}

// link links the libraries. Each gets a soname, so a process that has loaded it by path then finds it by name, like the
// real library.
func (b *builder) link(objects map[string][]string) (string, error) {
	folder := b.file(fmt.Sprint(objects))
	err := errors.Join(os.MkdirAll(folder, 0o755), os.Chtimes(folder, time.Time{}, time.Now()))
	for library, o := range objects {
		err = errors.Join(err, b.make(filepath.Join(folder, library), "", append(o, "-shared", "-Wl,-soname,"+library)...))
	}
	return folder, err
}

// file returns the cache path for this compiler's output from the given input.
func (b *builder) file(input string) string {
	hash := sha256.Sum256(fmt.Append(nil, compiler(), input))
	return filepath.Join(b.cache, fmt.Sprintf("%x", hash[:12]))
}

// make builds file unless it already exists. The file appears atomically.
func (b *builder) make(file, input string, args ...string) error {
	if exists(file) {
		return os.Chtimes(file, time.Time{}, time.Now())
	}
	made := filepath.Join(b.work, filepath.Base(file))
	c := append(compiler(), append(args, "-o", made)...)
	cmd := exec.Command(c[0], c[1:]...)
	cmd.Dir = b.work
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(c, " "), err, out)
	}
	return os.Rename(made, file)
}
