package testnet

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"shoal/internal/data"
	"shoal/internal/median"
	"shoal/internal/task"
	"shoal/report"
	"shoal/runfile"
)

// needs returns the first step (from 1) that can't be committed until the loss of the victim is handled.
func (h *injection) needs() int {
	if slices.Contains(afterCommit, h.phase) {
		return h.step + 1
	}
	return h.step
}

// recoveryTime returns the time from a fault until a survivor first commits a step without the victim. For a Join, it
// is the time from the start of the process to its first commit. The bool is false if there was no such commit.
func recoveryTime(h *injection, peers []*peerState) (time.Duration, bool) {
	first := int64(math.MaxInt64)
	for _, p := range peers {
		if (p == h.victim) != (h.Kind == Join) {
			continue
		}
		later, _ := slices.BinarySearchFunc(p.commits, h.at+1,
			func(c commit, at int64) int { return cmp.Compare(c.wall, at) })
		for _, c := range p.commits[later:] {
			if h.Kind == Join || c.step >= h.needs() {
				first = min(first, c.wall)
				break
			}
		}
	}
	return time.Duration(first - h.at), first < math.MaxInt64
}

// results returns a report row for each fault that fired. want gives the expected samples in a step (from 1).
func (n *network) results(first, last int, want func(step int) int64) []report.Fault {
	list := slices.DeleteFunc(slices.Clone(n.injections), func(h *injection) bool { return !h.fired })
	slices.SortStableFunc(list, func(a, b *injection) int { return cmp.Compare(a.at, b.at) })
	rows := make([]report.Fault, len(list))
	for i, h := range list {
		rows[i] = report.Fault{Kind: h.Kind, Peer: h.victim.peer, Role: h.Role, Phase: h.phase, Step: h.step,
			NextCommitMS: report.Number(math.NaN())}
		if took, ok := recoveryTime(h, n.peers); ok {
			rows[i].NextCommitMS = report.Number(math.Round(float64(took)/1e4) / 100)
		}
	}
	if len(rows) > 0 {
		count(rows, list, n.peers, first, last, want)
	}
	return rows
}

// count charges each fault with the steps and samples that were lost or doubled before the next fault. Anything before
// the first fault is charged to the first. Steps that were rolled back count as lost, even though they were committed
// again.
func count(rows []report.Fault, list []*injection, peers []*peerState, first, last int, want func(step int) int64) {
	steps := tally(peers)
	at := list[0].at
	for step := first; step <= last; step++ {
		s, ok := steps[step]
		if ok {
			at = s.at
		}
		i := max(0, before(list, at)-1)
		if ok && s.undone > 0 {
			r := &rows[max(0, before(list, s.back)-1)]
			r.StepsLost += s.undone
			r.SamplesLost += int64(s.undone) * want(step)
		}
		switch r := &rows[i]; {
		case !ok:
			r.StepsLost++
			r.SamplesLost += want(step)
		case s.known:
			r.SamplesLost += max(0, want(step)-s.least)
			r.SamplesDoubled += max(0, s.most-want(step))
		}
	}
}

// before counts the faults that fired before the given time.
func before(list []*injection, at int64) int {
	i, _ := slices.BinarySearchFunc(list, at, func(h *injection, at int64) int { return cmp.Compare(h.at, at) })
	return i
}

// stepTally combines all peers' reports of one step.
type stepTally struct {
	at          int64 // time of the earliest report
	known       bool  // some peer knows the step's sample count
	least, most int64
	undone      int   // how often the step was rolled back
	back        int64 // time of the last rollback
}

// tally combines the peers' reports by step. A step's sample count is the increase in a peer's running total. So a
// peer's first step after joining or rolling back shows only that the step was committed.
func tally(peers []*peerState) map[int]*stepTally {
	steps := map[int]*stepTally{}
	for _, p := range peers {
		mine, undone := map[int]int64{}, map[int]int{}
		var prev commit
		for i, c := range p.commits {
			s := steps[c.step]
			if s == nil {
				s = &stepTally{at: c.wall}
				steps[c.step] = s
			}
			s.at = min(s.at, c.wall)
			if i > 0 && c.step <= prev.step && c.samples <= prev.samples { // a rollback restarts the total at 0
				for step := c.step; step <= prev.step; step++ {
					if old := steps[step]; old != nil {
						undone[step]++
						old.undone, old.back = max(old.undone, undone[step]), max(old.back, c.wall)
						delete(mine, step)
					}
				}
				prev = c
				continue
			}
			if next := c.step == prev.step+1 || i > 0 && c.step <= prev.step; next && c.samples >= prev.samples {
				mine[c.step] += c.samples - prev.samples
			}
			prev = c
		}
		for step, samples := range mine {
			s := steps[step]
			if !s.known {
				s.known, s.least, s.most = true, samples, samples
			}
			s.least, s.most = min(s.least, samples), max(s.most, samples)
		}
	}
	return steps
}

// batches returns a function that gives the number of samples in each step (from 1) of a run.
func batches(ctx context.Context, r *runfile.Run, checkpoints string) (func(step int) int64, error) {
	t, err := task.New(ctx, *r, task.Inputs{DataOnly: true, Resume: checkpoints})
	if err != nil {
		return nil, fmt.Errorf("testnet: %w", err)
	}
	defer t.Close()
	n := t.Data.Len()
	return func(step int) int64 {
		epoch := data.StepsPerEpoch(n, r.Train.Batch)
		if epoch == 0 {
			return 0
		}
		return int64(min(r.Train.Batch, n-(step-1)%epoch*r.Train.Batch))
	}, nil
}

// medianStep returns the median time between commits on the peer that saw the most commits.
func medianStep(peers []*peerState) time.Duration {
	var most []commit
	for _, p := range peers {
		if len(p.commits) > len(most) {
			most = p.commits
		}
	}
	if len(most) < 2 {
		return 0
	}
	gaps := make([]float64, 0, len(most)-1)
	for i := range most[1:] {
		gaps = append(gaps, float64(most[i+1].wall-most[i].wall))
	}
	return time.Duration(median.High(gaps))
}

// series holds measurements y, each taken after x faults of a soak.
type series struct{ x, y []float64 }

func (s *series) add(x, y float64) { s.x, s.y = append(s.x, x), append(s.y, y) }

// slope fits a least-squares line to the second half of the series. It returns the growth per 100 faults relative to
// the mean, or 0 if there are too few points.
func (s *series) slope() float64 {
	x, y := s.x[len(s.x)/2:], s.y[len(s.y)/2:]
	slope, mean := fitLine(x, y)
	if mean == 0 {
		return 0
	}
	return 100 * slope / mean
}
