package session

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"shoal/fsdp"
	"shoal/internal/task"
	"shoal/internal/work"
)

func (s *session) inputs() task.Inputs {
	in := s.cfg.Inputs()
	in.Progress = s.onWork()
	return in
}

// onWork returns Config.OnWork. Without it, slow work is told in notices.
func (s *session) onWork() work.Listener {
	if s.cfg.OnWork != nil {
		return s.cfg.OnWork
	}
	var mu sync.Mutex
	var last string
	var told time.Time
	return func(what string, done, total int64) {
		mu.Lock()
		defer mu.Unlock()
		if done >= total {
			last = ""
		} else if what != last {
			last, told = what, time.Now()
		} else if time.Since(told) >= transferEvery {
			told = time.Now()
			s.notice("%s: %d%%", what, 100*done/total)
		}
	}
}

// A stepBar tells how far this peer has come in a step, by the stages that it has computed.
type stepBar struct {
	tell   work.Listener
	stages int64
	frozen int64 // the first stages, which have no backward pass

	mu          sync.Mutex
	computed    int    // the last step that was begun, from 1
	what        string // "" between steps
	done, total int64
	backward    bool
	evaluating  bool // its passes are no step's
}

// withStepBar returns a function for fsdp.Config.At that also calls at, which may be nil.
func withStepBar(s *session, at func(fsdp.Point)) func(fsdp.Point) {
	if kind != "daemon" || s.cfg.OnWork == nil {
		return at
	}
	b := &stepBar{tell: s.cfg.OnWork, stages: int64(len(s.task.Model.Stages()))}
	for _, st := range s.task.Model.Stages() {
		if slices.ContainsFunc(st.Params, func(name string) bool { return s.task.Frozen == nil || !s.task.Frozen(name) }) {
			break
		}
		b.frozen++
	}
	s.bar.Store(b)
	return func(p fsdp.Point) {
		if b.at(p); at != nil {
			at(p)
		}
	}
}

// end takes the bar away until the next attempt, since a time that is left would be wrong.
func (b *stepBar) end() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.begin("", 0)
}

func (b *stepBar) at(p fsdp.Point) {
	b.mu.Lock()
	defer b.mu.Unlock()
	const backwardCost = 2             // in forward passes
	if p.Passes > 0 && !b.evaluating { // in a pipeline, the engine counts
		if p.Done == 0 {
			b.beginStep(p.Step, int64(p.Passes))
		}
		b.advance(1)
		return
	}
	switch p.Phase {
	case fsdp.PhaseForward:
		if b.evaluating {
			return
		}
		if b.total == 0 || b.backward || b.done >= b.stages { // a new attempt
			b.beginStep(p.Step, b.stages+backwardCost*(b.stages-b.frozen))
		}
		b.advance(1)
	case fsdp.PhaseBackward:
		b.backward, b.evaluating = true, false
		b.advance(backwardCost)
	case fsdp.PhaseReady:
		if b.evaluating = false; b.total > 0 {
			b.begin(fmt.Sprintf("finishing step %d with the other peers", p.Step+1), 0)
			b.advance(0)
		}
	case fsdp.PhaseCommit, fsdp.PhaseCheckpoint, fsdp.PhaseEvaluate:
		b.begin("", 0)
		b.evaluating = p.Phase == fsdp.PhaseEvaluate
	}
}

func (b *stepBar) beginStep(step int, total int64) {
	what := fmt.Sprint("computing step ", step+1)
	if b.computed == step+1 {
		what += " again"
	}
	b.computed = step + 1
	b.begin(what, total)
}

// begin ends the current work, and prepares for the next.
func (b *stepBar) begin(what string, total int64) {
	if b.what != "" {
		b.tell(b.what, max(1, b.total), max(1, b.total))
	}
	b.what, b.done, b.total, b.backward = what, 0, total, false
}

// advance is called before a stage that costs n.
func (b *stepBar) advance(n int64) {
	if b.what != "" {
		b.tell(b.what, max(0, min(b.done, b.total-1)), b.total)
		b.done += n
	}
}
