package swarm

import (
	"fmt"
	"time"
)

const (
	stallAfter = 20 * time.Second // time without a step before the user is told why
	stallTimes = 3                // the delay must also be this many times as long as the last step
)

// stall notices overdue steps. It only informs the user and decides nothing.
type stall struct {
	since time.Time     // when the wait for the next step began; zero: no step is due
	took  time.Duration // duration of the last step
	said  time.Duration // the delay when the user was last told
}

// begin starts the wait for the first step.
func (s *stall) begin(now time.Time) {
	if s.since.IsZero() {
		s.since = now
	}
}

// stepped records a committed step. last means that no other will follow.
func (s *stall) stepped(now time.Time, last bool) {
	*s = stall{since: now, took: now.Sub(s.since)}
	if last {
		s.since = time.Time{}
	}
}

// untimed restarts the wait, because a member is making progress on other work, such as the evaluation.
func (s *stall) untimed(now time.Time) {
	if !s.since.IsZero() {
		s.since, s.said = now, 0
	}
}

// length returns the time since the last step if it is long enough to report, and 0 otherwise.
func (s *stall) length(now time.Time) time.Duration {
	if d := now.Sub(s.since); !s.since.IsZero() && d >= max(stallAfter, stallTimes*s.took) {
		return d
	}
	return 0
}

// stalled returns a one-line reason if a step is overdue and the run isn't stuck. It runs in the loop.
func (n *Node) stalled() string {
	d := n.stall.length(time.Now())
	if d == 0 || n.stuck != "" || n.Err() != nil {
		return ""
	}
	return fmt.Sprintf("no step for %s: %s", d.Truncate(time.Second), n.core.HeldUp(n.inSeconds))
}

// inSeconds formats a number of ticks as a duration.
func (n *Node) inSeconds(ticks uint64) string {
	return (time.Duration(ticks) * n.cfg.Tick).Round(time.Second / 10).String()
}

// tellStalled reports a stall, and again each time its length doubles. It runs in the loop, once per tick.
func (n *Node) tellStalled() {
	if d := n.stall.length(time.Now()); d == 0 || d < 2*n.stall.said {
		return
	}
	if text := n.stalled(); text != "" && n.cfg.OnStalled != nil {
		n.stall.said = time.Since(n.stall.since)
		n.cfg.OnStalled(text)
	}
}
