package testnet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"shoal"
	"shoal/report"
)

// Cell is one fault of the matrix: a peer that has Role is killed, or stopped for good, in Phase.
type Cell struct{ Kind, Role, Phase string }

func (c Cell) String() string { return fmt.Sprintf("%s %s in %s", c.Kind, c.Role, c.Phase) }

// matrixPhases are the phases of the matrix, in the order of a step.
var matrixPhases = []string{
	"gather", "forward", "backward", "reduce", "ready", "commit", "update", "fill", "checkpoint",
}

// Cells returns every cell of the matrix, including the impossible ones.
func Cells() (all []Cell) {
	for _, kind := range []string{Kill, Stop} {
		for _, role := range []string{"owner", "backup", "leader", "joiner", "donor"} {
			for _, phase := range matrixPhases {
				all = append(all, Cell{kind, role, phase})
			}
		}
	}
	return all
}

// Impossible returns the reason why the cell can never occur, or "" if it can.
func (c Cell) Impossible() string {
	if c.Role == "joiner" && c.Phase == "checkpoint" {
		return "a peer that is still being filled owns nothing to save"
	}
	return ""
}

// limit returns how long the survivors may take to recover, not counting the step that they then commit.
func (c Cell) limit() time.Duration {
	if c.Kind == Stop {
		return 4 * time.Second
	}
	return 2 * time.Second
}

// Outcome is the result of testing a cell.
type Outcome struct {
	Cell
	Peer, At int           // the victim's number, and the step that it computed
	Next     time.Duration // from the signal to the next commit on a survivor
	Step     time.Duration // median time of a step of that run
	Fault    report.Fault  // the row of the run's report
	Problem  string        // which promise was broken; empty if none
}

// Limit returns the maximum allowed value of Next.
func (o *Outcome) Limit() time.Duration { return o.limit() + o.Step }

// Matrix tests cells, several per run, and compares each run with an undisturbed one.
type Matrix struct {
	Program string // same as Config.Program
	Kernel  string
	Verbose io.Writer
	OnCell  func(Outcome) // called with each outcome; may be nil
}

// MatrixPeers is the number of peers between faults.
const MatrixPeers = 5

const (
	matrixMaxPeers = 7   // maximum number of processes
	matrixRound    = 10  // cells per run
	matrixSteps    = 120 // steps per cell
	matrixPace     = 5   // slowdown factor, so that those steps take seconds
	matrixEvery    = 1   // steps between checkpoints, in runs that save any
)

// round is one run of the matrix.
type round struct {
	cells    []Cell // still to do
	outcomes []*Outcome
	hit      []*injection // parallel to outcomes
}

// Run tests the cells and returns their outcomes in the same order. It skips impossible cells. An error means that
// testing could not continue. A broken promise is reported in Outcome.Problem instead.
func (m *Matrix) Run(ctx context.Context, cells []Cell) (done []Outcome, err error) {
	var plain, saving []Cell
	for _, c := range cells {
		switch {
		case c.Impossible() != "":
		case c.Phase == "checkpoint":
			saving = append(saving, c)
		default:
			plain = append(plain, c)
		}
	}
	hashes := map[int]string{} // hashes of undisturbed runs, by number of steps
	for _, left := range [][]Cell{plain, saving} {
		for len(left) > 0 {
			run := tiny(matrixSteps * (min(matrixRound, len(left)) + 2))
			if hashes[run.Train.Steps] == "" {
				one, err := Run(ctx, Config{RunFile: run, Peers: 1, Program: m.Program, Kernel: m.Kernel, Verbose: m.Verbose})
				if err != nil {
					return done, fmt.Errorf("the reference run without faults: %w", err)
				}
				hashes[run.Train.Steps] = one.StateHash
			}
			got, rest, err := m.round(ctx, run, left, hashes[run.Train.Steps])
			if err != nil {
				return done, err
			}
			done, left = append(done, got...), rest
		}
	}
	order := func(o Outcome) int { return slices.Index(cells, o.Cell) }
	slices.SortStableFunc(done, func(a, b Outcome) int { return order(a) - order(b) })
	return done, nil
}

// round tests as many cells as fit into one run, at least one, and returns the rest as left.
func (m *Matrix) round(
	ctx context.Context, run *shoal.RunFile, cells []Cell, want string,
) (done []Outcome, left []Cell, err error) {
	now := min(matrixRound, len(cells))
	t := &round{cells: cells[:now]}
	cfg := Config{RunFile: run, Peers: MatrixPeers, Program: m.Program, Kernel: m.Kernel, Verbose: m.Verbose,
		pace: matrixPace}
	if cells[0].Phase == "checkpoint" {
		saving := *run
		saving.Checkpoint.Every = matrixEvery
		cfg.RunFile = &saving
		if cfg.Checkpoint, err = os.MkdirTemp("", "shoal-faults-"); err != nil {
			return nil, nil, fmt.Errorf("testnet: %w", err)
		}
		defer os.RemoveAll(cfg.Checkpoint)
	}
	if err := cfg.Validate(); err != nil {
		return nil, nil, err
	}
	r, failed := launch(ctx, cfg, t.drive)
	if ctx.Err() != nil {
		return nil, nil, context.Cause(ctx)
	}
	if r == nil && len(t.outcomes) == 0 {
		return nil, nil, fmt.Errorf("a run of the matrix: %w", failed)
	}
	again := t.judge(r, failed, want)
	for _, o := range t.outcomes {
		done = append(done, *o)
		if m.OnCell != nil {
			m.OnCell(*o)
		}
	}
	return done, slices.Concat(again, t.cells, cells[now:]), nil
}

