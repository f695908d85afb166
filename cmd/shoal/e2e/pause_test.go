//go:build unix

package e2e

import (
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"shoal/cmd/shoal/internal/cli"
	"shoal/internal/testing/tier"
)

// When the last peer is stopped, it saves a checkpoint and prints a command to resume. Pasting that command into a
// shell leads to the hash of an undisturbed run.
func TestStoppedRunGoesOn(t *testing.T) {
	parallel(t)
	const steps = 150
	hash := undisturbed(t, steps)
	file := filepath.Join(t.TempDir(), "my run's.yaml")
	if err := os.Rename(writeRun(t, smallRun(steps)), file); err != nil {
		t.Fatal(err)
	}
	closed := syscall.SIGHUP    // sent when the terminal closes
	if signal.Ignored(closed) { // under nohup the program would ignore it
		closed = syscall.SIGTERM
	}
	for name, c := range map[string]struct {
		start  func() *program
		signal os.Signal
	}{
		"up": {func() *program { return startProgram(t, "up", file, "--listen", "127.0.0.1:0", "--page=none") },
			os.Interrupt},
		"up with a folder": {func() *program {
			return startProgram(t, "up", file, "--checkpoint", "my folder", "--listen=127.0.0.1:0", "--out", "none")
		}, syscall.SIGTERM},
		"the last one, which has joined": {func() *program {
			up := startProgram(t, "up", file, "--peers", "2", "--listen", "127.0.0.1:0", "--slow=12")
			join := startProgram(t, "join", up.line(t, "shoal:"), "--listen", "127.0.0.1:0", "--slow=12")
			join.line(t, "step ")
			up.cmd.Process.Signal(os.Interrupt)
			up.end(t, patient)
			join.says(t, "this peer is alone now")
			return join
		}, closed},
		"the last one, after the other died": {func() *program {
			up := startProgram(t, "up", file, "--peers", "2", "--listen", "127.0.0.1:0", "--slow=12")
			join := startProgram(t, "join", up.line(t, "shoal:"), "--listen", "127.0.0.1:0", "--slow=12")
			join.line(t, "step ")
			up.cmd.Process.Kill()
			join.says(t, "shoal recover")
			return join
		}, os.Interrupt},
		"testnet": {func() *program { return startProgram(t, "testnet", "--run", file, "--peers", "2") }, os.Interrupt},
	} {
		t.Run(name, func(t *testing.T) {
			p := c.start()
			if !strings.HasPrefix(name, "the last one") {
				p.line(t, "step ")
			}
			p.cmd.Process.Signal(c.signal)
			p.line(t, "saved       step ")
			command := strings.TrimPrefix(p.line(t, "to resume   "), "to resume   "+cli.Invoked())
			if code := p.end(t, patient); code != exitInterrupted || p.stderr.Len() > 0 {
				t.Errorf("exit code %d, stderr %q", code, p.stderr)
			}
			if _, err := os.Stat(filepath.Join(p.cmd.Dir, "digits")); err == nil {
				t.Error("an empty model folder was left behind")
			}
			again := exec.Command("sh", "-c", "exec "+quote(self(t))+command)
			again.Dir = t.TempDir() // the command must work from any folder
			next := begin(t, again)
			if got := next.line(t, "state hash"); !strings.HasSuffix(got, hash) {
				t.Errorf("%s: %s, want %s", command, got, hash)
			}
			if !strings.Contains(command, "--out none") {
				next.line(t, "model       digits")
			}
			next.end(t, patient)
		})
	}
}

func TestResumeLineKeepsOutNone(t *testing.T) {
	parallel(t)
	p := startProgram(t, "testnet", "--run", writeRun(t, smallRun(100000)), "--peers", "1", "--out", "none")
	p.line(t, "step ")
	p.cmd.Process.Signal(os.Interrupt)
	if command := p.line(t, "to resume "); !strings.Contains(command, " --out none ") {
		t.Errorf("%s, want --out none in it", command)
	}
	p.end(t, patient)
}

// For a run without a run file, the command to resume names the data by its absolute path.
func TestStoppedRunOfData(t *testing.T) {
	tier.NeedFull(t)
	text, err := os.ReadFile("../../../examples/harbour.txt")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(self(t), "up", "--data", "harbour.txt", "--listen", "127.0.0.1:0", "--page=none", "--out", "none")
	cmd.Dir = t.TempDir()
	data := filepath.Join(cmd.Dir, "harbour.txt")
	if err := os.WriteFile(data, text, 0o600); err != nil {
		t.Fatal(err)
	}
	p := begin(t, cmd)
	p.line(t, "step ")
	p.cmd.Process.Signal(os.Interrupt)
	command := p.line(t, "to resume ")
	p.end(t, patient)
	for _, want := range []string{" up --data " + data + " ", " --checkpoint " + cmd.Dir} {
		if !strings.Contains(command, want) {
			t.Errorf("%s, want %q in it", command, want)
		}
	}
}

// A missing --checkpoint folder counts as a typo if a similar folder has the run's checkpoints. Otherwise the run
// starts from scratch.
func TestResumeFromMistypedFolder(t *testing.T) {
	run := smallRun(4)
	run.Checkpoint.Every = 2
	dir, beside := t.TempDir(), t.TempDir()
	file := filepath.Join(beside, "run.yaml")
	if err := os.Rename(writeRun(t, run), file); err != nil {
		t.Fatal(err)
	}
	up := func(checkpoint string) (int, string) {
		code, _, stderr := command(t, "up", file, "--listen", "127.0.0.1:0", "--page", "none", "--out", "none",
			"--checkpoint", checkpoint, "--resume")
		return code, stderr
	}
	kept := filepath.Join(dir, "kept-checkpoint-1")
	for _, first := range []string{kept, filepath.Join(dir, "kept-checkpoint-2"), filepath.Join(beside, "mine")} {
		if code, stderr := up(first); code != exitOK {
			t.Fatalf("the first start in %s: exit code %d, %s", first, code, stderr)
		}
	}
	for wrong, right := range map[string]string{
		filepath.Join(dir, "kept-chekpoint-1"): kept,
		filepath.Join(dir, "mine"):             filepath.Join(beside, "mine"),
	} {
		code, stderr := up(wrong)
		want := "there is no folder " + wrong + ", but " + right + " has checkpoints of this run up to step 4"
		if code != exitWrongInput || !strings.Contains(stderr, want) {
			t.Errorf("%s: exit code %d, %s", wrong, code, stderr)
		}
	}
}
