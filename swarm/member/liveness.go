package member

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
)

// This file decides that a member is dead (docs/internals/protocol.md, rules 13 and 14). Every member runs the failure
// detector, Core.lost. The leader acts on it in Core.removeDead, and the death is final once the log commits that view.

// Timing holds the protocol's time limits, in ticks. A Core counts only the ticks that it executes, so time in which
// the process is stopped doesn't count. Fields left at zero get the values of LAN.
type Timing struct {
	Beat      int // interval between heartbeats
	Election  int // time without a leader before an election; randomised up to twice this
	Resend    int // time before an unconfirmed Ready is sent again
	Down      int // silence after which a member with a broken link is lost
	Suspect   int // silence after which any member is lost
	Stuck     int // time without a leader and a quorum before the run counts as stuck
	Deadline  int // shortest deadline of an attempt; see deadline
	LostAfter int // time without a live holder of some range before the run restores a checkpoint or ends
}

// LAN returns the default timing. With ticks of 100 ms, a peer is lost at once if its process ends, after 1 s if its
// connection is reset, and after 2.5 s if it is only silent (stopped, asleep or unplugged).
func LAN() Timing {
	return Timing{Beat: 2, Election: 10, Resend: 10, Down: 10, Suspect: 25, Stuck: 50, Deadline: 50, LostAfter: 600}
}

// WAN returns a timing for slow, uneven links and overloaded machines. A silent peer is lost after 6 s.
func WAN() Timing {
	return Timing{Beat: 5, Election: 20, Resend: 20, Down: 20, Suspect: 60, Stuck: 110, Deadline: 150, LostAfter: 600}
}

func (t *Timing) validate() error {
	lan := LAN()
	for _, f := range []struct {
		name  string
		value *int
		lan   int
	}{
		{"Beat", &t.Beat, lan.Beat}, {"Election", &t.Election, lan.Election}, {"Resend", &t.Resend, lan.Resend},
		{"Down", &t.Down, lan.Down}, {"Suspect", &t.Suspect, lan.Suspect}, {"Stuck", &t.Stuck, lan.Stuck},
		{"Deadline", &t.Deadline, lan.Deadline}, {"LostAfter", &t.LostAfter, lan.LostAfter},
	} {
		if *f.value == 0 {
			*f.value = f.lan
		}
		if *f.value < 1 {
			return fmt.Errorf("member: Timing.%s is %d, must be positive", f.name, *f.value)
		}
	}
	if t.Election < 2 || t.Suspect <= 2*t.Beat || t.Stuck <= t.Suspect {
		return fmt.Errorf("member: Timing %+v: want Election > 1, Suspect > 2*Beat, Stuck > Suspect", *t)
	}
	return nil
}

// gone reports whether a member counts as lost, given how many ticks it has been silent, whether its link is down, and
// how long it is usually silent.
func (t Timing) gone(silent uint64, down bool, usual uint64) bool {
	return silent >= t.silence(t.Suspect, usual) || down && silent >= t.silence(t.Down, usual)
}

// lost reports whether this member considers p dead: its process has ended, or it has been silent for too long.
func (c *Core) lost(p *peer) bool {
	return p.dead || c.cfg.Timing.gone(c.tick-p.heard, p.down > 0, c.usualOf(p))
}

// removeDead is where the leader declares members dead: it proposes a view without the lost ones. If they were the last
// holders of a range, it waits for LostAfter ticks, then restores a checkpoint or ends the run.
//
// It proposes nothing without a quorum. Such a view could commit only when a lost member came back, and would then
// expel that very member.
func (c *Core) removeDead() bool {
	dead := c.lostInView()
	if len(dead) == 0 || c.busy() || !c.expendable(raft.None) {
		return false
	}
	p := c.planned(false)
	if !p.without(dead) {
		if c.stuck.lacking == 0 || c.tick-c.stuck.lacking < uint64(c.lostAfter(dead)) {
			return false
		}
		return c.restoreWithout(dead) || c.stopRun(dead[0].ID, c.withoutWayBack(dead)+": "+c.cfg.LastResort)
	}
	p.reason = c.removalReason(dead[0])
	if len(dead) > 1 {
		p.reason = fmt.Sprintf("%s, and %d more", p.reason, len(dead)-1)
	}
	p.fill()
	return c.proposeNext(p.record(recordView))
}

