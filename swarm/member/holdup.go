package member

import (
	"fmt"
	"slices"
	"strings"
)

// maxNamed is the most members that one message names.
const maxNamed = 2

// HeldUp describes what the run is waiting for, judging by the other members' heartbeats. inWords formats a number of
// ticks as a duration.
func (c *Core) HeldUp(inWords func(ticks uint64) string) string {
	who := c.absent()
	if c.st.started() {
		who = nil
		for _, rank := range c.late() {
			who = append(who, c.st.ViewIDs[rank])
		}
	}
	switch {
	case len(who) > 0:
		return "waiting for " + c.nameSome(who) + c.activity(who[0], inWords)
	case c.Leader() == 0:
		return "the voters are electing a leader"
	case c.overloaded(c.usual):
		return fmt.Sprintf("answers take %s: the peers' machines are busy", inWords(c.usual))
	case !c.st.started():
		return "the peers are about to begin"
	}
	return "all peers are working"
}

// absent returns the members that haven't yet confirmed the latest admission.
func (c *Core) absent() (ids []uint64) {
	for _, m := range c.st.Members {
		if p := c.peers[m.ID]; p != nil && (!p.known || p.index < c.st.Joined) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

func (c *Core) nameSome(ids []uint64) string {
	var names []string
	for _, id := range ids[:min(len(ids), maxNamed)] {
		if id == c.cfg.ID {
			names = append(names, "this peer")
		} else {
			names = append(names, c.st.nameAndHost(id))
		}
	}
	if more := len(ids) - maxNamed; more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return names[0]
}

// activity describes, in parentheses, what is known about a member that others wait for.
func (c *Core) activity(id uint64, inWords func(ticks uint64) string) string {
	p, w := c.peers[id], c.waitsOf(id)
	switch {
	case p != nil && !p.known:
		return " (not heard from yet)"
	case p != nil && c.Quiet(id):
		return fmt.Sprintf(" (silent for %s)", inWords(c.tick-p.heard))
	case p != nil && c.overloaded(c.usualOf(p)):
		return fmt.Sprintf(" (its answers take %s: that machine is busy)", inWords(c.usualOf(p)))
	case w.fence != c.st.Fence || w.phase == "":
		return ""
	case w.unit < 0:
		return fmt.Sprintf(" (busy with: %s)", w.phase)
	}
	return fmt.Sprintf(" (busy with: %s of unit %d)", w.phase, w.unit)
}

// overloaded reports whether a member's usual silence, in ticks, is long enough to suggest an overloaded machine.
func (c *Core) overloaded(usual uint64) bool { return usual > uint64(2*c.cfg.Timing.Beat) }

// done reports whether a member has finished its part of the current attempt. Only the leader receives Ready messages,
// so the other members go by the phase in its heartbeat.
func (c *Core) done(id uint64, w waits) bool {
	_, ready := c.readyOf(id)
	return ready || !c.isLeader() && w.fence == c.st.Fence && slices.Contains([]string{"ready", "commit"}, w.phase)
}
