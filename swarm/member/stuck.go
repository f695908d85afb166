package member

import (
	"fmt"
	"slices"
	"strings"
)

// stuck records why the run can't continue, as this member sees it.
type stuck struct {
	reason  string
	lacking uint64 // tick at which a range lost its last live holder; 0: every range has one
}

// watch checks whether the run is stuck, and emits Stuck when the reason changes. Missing voters alone never end the
// run, because they may come back (docs/internals/protocol.md, rule 19).
func (c *Core) watch() {
	if c.over {
		return
	}
	if c.isLeader() {
		c.contact = max(c.contact, c.quorumHeard())
	}
	lost, reason := c.lostInView(), ""
	unheld := c.unheld(lost)
	if unheld == 0 {
		c.stuck.lacking = 0
	} else if c.stuck.lacking == 0 {
		c.stuck.lacking = c.tick
	}
	switch {
	case c.CutOff():
		c.giveUp()
		lost = c.lostMembers()
		reason = c.lostContact(lost, unheld)
	case unheld > 0:
		reason = c.withoutWayBack(lost)
		if saved, _, lack := c.wayBack(lost, c.st.Dispute); saved != nil && lack == "" {
			reason += fmt.Sprintf(": unless the missing %s return, the run goes back to the checkpoint of step %d",
				c.pieces(), saved.Step)
		} else if c.cfg.Lacks != nil {
			reason += ": start that peer again, or let another one join"
		}
	case !c.st.started() && c.cfg.Lacks != nil && len(c.st.Members) >= c.st.Peers:
		p := c.firstPlan()
		if lack := p.lacks(p.have); lack != "" {
			reason = "the run can't start, since " + lack + ": it waits until peers offer more memory, or another one joins"
		}
	}
	if c.over || reason == c.stuck.reason {
		return
	}
	c.stuck.reason = reason
	if reason == "" {
		lost = nil
	}
	c.event(Stuck{Missing: lost, Reason: reason})
}

// unheld counts the ranges that only the given lost members hold.
func (c *Core) unheld(lost []Member) int {
	if len(lost) == 0 {
		return 0
	}
	stay := slices.DeleteFunc(slices.Clone(c.st.ViewIDs), func(id uint64) bool {
		return slices.ContainsFunc(lost, func(m Member) bool { return m.ID == id })
	})
	_, gone := c.st.have.Survive(moves(c.st.ViewIDs, stay), c.placePeers(stay), c.st.ranges)
	return len(gone)
}

// lostMembers returns all lost members, in order of admission.
func (c *Core) lostMembers() (list []Member) {
	for _, m := range c.st.Members {
		if p := c.peers[m.ID]; p != nil && c.lost(p) {
			list = append(list, m)
		}
	}
	return list
}

// CutOff reports whether this member has gone too long without seeing a leader that has a quorum. Nothing can be
// decided then, not even a death. The wait is shorter if broken links already rule out a quorum.
func (c *Core) CutOff() bool {
	limit := c.limit(c.cfg.Timing.Stuck)
	if c.quorumDown() {
		limit = c.cfg.Timing.silence(c.cfg.Timing.Down, c.usual)
	}
	return c.tick-c.contact >= limit
}

// giveUp stops this member if every holder of some range has exited and there is no quorum to end the run through the
// log. It keeps waiting if a member that may be alive has a checkpoint, which a Restore or a recovery could use. If all
// the other processes have exited, it waits only briefly: the run may have finished while this one was stopped.
func (c *Core) giveUp() {
	wait, ended := c.cfg.Timing.LostAfter, ""
	if c.alone() {
		wait, ended = min(wait, c.cfg.Timing.Stuck), "the run has ended: "
	}
	if c.stuck.lacking == 0 || c.tick-c.stuck.lacking < uint64(wait) {
		return
	}
	var dead []Member
	for _, m := range c.lostInView() {
		if c.peers[m.ID].dead {
			dead = append(dead, m)
		}
	}
	may := slices.DeleteFunc(slices.Clone(c.st.ViewIDs), func(id uint64) bool {
		return c.peers[id] != nil && c.peers[id].dead
	})
	if saved, _ := c.st.newest(may, c.reads); saved != nil {
		return
	}
	if unheld := c.unheld(dead); unheld > 0 {
		reason := ended + c.nobodyHolds(unheld, dead) + ": " + c.cfg.LastResort
		c.stop(Stopped{Peer: dead[0].Peer, Rank: c.st.rank(dead[0].ID), Local: true, Reason: reason})
	}
}