// lostAfter returns how long the run waits for the last holders of a range. A pipeline has no reason to wait for
// processes that have said goodbye or were started again. Its members only get the time to name their checkpoints.
func (c *Core) lostAfter(dead []Member) int {
	mayReturn := func(m Member) bool { p := c.peers[m.ID]; return !p.dead || !p.replaced && p.leaving == "" }
	if c.cfg.Legs == nil || slices.ContainsFunc(dead, mayReturn) {
		return c.cfg.Timing.LostAfter
	}
	return min(c.cfg.Timing.LostAfter, c.cfg.Timing.Stuck)
}

// Lost reports whether this member considers another one dead.
func (c *Core) Lost(id uint64) bool { return c.peers[id] != nil && c.lost(c.peers[id]) }

// replacesDead reports whether m is a restart of a member that no longer answers. If so, it marks the old member as
// dead (docs/internals/protocol.md, rule 13). m can join once the old member is removed.
func (c *Core) replacesDead(m Member) bool {
	for _, o := range c.st.Members {
		if p := c.peers[o.ID]; o.Peer == m.Peer && o.ID != m.ID && p != nil && (p.down > 0 || c.lost(p)) {
			p.dead, p.replaced = true, true
			return true
		}
	}
	return false
}

// Quiet reports whether a member's silence is much longer than usual, and has reached a third of the limit at which it
// counts as lost. The path to it may be broken, so the caller should look for another.
func (c *Core) Quiet(id uint64) bool {
	p := c.peers[id]
	if p == nil || !p.known {
		return false
	}
	usual := c.usualOf(p)
	return c.tick-p.heard >= max(c.cfg.Timing.silence(c.cfg.Timing.Suspect, usual)/3, 2*usual)
}

// lostInView returns the lost members of the view, in rank order.
func (c *Core) lostInView() (list []Member) {
	for _, id := range c.st.ViewIDs {
		if p := c.peers[id]; p != nil && c.lost(p) {
			m, _ := c.st.find(id)
			list = append(list, m)
		}
	}
	return list
}

// LinkDead reports that a member's process has ended: its stream was reset and the redial was refused. The member
// counts as lost from now until LinkUp.
func (c *Core) LinkDead(id uint64) {
	defer c.catchPanic()
	p := c.peers[id]
	if p == nil || c.rn == nil {
		return
	}
	c.LinkDown(id)
	p.dead = true
	c.campaignEarly()
	c.settle()
}

// LinkDown reports that the control stream to a member has broken or was refused.
func (c *Core) LinkDown(id uint64) {
	if p := c.peers[id]; p != nil && p.down == 0 {
		p.down = max(c.tick, 1)
	}
}

// LinkUp reports that a control stream to a member is open again.
func (c *Core) LinkUp(id uint64) {
	if p := c.peers[id]; p != nil {
		p.down, p.dead = 0, false
	}
}

// Alive reports a sign of life other than a message, such as tensor data. Heartbeats alone aren't enough, because on a
// slow link they queue behind bulk transfers.
func (c *Core) Alive(id uint64) {
	if p := c.peers[id]; p != nil {
		c.hear(p)
	}
}

// Resume restarts all deadlines after a gap in which the process didn't run. Call it after passing every message
// received during the gap to Step (docs/internals/protocol.md, rule 14). Further calls are ignored for a while;
// otherwise a process that stalls repeatedly would never detect a death.
func (c *Core) Resume() {
	if c.cfg.broken.noResume || c.resumed > 0 && c.tick < c.resumed+2*c.limit(c.cfg.Timing.Suspect) {
		return
	}
	c.resumed = max(c.tick, 1)
	c.resetDeadlines()
}

// resetDeadlines treats every member as if it had just been heard.
func (c *Core) resetDeadlines() {
	if c.stuck.reason == "" { // a stuck run must not appear to have resumed
		c.contact = c.tick
	}
	for _, p := range c.peers {
		p.heard = c.tick
		if p.down > 0 {
			p.down = max(c.tick, 1)
		}
	}
}
