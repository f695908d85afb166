package round

import (
	"context"
	"slices"
	"time"

	"shoal/internal/island"
	"shoal/swarm"
)

// This file checks the invariants for islands in docs/internals/protocol.md, by their numbers. 8 to 10 need particular
// schedules. So TestVolunteersLeaveTheLogAlone, TestWrongVolunteer and TestOneIslandLate check them.

func (m *sim) broken(invariant int, format string, args ...any) {
	m.t.Errorf("seed %d: invariant %d: "+format, append([]any{m.seed, invariant}, args...)...)
}

func (m *sim) startAt(step int) *island.Start { return m.starts[(step+inner-1)/inner] }

// checkEntry is called by every site with every entry of the log.
func (m *sim) checkEntry(e swarm.Entry, o *Outcome, start *island.Start) {
	if o == nil {
		return
	}
	if want := m.startAt(o.Step).Hash; o.Start != want {
		m.broken(1, "the log has the start %s at step %d, want %s", o.Start, o.Step, want)
	}
	if start != nil {
		if _, err := m.rules.Assemble(o.Start, start.Position, start.Params, start.Update); err != nil {
			m.broken(1, "a site at step %d: %v", o.Step, err)
		}
	}
	m.update(func() {
		if e.View != nil && e.View.Number > m.view.Number {
			m.view = *e.View
		}
		if m.fences[e.Fence] {
			return
		}
		if m.fences[e.Fence] = true; o.Step > m.outcome.Step {
			m.commits = append(m.commits, time.Now())
			m.checkCommit(o)
		}
		if o.Step >= m.outcome.Step {
			m.outcome = *o
		}
	})
}

func (m *sim) checkCommit(o *Outcome) {
	var want []Hash
	for i := range m.islands {
		want = append(want, m.results[[2]int{m.outcome.Step, i}])
	}
	if !slices.Equal(o.Results, want) || o.Samples != int64(o.Step*m.islands) {
		m.broken(4, "the round up to step %d counts %d samples and the results %v, want %v",
			o.Step, o.Samples, o.Results, want)
	}
}

// checkBeginning is called when a device begins an island.
func (m *sim) checkBeginning(a *actor, step int) {
	m.wait(time.Millisecond) // a site tells the sim of an entry a moment after it has applied it
	m.update(func() {
		if a.step = step; step > m.outcome.Step {
			m.broken(5, "%s begins at step %d, but the log is at %d", a.name, step, m.outcome.Step)
		}
		// Each island may be checked once. Beyond that, a device may take a trial, and copy one island after another.
		if m.begun[step]++; m.begun[step] > 2*m.islands+len(m.actors)*m.islands {
			m.broken(11, "%d islands were begun at step %d", m.begun[step], step)
		}
	})
}

// checkResult is called with every result before it may be tampered with. It returns the step at which it began.
func (m *sim) checkResult(a *actor, res *island.Result) (step int) {
	m.update(func() {
		a.computed, step = a.computed+1, a.step
		if res.Header.Start != m.startAt(step).Hash {
			m.broken(5, "%s computed from a start that isn't that of step %d", a.name, step)
		}
		key := [2]int{step, res.Header.Island}
		if other, ok := m.results[key]; ok && other != res.Hash {
			m.broken(2, "island %d at step %d has two results", key[1], step)
		}
		m.results[key] = res.Hash
	})
	return step
}

// watch looks at every site regularly.
func (m *sim) watch(ctx context.Context) error {
	for pause(ctx) {
		var sites []*Site
		var committed int
		var view uint64
		m.read(func() {
			committed, view = m.outcome.Step, m.view.Number
			for _, a := range m.actors {
				if a.site != nil && !a.frozen && !a.dead {
					sites = append(sites, a.site)
				}
			}
		})
		for _, s := range sites {
			s.read(func() { m.checkSite(s, committed, view) })
		}
	}
	return nil
}

func (m *sim) checkSite(s *Site, committed int, view uint64) {
	if s.outcome == nil || s.closed {
		return
	}
	if step := s.start.Position.Step; step > s.outcome.Step {
		m.broken(3, "%s has the start of step %d, but its log is at %d", s.self.Peer, step, s.outcome.Step)
	}
	if s.view.Number == view && !s.newcomers && s.start.Position.Step < committed-inner {
		m.broken(7, "%s is at step %d, and the log at %d", s.self.Peer, s.start.Position.Step, committed)
	}
	if len(s.round.results) > m.islands+1 || len(s.recent) > keptUpdates { // one may be a wrong device's
		m.broken(7, "%s holds %d results and %d updates", s.self.Peer, len(s.round.results), len(s.recent))
	}
	m.checkIdle(s)
}

// checkIdle looks for an idle site beside an island that nobody has and nobody computes.
func (m *sim) checkIdle(s *Site) {
	waits := false
	if s.computes() && s.plan.Start == s.start.Hash && !s.plan.Waiting && s.device.activity.Task.Serial == 0 {
		for i, c := range s.plan.Islands {
			begun := false
			for _, t := range s.plan.Tasks {
				begun = begun || t.Island == i
			}
			own := slices.ContainsFunc(s.round.claims, func(c claim) bool { return c.Island == i && c.By == s.self })
			waits = waits || c.Holder == "" && !begun && !own
		}
	}
	switch since, was := m.idleFrom[s]; {
	case !waits:
		delete(m.idleFrom, s)
	case !was:
		m.idleFrom[s] = time.Now()
	case time.Since(since) > time.Second && s.view.Rank == 0: // other sites may have lost the board
		m.broken(6, "%s is idle beside an island that nobody computes", s.self.Peer)
		delete(m.idleFrom, s)
	}
}
