//go:build unix

package main

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"shoal"
)

// laptop is a machine with folders of its own. Its peers listen on loopback.
type laptop struct{ dir string }

func newLaptop(t *testing.T) laptop { return laptop{t.TempDir()} }

func (l laptop) begin(t *testing.T, cmd *exec.Cmd) *program {
	t.Helper()
	cmd.Dir, cmd.Env = l.dir, append(os.Environ(), "HOME="+l.dir, "XDG_CACHE_HOME="+l.dir+"/.cache", "TMPDIR="+l.dir,
		"XDG_CONFIG_HOME="+l.dir+"/.config")
	return begin(t, cmd)
}

func (l laptop) start(t *testing.T, args ...string) *program {
	t.Helper()
	return l.begin(t, exec.Command(self(t), append(args, "--listen=127.0.0.1:0", "--page=none", "--cores=1")...))
}

// paste runs a command line that the program has printed.
func (l laptop) paste(t *testing.T, line string) *program {
	t.Helper()
	_, command, _ := strings.Cut(line, invoked())
	return l.begin(t, exec.Command("sh", "-c", "exec "+quote(self(t))+command))
}

func (l laptop) pause(t *testing.T) {
	t.Helper()
	l.begin(t, exec.Command(self(t), "pause")).line(t, "pausing ")
}

func (l laptop) find(pattern string) []string {
	list, _ := filepath.Glob(filepath.Join(l.dir, pattern))
	return list
}

// Nobody gives a flag for checkpoints. A friend pauses the run, and it goes on the next day. What nobody asked for is
// gone at the end.
func TestPauseCommand(t *testing.T) {
	parallel(t)
	const steps = 150
	hash, mine, friend := undisturbed(t, steps), newLaptop(t), newLaptop(t)
	file := writeRun(t, smallRun(steps))
	up := mine.start(t, "up", file, "--peers", "2", "--slow=12")
	join := friend.start(t, "join", up.line(t, "shoal:"), "--slow=12")
	up.line(t, "saving a checkpoint every 10m")
	join.line(t, "step ")
	friend.begin(t, exec.Command(self(t), "pause")).line(t, "pausing digits after step ")
	if saved := up.line(t, "saved       step "); !strings.HasSuffix(saved, " in digits-checkpoint") {
		t.Errorf("the starter says: %s", saved)
	}
	if saved := join.line(t, "saved       step "); !strings.Contains(saved, "/shoal/checkpoints/run-") {
		t.Errorf("the friend says: %s", saved)
	}
	up.end(t, patient)
	join.end(t, patient)

	afresh := mine.start(t, "up", file, "--peers", "2")
	afresh.line(t, "starting afresh, although digits-checkpoint has step ")
	again := afresh.line(t, "to go on from there")
	afresh.cmd.Process.Kill()
	up = mine.paste(t, again)
	join = friend.start(t, "join", up.line(t, "shoal:"))
	up.line(t, "resuming from the checkpoint of step ")
	ends(t, hash, up, join)
	if left := friend.find("*/shoal/checkpoints/*"); len(left) > 0 {
		t.Errorf("the friend still has %v", left)
	}
}

// Ctrl-C of `shoal train` pauses its helper too. The same command goes on, and measures and chooses nothing.
func TestTrainGoesOn(t *testing.T) {
	needLong(t)
	t.Parallel()
	mine, train := newLaptop(t), []string{"train", "notes.txt", "--steps=40"}
	saveAs(t, mine.dir, "notes.txt", strings.Repeat("High tide at noon.\n", 3000))
	first := mine.start(t, append(train, "--peers=2")...)
	join := newLaptop(t).start(t, "join", first.line(t, "shoal:"))
	first.line(t, "step 1/")
	first.cmd.Process.Signal(os.Interrupt)
	first.line(t, "saved       step ")
	join.line(t, "saved       step ")
	first.end(t, patient)
	second := mine.start(t, train...)
	if line := second.line(t, ""); !strings.HasPrefix(line, "going on    from step ") {
		t.Fatalf("it begins with %q", line)
	}
	hash := strings.Fields(second.line(t, "state hash"))[2]
	second.end(t, patient)
	if left := mine.find("*-checkpoint*"); len(left) > 0 {
		t.Errorf("%v is left", left)
	}
	ends(t, hash, mine.start(t, "up", "notes.yaml"))
}