// alone reports whether the processes of all other members are known to have ended.
func (c *Core) alone() bool {
	for _, p := range c.peers {
		if !p.dead {
			return false
		}
	}
	return len(c.peers) > 0
}

// pieces returns the user's word for what members hold.
func (c *Core) pieces() string {
	if c.cfg.Legs != nil {
		return "blocks"
	}
	return "ranges"
}

func (c *Core) nobodyHolds(unheld int, lost []Member) string {
	if c.cfg.Legs != nil {
		var legs []string
		for _, m := range lost {
			if leg := c.cfg.Legs(c.st.have.Owner)[c.st.rank(m.ID)]; leg != "" {
				legs = append(legs, leg)
			}
		}
		return fmt.Sprintf("nobody else has what %s computed (%s)", c.names(lost), strings.Join(legs, "; "))
	}
	return fmt.Sprintf("nobody else holds %d of %d ranges of the model that %s had",
		unheld, len(c.st.ranges), c.names(lost))
}

func (c *Core) lostContact(missing []Member, unheld int) string {
	if len(missing) == 0 {
		return "the run has no leader for now: waiting for the other peers to answer"
	}
	why, help := c.votersInWords(), "shoal recover continues with the remaining peers"
	if unheld > 0 {
		why += fmt.Sprintf(", and nobody else holds %d of %d ranges of the model", unheld, len(c.st.ranges))
		if c.cfg.Legs != nil {
			why = c.votersInWords() + ", and nobody else has its blocks"
		}
		help = c.cfg.LastResort
		if saved, _, lack := c.wayBack(missing, c.st.Dispute); saved != nil && lack == "" {
			help = fmt.Sprintf("shoal recover goes back to the checkpoint of step %d", saved.Step)
		}
	}
	return fmt.Sprintf("waiting for %s, without which the run can't continue (%s); if the loss is permanent, %s",
		c.names(missing), why, help)
}

func (c *Core) names(members []Member) string {
	var names []string
	for _, m := range members {
		names = append(names, c.st.nameAndHost(m.ID))
	}
	return strings.Join(names, " and ")
}

// votersInWords explains why the log needs the missing members.
func (c *Core) votersInWords() string {
	n := len(c.conf.GetVoters())
	if n == 1 {
		return fmt.Sprintf("with %d peers there is one voter", len(c.st.Members))
	}
	return fmt.Sprintf("more than half of its %d voters must be reachable", n)
}

// quorumDown reports whether the links to at least half of the voters are known to be broken.
func (c *Core) quorumDown() bool {
	for _, voters := range [][]uint64{c.conf.GetVoters(), c.conf.GetVotersOutgoing()} {
		down := 0
		for _, id := range voters {
			if p := c.peers[id]; p != nil && p.down > 0 && c.lost(p) {
				down++
			}
		}
		if down > 0 && 2*(len(voters)-down) <= len(voters) {
			return true
		}
	}
	return false
}

// quorumHeard returns the latest tick t such that a majority of the voters, this leader included, was heard at t or
// later.
func (c *Core) quorumHeard() uint64 {
	oldest := c.tick
	for _, voters := range [][]uint64{c.conf.GetVoters(), c.conf.GetVotersOutgoing()} {
		var heard []uint64
		for _, id := range voters {
			switch p := c.peers[id]; {
			case id == c.cfg.ID:
				heard = append(heard, c.tick)
			case p != nil:
				heard = append(heard, p.heard)
			default:
				heard = append(heard, 0)
			}
		}
		if len(heard) > 0 {
			slices.Sort(heard)
			oldest = min(oldest, heard[(len(heard)-1)/2])
		}
	}
	return oldest
}
