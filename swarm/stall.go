package swarm

import (
	"fmt"
	"time"
)

const (
	stallAfter = 20 * time.Second // without a step: people want to know what the run waits for
	stallTimes = 3                // as long as the last step took: its successor may take as long
)

// stall watches for steps that don't come. The run may go on at any moment, so nothing is decided by it.
type stall struct {
	since time.Time     // the last step, or when all members of the first view were there; zero: none is due
	took  time.Duration // the last step
	said  time.Duration // how long there had been no step when the user was told last
}

// begin takes in that a step is due from now on.
func (s *stall) begin(now time.Time) {
	if s.since.IsZero() {
		s.since = now
	}
}

// stepped takes in a step; last: there will be no other.
func (s *stall) stepped(now time.Time, last bool) {
	*s = stall{since: now, took: now.Sub(s.since)}
	if last {
		s.since = time.Time{}
	}
}

// untimed takes in that somebody gets on with work that no step has, such as the evaluation: nothing stalls.
func (s *stall) untimed(now time.Time) {
	if !s.since.IsZero() {
		s.since, s.said = now, 0
	}
}

// length is how long there has been no step, if that is worth a word, or 0.
func (s *stall) length(now time.Time) time.Duration {
	if d := now.Sub(s.since); !s.since.IsZero() && d >= max(stallAfter, stallTimes*s.took) {
		return d
	}
	return 0
}

// stalled says in one line what the run waits for, if there has been no step for long and it isn't stuck. It runs in
// the loop.
func (n *Node) stalled() string {
	d := n.stall.length(time.Now())
	if d == 0 || n.stuck != "" || n.Err() != nil {
		return ""
	}
	return fmt.Sprintf("no step for %s: %s", d.Truncate(time.Second), n.core.HeldUp(n.inSeconds))
}

// inSeconds says how long a number of ticks takes.
func (n *Node) inSeconds(ticks uint64) string {
	return (time.Duration(ticks) * n.cfg.Tick).Round(time.Second / 10).String()
}

// tellStalled tells the user so, and again whenever it has lasted twice as long. It runs in the loop, once a tick.
func (n *Node) tellStalled() {
	if d := n.stall.length(time.Now()); d == 0 || d < 2*n.stall.said {
		return
	}
	if text := n.stalled(); text != "" && n.cfg.OnStalled != nil {
		n.stall.said = time.Since(n.stall.since)
		n.cfg.OnStalled(text)
	}
}