// drive tests one cell after another until the run ends.
func (t *round) drive(ctx context.Context, n *network) error {
	if err := n.begin(ctx); err != nil {
		return err
	}
	for len(t.cells) > 0 {
		if err := n.restored(ctx, n.step+5); err != nil {
			return err
		}
		if n.over() {
			break
		}
		if err := t.cell(ctx, n); err != nil {
			return err
		}
	}
	err := n.pump(ctx, func() bool { return false })
	step := medianStep(n.peers)
	for _, o := range t.outcomes {
		o.Step = step
	}
	return err
}

// errNobody means that no peer reached the cell's phase in the cell's role.
var errNobody = errors.New("no peer reached that point")

// cell tests the next cell. If the run ends first, the cell stays in the queue.
func (t *round) cell(ctx context.Context, n *network) error {
	o := &Outcome{Cell: t.cells[0], Step: medianStep(n.peers)}
	h, err := t.strike(ctx, n, o.Cell)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil:
		o.Problem = err.Error()
	case n.over() && !n.recovered(h):
		return nil
	default:
		o.Next, _ = recoveryTime(h, n.peers)
	}
	t.cells, t.outcomes, t.hit = t.cells[1:], append(t.outcomes, o), append(t.hit, h)
	if err != nil && !errors.Is(err, errNobody) {
		return err
	}
	if h.victim != nil {
		o.Peer, o.At = h.victim.peer, h.step
		if h.victim.fate == stopped { // the others have moved on, and the victim must not come back
			h.victim.fate = killed
			h.victim.kill()
		}
	}
	for len(n.alive()) < MatrixPeers && !n.over() {
		if err := n.joinNow(); err != nil {
			return err
		}
	}
	return nil
}

// strike hits the cell's victim. Joiners, donors and fills exist only during a join, so it starts a peer for those.
func (t *round) strike(ctx context.Context, n *network, c Cell) (*injection, error) {
	f := Fault{Kind: c.Kind, Role: c.Role, Phase: c.Phase, Step: n.step + 1}
	h := n.arm(f)
	joins := c.Role == "joiner" || c.Role == "donor" || c.Phase == "fill"
	for {
		if joins {
			if err := n.joinNow(); err != nil {
				return h, err
			}
		}
		fired, err := n.pumpFor(ctx, reachWithin, func() bool { return h.fired })
		if err != nil || n.over() {
			return h, err
		}
		if fired {
			break
		}
		if !joins || n.processes() >= matrixMaxPeers {
			n.disarm(h)
			return h, fmt.Errorf("testnet: %w: %s", errNobody, n.describe())
		}
	}
	recovered, err := n.pumpFor(ctx, recoverWithin, func() bool { return n.recovered(h) })
	if err == nil && !recovered && !n.over() {
		err = fmt.Errorf("testnet: no step was committed for %v: %s", recoverWithin, n.describe())
	}
	return h, err
}

// judge sets each outcome's Problem after the run has ended. If the run failed, it blames the last fault and returns
// the earlier cells for a retry, because there is no hash to check them against.
func (t *round) judge(r *shoal.Report, failed error, want string) (again []Cell) {
	if r == nil {
		last := len(t.outcomes) - 1
		if t.outcomes[last].Problem == "" {
			t.outcomes[last].Problem = fmt.Sprintf("the run failed afterwards: %v", failed)
		}
		var bad []*Outcome
		for _, o := range t.outcomes {
			if o.Problem == "" {
				again = append(again, o.Cell)
				continue
			}
			bad = append(bad, o)
		}
		t.outcomes = bad
		return again
	}
	for i, o := range t.outcomes {
		if o.Problem != "" {
			continue
		}
		h := t.hit[i]
		row := slices.IndexFunc(r.Faults, func(f report.Fault) bool { return f.Kind == h.Kind && f.Peer == h.victim.peer })
		if row >= 0 {
			o.Fault = r.Faults[row]
		}
		o.Problem = o.problem(row >= 0, r.StateHash == want)
	}
	return nil
}

// problem describes the promises that an outcome breaks, or returns "".
func (o *Outcome) problem(counted, equal bool) string {
	var list []error
	if !counted {
		list = append(list, errors.New("the report lacks it"))
	}
	if o.Next > o.Limit() {
		list = append(list, fmt.Errorf("the next commit took %v, the limit is %v",
			o.Next.Round(time.Millisecond), o.Limit().Round(time.Millisecond)))
	}
	if f := &o.Fault; f.StepsLost+int(f.SamplesLost)+int(f.SamplesDoubled) != 0 {
		list = append(list,
			fmt.Errorf("%d steps and %d samples were lost, %d samples doubled", f.StepsLost, f.SamplesLost, f.SamplesDoubled))
	}
	if !equal {
		list = append(list, errors.New("the state hash differs from an undisturbed run's"))
	}
	if len(list) == 0 {
		return ""
	}
	return errors.Join(list...).Error()
}
