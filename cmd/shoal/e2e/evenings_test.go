//go:build unix

package e2e

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"shoal/internal/testing/tier"

	"shoal"
)

var evenings = flag.Int("evenings", 200, "number of seeded evenings in TestEvenings")

// Each evening has one to three laptops, which are stopped, killed, frozen and paused in any order and phase. The next
// day their users type only what was printed. The hash is always right, and polite stops lose at most one step.
func TestEvenings(t *testing.T) {
	tier.NeedLong(t)
	const steps = 80
	runs := []*shoal.RunFile{smallRun(steps), smallRun(steps), islandRun(steps),
		adapterRun(t, downloaded(t, "llama"), "fp32", steps), smallRun(steps), smallRun(steps)}
	runs[1].Mesh.Backups, runs[3].Mesh.Standby = 0, "never"
	runs[4].Mesh.Strategy, runs[5].Mesh.Strategy, runs[5].Mesh.Backups = "pipeline", "pipeline", 0
	var hashes []string
	for _, run := range runs {
		run.Train.EvalEvery = 20
		hashes = append(hashes, upAlone(t, run).StateHash)
	}
	for seed := range *evenings {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			e := &evening{t: t, rng: rand.New(rand.NewPCG(uint64(seed), 41)), hash: hashes[seed%len(runs)]}
			e.laptops, e.polite = []laptop{newLaptop(t), newLaptop(t), newLaptop(t)}[:1+e.rng.IntN(3)], e.rng.IntN(2) == 0
			up := func() *program {
				return e.laptops[0].up(t, runs[seed%len(runs)], len(e.laptops), "--save-every=1s", "--slow=30")
			}
			e.all = withFriends(t, e.laptops, up(), "--slow=30")
			e.pass()
			if e.end(); !e.finished {
				e.nextDay(up)
			}
		})
	}
}

// An evening is the time from a run's start until all its processes have ended.
type evening struct {
	t       *testing.T
	rng     *rand.Rand
	hash    string
	polite  bool // nobody is killed or frozen
	laptops []laptop
	all     []*program

	begun    bool   // all peers were training when the first one was stopped
	reached  int    // the last step that any peer has named
	resume   string // the starter's command, if it has printed one
	finished bool   // some peer has seen the end of the run
}

// wait lets up to limit pass. Faults must come at any moment, not only when something is printed.
func (e *evening) wait(limit time.Duration) { <-time.After(time.Duration(e.rng.Int64N(int64(limit)))) }

// pass lets the run get anywhere between the arrival of the peers and its end.
func (e *evening) pass() {
	if e.begun = e.rng.IntN(8) > 0; !e.begun {
		e.wait(time.Second)
		return
	}
	for _, p := range e.all {
		e.read(p.line(e.t, "step "))
	}
	e.wait(6 * time.Second)
}

// end gets rid of all peers, and reads what they have said.
func (e *evening) end() {
	signals := []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, 0, syscall.SIGKILL, syscall.SIGSTOP}
	if e.polite {
		signals = signals[:4]
	}
	var later []*program
	for _, i := range e.rng.Perm(len(e.all)) {
		p, signal := e.all[i], signals[e.rng.IntN(len(signals))]
		e.t.Logf("peer %d gets signal %d", i, signal)
		if signal == 0 { // it is too early or too late for a pause if this fails
			paused := e.laptops[i].begin(e.t, exec.Command(self(e.t), "pause")).end(e.t, patient) == exitOK
			if paused && e.polite && e.begun {
				break
			}
		}
		if p.cmd.Process.Signal(signal); signal == 0 || signal == syscall.SIGSTOP {
			later = append(later, p)
		} else if e.rng.IntN(3) == 0 { // the others go on without it
			p.end(e.t, patient)
		}
		e.wait([]time.Duration{time.Millisecond, 300 * time.Millisecond, 4 * time.Second}[e.rng.IntN(3)])
	}
	for _, p := range later {
		p.cmd.Process.Signal(syscall.SIGCONT)
		e.wait(time.Second)
		p.cmd.Process.Signal(syscall.SIGINT)
	}
	for i, p := range e.all {
		code := p.end(e.t, patient)
		for line := range p.stdout {
			e.t.Logf("peer %d: %s", i, line)
			if e.read(line); i == 0 && strings.HasPrefix(line, "to resume ") {
				e.resume = line
			}
		}
		e.t.Logf("peer %d: exit code %d, %s", i, code, p.stderr)
		crashed := strings.Contains(p.stderr.String(), "goroutine ")
		if crashed || e.polite && e.begun && !e.finished && code != exitInterrupted {
			e.t.Errorf("peer %d has not ended well", i)
		}
	}
}

var namesStep = regexp.MustCompile(`^(?:saved +(?:a part of )?step|step|resuming from the checkpoint of step) (\d+)`)

func stepIn(line string) (step int) {
	if m := namesStep.FindStringSubmatch(line); m != nil {
		step, _ = strconv.Atoi(m[1])
	}
	return step
}

func (e *evening) read(line string) {
	e.reached = max(e.reached, stepIn(line))
	if hash, ok := strings.CutPrefix(line, "state hash  "); ok {
		if e.finished = true; hash != e.hash {
			e.t.Errorf("the run has ended with %s, want %s", hash, e.hash)
		}
	}
}

// nextDay finishes the run. A starter that was told no command types yesterday's, and follows any advice.
func (e *evening) nextDay(up func() *program) {
	t := e.t
	if e.resume == "" {
		again := up()
		if line := again.line(t, "to go on from there", "shoal:"); !strings.HasPrefix(line, "shoal:") {
			e.resume = line
		}
		again.cmd.Process.Signal(syscall.SIGINT)
		again.end(t, patient)
	}
	var first *program
	if e.resume == "" {
		first = up()
	} else {
		first = e.laptops[0].paste(t, e.resume)
	}
	e.t.Log(cmp.Or(e.resume, "the run starts again"))
	all, from := withFriends(t, e.laptops, first), 0
	first.find(t, "shows training", func(line string) bool {
		if t.Log(line); strings.HasPrefix(line, "resuming from") {
			from = stepIn(line)
		}
		return from > 0 || strings.HasPrefix(line, "step ")
	})
	if e.polite && from < e.reached-1 {
		t.Errorf("resumed from step %d, but the run had reached %d", from, e.reached)
	}
	ends(t, e.hash, all...)
}
