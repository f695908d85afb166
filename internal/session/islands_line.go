package session

import (
	"context"
	"fmt"
	"sync"

	"shoal/internal/round"
)

// errSlowLine is why a site leaves the log and goes on as a worker.
const errSlowLine = newPart("its line is too slow for a site, so it will only compute")

// onSlowLine returns the callback for a site whose line holds up the rounds. A site that its user wants to keep the run
// stays, and only says so.
func (r *islands) onSlowLine(leave context.CancelCauseFunc) func(round.SlowLine) {
	s := r.s
	var once sync.Once
	return func(l round.SlowLine) {
		once.Do(func() {
			costs := fmt.Sprintf("this peer's line adds %.1f s to each round, and its islands save %.1f s",
				l.Costs.Seconds(), l.Saves.Seconds())
			if !s.cfg.Joins() || s.cfg.Out != "" || s.cfg.Checkpoint != "" {
				s.notice("%s; it stays a site, because it keeps the model or checkpoints", costs)
				return
			}
			s.notice("%s: from now on it only computes, and no round waits for it", costs)
			leave(errSlowLine)
		})
	}
}

// forgetLog turns a site that has left the log into a worker.
func (r *islands) forgetLog() {
	s := r.s
	s.chunks.daemons.Store(new(s.contacts()))
	s.chunks.node.Store(nil)
	s.live.entered(nil)
	r.site.Store(nil)
}
