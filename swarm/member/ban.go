package member

import (
	"fmt"
	"slices"
	"strings"

	"shoal/swarm/wire"
)

// A member that is shown to be at fault is banned. The entry that removes it also blocks its peer id until another
// member readmits it. A member that was only lost or late may join again (docs/internals/protocol.md, rule 27).

// maxBans is how many bans the log remembers. Beyond that, each new ban lifts the oldest.
const maxBans = 256

// Tainted is appended to a view's reason when the run continues from a state that may be wrong.
const Tainted = "steps since the last audit may be wrong, and there is no checkpoint to go back to"

// Ban keeps a peer out of the run.
type Ban struct {
	Peer   string `cbor:"1,keyasint"`
	ID     uint64 `cbor:"2,keyasint"` // its member id when it was banned
	Reason string `cbor:"3,keyasint,omitempty"`
}

// refusal returns the message for the banned peer's user.
func (b Ban) refusal() string {
	return b.Reason + "; test this device's memory; a member lifts the ban with shoal readmit " +
		strings.TrimPrefix(Short(b.Peer), "…")
}

// banned returns the index of peer in Bans, or -1.
func (s *state) banned(peer string) int {
	return slices.IndexFunc(s.Bans, func(b Ban) bool { return b.Peer == peer })
}

func (s *state) ban(m Member, reason string) {
	s.Bans = append(slices.Clip(s.Bans), Ban{Peer: m.Peer, ID: m.ID, Reason: reason})
	s.Bans = s.Bans[max(0, len(s.Bans)-maxBans):]
}

func (s *state) readmit(peer string) bool {
	i := s.banned(peer)
	if i >= 0 {
		s.Bans = slices.Delete(slices.Clone(s.Bans), i, i+1)
	}
	return i >= 0
}

// Bans lists the peers that may not join, newest last. The caller must not modify the list.
func (c *Core) Bans() []Ban { return c.st.Bans }

// Readmit asks the leader to lift a peer's ban. The request may be lost, so repeat it until Bans omits the peer.
func (c *Core) Readmit(peer string) {
	defer c.catchPanic()
	if lead := c.Leader(); lead != 0 && lead != c.cfg.ID {
		c.send(&Message{Kind: wire.ControlReadmit, To: lead, Peer: peer})
	}
	c.lift(peer)
	c.settle()
}

func (c *Core) lift(peer string) {
	if c.isLeader() && c.st.banned(peer) >= 0 {
		c.propose(&record{Kind: recordReadmit, Name: peer})
	}
}

// noteLie marks a member for a ban because it made a claim that can't be true while this member leads, such as being
// the leader itself. No witness is needed: if the leader really has changed, the ban is never committed.
func (c *Core) noteLie(id uint64, what string) {
	if c.isLeader() && c.lead.term == c.rn.BasicStatus().GetTerm() && c.log.term == c.lead.term && c.peers[id] != nil {
		c.lead.lies[id] = what
	}
}

// banLiars proposes a ban for a member that noteLie has marked. A liar stays if the run needs it, for example as the
// last holder of a range. Its lies are ignored and do no harm.
func (c *Core) banLiars() bool {
	for _, m := range c.st.Members {
		what := c.lead.lies[m.ID]
		switch {
		case what == "" || c.lead.left[m.ID] || c.busy():
		case c.st.rank(m.ID) < 0:
			c.lead.left[m.ID] = c.propose(&record{Kind: recordLeave, ID: m.ID, Ban: m.ID, Reason: c.banReason(m, what)})
			return c.lead.left[m.ID]
		case !c.needed(m):
			return c.eject(m, what, false)
		}
	}
	return false
}

func (c *Core) banReason(m Member, what string) string {
	return text(fmt.Sprintf("%s is banned: it %s", c.st.nameAndHost(m.ID), what))
}

// needed reports whether the run would lose steps or end without m, a member of the view.
func (c *Core) needed(m Member) bool { return c.onlyDaemon(m.ID) || c.unheld([]Member{m}) > 0 }

func (c *Core) onlyDaemon(id uint64) bool {
	return !slices.ContainsFunc(c.st.Members, func(m Member) bool {
		return m.ID != id && m.Offer.Kind == "daemon" && c.st.rank(m.ID) >= 0 && c.leaveReason(m.ID) == ""
	})
}

// blame acts on a decision that finds members at fault.
func (c *Core) blame(b *Blame) bool {
	view := c.View().Members
	if len(b.Ranks) == 0 || slices.Min(b.Ranks) < 0 || slices.Max(b.Ranks) >= len(view) {
		return c.stopRun(0, fmt.Sprintf("the leader's decision is invalid: it blames ranks %v of %d", b.Ranks, len(view)))
	}
	var who []Member
	for _, r := range b.Ranks {
		who = append(who, view[r])
	}
	if len(who) == 1 {
		return c.eject(who[0], b.What, b.Tainted)
	}
	why := fmt.Sprintf("%s %s, and nobody can tell who is wrong", c.names(who), b.What)
	if c.st.Dispute { // another restore would end in the same dispute
		return c.stopRun(0, why+", for the second time: test the memory of these devices, and "+c.cfg.LastResort)
	}
	if !c.heardAll() {
		return false
	}
	if r := c.restoration(nil, why, true); r != nil {
		return c.proposeNext(r)
	}
	if len(c.st.Saved) > 0 {
		return c.stopRun(0, why+"; no peer has a whole checkpoint: copy all peers' files into one folder, and "+
			c.cfg.LastResort)
	}
	return c.stopRun(0, why+"; there is no checkpoint to go back to: "+c.cfg.LastResort)
}

// eject proposes a ban for a member of the view. The run goes back to a checkpoint if committed steps are tainted or
// the member is the last holder of a range. If the leader itself is at fault, it hands over to another voter, which
// will reach the same verdict.
func (c *Core) eject(m Member, what string, tainted bool) bool {
	why := c.banReason(m, what)
	switch {
	case m.ID == c.cfg.ID && c.onlyDaemon(m.ID):
		return c.stopRun(m.ID, why+"; no other daemon can keep the run's log: "+c.cfg.LastResort)
	case m.ID == c.cfg.ID:
		c.lead.unfit = true
		return c.abdicate()
	case !c.expendable(m.ID): // wait for the voters to change
		return false
	}
	p := c.planned(false)
	p.dispute = p.dispute && !tainted
	held := p.without([]Member{m})
	var r *record
	if (tainted || !held) && len(c.st.Saved) > 0 {
		if !c.heardAll() {
			return false
		}
		r = c.restoration([]Member{m}, why, false)
	}
	if r == nil && !held {
		return c.stopRun(m.ID, why+"; nobody else holds its part of the model: "+c.cfg.LastResort)
	}
	if r == nil {
		if p.reason = why; tainted {
			p.reason += "; " + Tainted
		}
		p.fill()
		r = p.record(recordView)
	}
	r.Ban = m.ID
	return c.proposeNext(r)
}

// hearing records when the leader began to wait for more reports about an attempt.
type hearing struct{ fence, since uint64 }

// heardAll reports whether every member has had time to send a heartbeat since the first call in this attempt.
// Heartbeats say which checkpoints the members can read, and charges are sent along with them.
func (c *Core) heardAll() bool {
	if c.lead.hearing.fence != c.st.Fence {
		c.lead.hearing = hearing{c.st.Fence, c.tick}
	}
	return c.tick-c.lead.hearing.since > c.limit(c.cfg.Timing.Beat+1)
}
