package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"shoal/internal/testing/need"
)

// smallDisk mounts a file system of the given size and returns its folder.
func smallDisk(t *testing.T, size string) string {
	t.Helper()
	need.Root(t)
	dir := t.TempDir()
	if err := syscall.Mount("shoal", dir, "tmpfs", 0, "size="+size); err != nil {
		need.Skip(t, "permission to mount", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// fill uses up all the space on dir's disk.
func fill(t *testing.T, dir string) {
	t.Helper()
	f, err := os.Create(filepath.Join(dir, "filler"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for err == nil {
		_, err = f.Write(make([]byte, 4096))
	}
}

// startAt starts the program with the given working, home and temporary folders.
func startAt(t *testing.T, dir, home, temp string, args ...string) *program {
	t.Helper()
	cmd := exec.Command(self(t), args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "HOME="+home, "TMPDIR="+temp)
	return begin(t, cmd)
}

// upAndTestnet returns the arguments for both ways to start a run.
func upAndTestnet(file string) [][]string {
	return [][]string{{"up", file, "--listen", "127.0.0.1:0", "--slow=4"}, {"testnet", "--run", file, "--peers", "2"}}
}

// If the disk fills up during training, the program saves the model elsewhere and says where and why.
func TestDiskFillsUp(t *testing.T) {
	parallel(t)
	file := writeRun(t, smallRun(200))
	for _, args := range upAndTestnet(file) {
		disk, home := smallDisk(t, "2m"), t.TempDir()
		p := startAt(t, disk, home, t.TempDir(), args...)
		p.line(t, "step ")
		fill(t, disk)
		hash := strings.Fields(p.line(t, "state hash"))[2]
		if code := p.end(t, patient); code != exitFailed {
			t.Errorf("%s: exit code %d", args[0], code)
		}
		model := filepath.Join(home, "digits")
		says := p.stderr.String()
		if !strings.Contains(says, "the trained model is in "+model) || !strings.Contains(says, "no space left") {
			t.Errorf("%s says %q", args[0], says)
		}
		if strings.Contains(says, "gone") {
			t.Errorf("%s names a false cause: %q", args[0], says)
		}
		checkModel(t, model, hash)
		if out, err := exec.Command(self(t), "eval", model).CombinedOutput(); err != nil {
			t.Errorf("%s: the model can't be used: %s", args[0], out)
		}
	}
}

// A run that is stopped on a full disk saves its checkpoint elsewhere. If every disk is full, training continues.
func TestStoppedOnFullDisk(t *testing.T) {
	parallel(t)
	file := writeRun(t, smallRun(200))
	for _, args := range upAndTestnet(file) {
		disk, home := smallDisk(t, "2m"), t.TempDir()
		fill(t, disk)
		args = append(args, "--report", t.TempDir())
		p := startAt(t, disk, home, t.TempDir(), args...)
		p.says(t, "the trained model will be in "+home)
		p.line(t, "step ")
		p.cmd.Process.Signal(os.Interrupt)
		if saved := p.line(t, "saved "); !strings.HasSuffix(saved, "in "+filepath.Join(home, "digits-checkpoint")) {
			t.Errorf("%s: %s", args[0], saved)
		}
		if code := p.end(t, patient); code != exitInterrupted {
			t.Errorf("%s: exit code %d", args[0], code)
		}
	}
	disk := smallDisk(t, "2m")
	fill(t, disk)
	p := startAt(t, disk, disk, disk, "up", file, "--listen", "127.0.0.1:0", "--slow=4")
	p.says(t, "the trained model won't be kept")
	p.line(t, "step ")
	p.cmd.Process.Signal(os.Interrupt)
	p.says(t, "nothing can be saved now, so training continues")
	p.line(t, "state hash")
}
