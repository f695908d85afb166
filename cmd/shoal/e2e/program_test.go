//go:build unix

package e2e

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"shoal"
	"shoal/testnet"
)

// name returns the program's short peer id.
func (p *program) name(t *testing.T) string {
	t.Helper()
	return strings.TrimSpace(strings.TrimPrefix(p.line(t, "this is peer "), "this is peer "))
}

// lost waits until the program says that a peer was lost.
func (p *program) lost(t *testing.T, name string) {
	t.Helper()
	p.find(t, "says that "+name+" was lost", func(line string) bool {
		return strings.Contains(line, name+" (rank ") && strings.Contains(line, " lost")
	})
}

// status runs `shoal status` for the program, in the same network namespace.
func (p *program) status(t *testing.T) *shoal.Status {
	t.Helper()
	s, err := p.tryStatus(t)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func (p *program) tryStatus(t *testing.T) (*shoal.Status, error) {
	t.Helper()
	where := p.cmd.Args[:max(0, slices.Index(p.cmd.Args, self(t)))] // a pasted line has it within an argument
	args := append(slices.Clone(where), self(t), "status", "--json", "--pid", strconv.Itoa(p.cmd.Process.Pid))
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Env = p.cmd.Env
	out, err := cmd.Output()
	if err != nil {
		if exit, ok := err.(*exec.ExitError); ok {
			err = fmt.Errorf("%w: %s", err, exit.Stderr)
		}
		return nil, err
	}
	s := new(shoal.Status)
	return s, json.Unmarshal(out, s)
}

// until polls the program's status until fits returns true.
func (p *program) until(t *testing.T, what string, fits func(*shoal.Status) bool) *shoal.Status {
	t.Helper()
	deadline := time.After(patient)
	for {
		s, err := p.tryStatus(t) // fails until the peer has joined
		if err == nil && fits(s) {
			return s
		}
		select {
		case <-p.exited:
			t.Fatalf("it ended before %s; stderr: %s", what, p.stderr)
		case <-deadline:
			t.Fatalf("timed out waiting until %s: %+v, %v; stderr: %s", what, s, err, p.stderr)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// safe waits until the run can survive the given number of simultaneous deaths.
func (p *program) safe(t *testing.T, deaths int) *shoal.Status {
	t.Helper()
	return p.until(t, fmt.Sprintf("the run survives %d deaths", deaths),
		func(s *shoal.Status) bool { return s.Survives >= deaths && s.Step > 0 })
}

// after waits until the program has committed the given number of additional steps.
func (p *program) after(t *testing.T, steps int) *shoal.Status {
	t.Helper()
	first := p.status(t)
	return p.until(t, fmt.Sprintf("%d steps more are done", steps),
		func(s *shoal.Status) bool { return s.Step >= first.Step+steps })
}

// said returns the unread lines of output without blocking.
func (p *program) said() (lines []string) {
	for {
		select {
		case line, ok := <-p.stdout:
			if !ok {
				return lines
			}
			lines = append(lines, line)
		default:
			return lines
		}
	}
}

// paced returns a run, its hash, and a --slow flag with which n peers take at least the given time on any machine.
func paced(t *testing.T, n int, atLeast time.Duration) (run *shoal.RunFile, hash, slow string) {
	t.Helper()
	run = smallRun(400)
	var steps []time.Duration
	var last time.Duration
	one := runTestnet(t, testnet.Config{RunFile: run, Peers: 1, Progress: func(p shoal.Progress) {
		if p.Phase == shoal.Training {
			steps, last = append(steps, p.Elapsed-last), p.Elapsed
		}
	}})
	// --slow multiplies processor time, which load doesn't change. The quick steps show that time: the others also waited
	// for a core, and would give too small a factor on a busy machine.
	slices.Sort(steps)
	alone := steps[len(steps)/4] * time.Duration(run.Train.Steps)
	factor := max(1, atLeast.Seconds()*float64(n)/alone.Seconds())
	t.Logf("%d steps take %v alone; %.1f s here", len(steps), alone, one.WallSeconds)
	return run, one.StateHash, fmt.Sprintf("--slow=%.1f", factor)
}