// All three peers lose power, and the friends' disks are wiped. The starter has fetched their files.
func TestPowerCut(t *testing.T) {
	needLong(t)
	t.Parallel()
	const steps = 600
	hash, mine := undisturbed(t, steps), newLaptop(t)
	file := writeRun(t, smallRun(steps))
	all := []*program{mine.start(t, "up", file, "--peers", "3", "--save-every", "1s", "--slow=20")}
	link := all[0].line(t, "shoal:")
	all = append(all, newLaptop(t).start(t, "join", link), newLaptop(t).start(t, "join", link))
	all[0].find(t, "comes after a whole checkpoint", func(string) bool {
		c := newest(filepath.Join(mine.dir, "digits-checkpoint"))
		return c != nil && c.Verify(t.Context()) == nil
	})
	for _, p := range all {
		p.cmd.Process.Kill()
	}
	for _, p := range all {
		p.end(t, patient)
	}
	alone := mine.start(t, "up", file, "--checkpoint", "digits-checkpoint", "--resume")
	alone.line(t, "resuming from the checkpoint of step ")
	ends(t, hash, alone)
}

// A run that diverges on islands fails, however short its rounds are.
func TestDivergesOnIslands(t *testing.T) {
	parallel(t)
	run := islandRun(300)
	run.Train.LR, run.Train.WeightDecay, run.Train.Schedule, run.Train.Inner = 100, 1, "constant", 10
	newLaptop(t).start(t, "up", writeRun(t, run)).refused(t, "gradients are not finite")
}

var evenings = flag.Int("evenings", 12, "number of seeded evenings in TestEvenings")

var savedStep = regexp.MustCompile(`^(?:saved +(?:a part of )?step|step|resuming from the checkpoint of step) (\d+)`)

// Each evening has one to three laptops, and ends with polite signals or a pause in any order. The next day the
// starter pastes its command and the friends join. No committed step is computed again, and the hash is right.
func TestEvenings(t *testing.T) {
	needLong(t)
	const steps = 240
	runs := []*shoal.RunFile{smallRun(steps), smallRun(steps), islandRun(steps)}
	runs[1].Mesh.Backups = 0
	var hashes []string
	for _, run := range runs {
		hashes = append(hashes, upAlone(t, run).StateHash)
	}
	for seed := range *evenings {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			rng, kind := rand.New(rand.NewPCG(uint64(seed), 41)), seed%len(runs)
			laptops := []laptop{newLaptop(t), newLaptop(t), newLaptop(t)}[:1+rng.IntN(3)]
			withFriends := func(up *program, flags ...string) []*program {
				all, link := []*program{up}, up.line(t, "shoal:")
				for _, l := range laptops[1:] {
					all = append(all, l.start(t, append([]string{"join", link}, flags...)...))
				}
				return all
			}
			all := withFriends(laptops[0].start(t, "up", writeRun(t, runs[kind]), "--peers", fmt.Sprint(len(laptops)),
				"--save-every=1s", "--slow=30"), "--slow=30")
			for _, p := range all {
				p.line(t, "step ")
			}
			reached, resume := endEvening(t, rng, laptops, all)
			all = withFriends(laptops[0].paste(t, resume))
			from, _ := strconv.Atoi(savedStep.FindStringSubmatch(all[0].line(t, "resuming from the checkpoint"))[1])
			if from < reached-1 {
				t.Errorf("resumed from step %d, but the run had reached %d", from, reached)
			}
			ends(t, hashes[kind], all...)
		})
	}
}

// endEvening stops all peers. It returns the last step that any of them has named, and the starter's command to resume.
func endEvening(t *testing.T, rng *rand.Rand, laptops []laptop, all []*program) (reached int, resume string) {
	if rng.IntN(3) == 0 {
		laptops[rng.IntN(len(all))].pause(t)
	} else {
		for _, i := range rng.Perm(len(all)) {
			all[i].cmd.Process.Signal([]os.Signal{os.Interrupt, syscall.SIGTERM}[rng.IntN(2)])
			if rng.IntN(2) == 0 { // the others go on without it for a moment
				all[i].end(t, patient)
			}
		}
	}
	for i, p := range all {
		if code := p.end(t, patient); code != exitInterrupted {
			t.Errorf("peer %d: exit code %d, %s", i, code, p.stderr)
		}
		for line := range p.stdout {
			t.Logf("peer %d: %s", i, line)
			if m := savedStep.FindStringSubmatch(line); m != nil {
				step, _ := strconv.Atoi(m[1])
				reached = max(reached, step)
			}
			if i == 0 && strings.HasPrefix(line, "to resume ") {
				resume = line
			}
		}
	}
	if resume == "" {
		t.Fatal("the starter has not said how to resume")
	}
	return reached, resume
}
