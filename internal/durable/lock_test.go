//go:build unix

package durable

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestLock(t *testing.T) {
	dir := t.TempDir()
	take := func(id string) *Lock {
		t.Helper()
		l, err := TryLock(dir, id)
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	first, second := take("mine"), take("mine")
	inUse := func() {
		t.Helper()
		var e *InUseError
		if _, err := TryLock(dir, "theirs"); !errors.As(err, &e) || e.Run != "mine" || e.PID != os.Getpid() ||
			!strings.Contains(err.Error(), dir+" is in use by run mine") {
			t.Errorf("another run: %v", err)
		}
	}
	inUse()
	first.Close()
	inUse()
	second.Close()
	(*Lock)(nil).Close()
	take("theirs").Close() // nobody is left
	if err := os.WriteFile(filepath.Join(dir, LockName), []byte("{"), 0o666); err != nil {
		t.Fatal(err)
	}
	take("mine").Close() // a half-written file from a dead process does no harm
	if _, err := TryLock(filepath.Join(dir, "none"), "mine"); err == nil {
		t.Error("a folder that is not there can be locked")
	}
}

// When processes of two runs start at once, exactly one run gets the folder, for all of its processes.
func TestLockRace(t *testing.T) {
	dir := t.TempDir()
	type got struct {
		id  string
		l   *Lock
		err error
	}
	all := make(chan got)
	for i := range 20 {
		go func() {
			id := []string{"a", "b"}[i%2]
			l, err := TryLock(dir, id)
			all <- got{id, l, err}
		}()
	}
	have := map[string]int{}
	for range 20 {
		g := <-all
		var e *InUseError
		switch {
		case g.err == nil:
			have[g.id]++
			defer g.l.Close()
		case !errors.As(g.err, &e):
			t.Error(g.err)
		}
	}
	if len(have) != 1 || have["a"]+have["b"] != 10 {
		t.Errorf("%v have it, want all of one run", have)
	}
}

// Killing a process releases its lock.
func TestLockOfTheDead(t *testing.T) {
	if dir := os.Getenv("SHOAL_TEST_LOCK"); dir != "" {
		if _, err := TryLock(dir, "dead"); err != nil {
			t.Fatal(err)
		}
		os.Stdout.WriteString("locked\n")
		select {} // until it is killed
	}
	dir := t.TempDir()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	child := exec.Command(self, "-test.run=^TestLockOfTheDead$")
	child.Env = append(os.Environ(), "SHOAL_TEST_LOCK="+dir)
	out, err := child.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer child.Wait()
	defer child.Process.Kill()
	if line, _ := bufio.NewReader(out).ReadString('\n'); line != "locked\n" {
		t.Fatalf("it says %q", line)
	}
	var e *InUseError
	if _, err := TryLock(dir, "mine"); !errors.As(err, &e) || e.PID != child.Process.Pid {
		t.Errorf("while it lives: %v", err)
	}
	child.Process.Kill()
	child.Wait()
	l, err := TryLock(dir, "mine")
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
}
