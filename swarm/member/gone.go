package member

import (
	"slices"

	"shoal/swarm/wire"
)

// The log doesn't reach a member that it has taken out, so the others tell it. One member's word is only a hint.

// Removed says whether id was a member and is none any more: whoever hears from it, at a handshake too, should tell it
// so by a ControlGone with Applied as its index, and the log's Generation.
func (c *Core) Removed(id uint64) bool { return slices.Contains(c.st.Past, id) }

func (c *Core) sayGone(id uint64, reason string) { c.send(c.goneFor(id, reason)) }

func (c *Core) goneFor(id uint64, reason string) *Message {
	m := &Message{Kind: wire.ControlGone, To: id, Index: c.log.applied, Generation: c.st.Generation}
	m.Reason, m.Have = WhyGone(c.st.Bans, id, text(reason))
	return m
}

// WhyGone is what a former member is told: its ban, if it has one, or else the reason that is given.
func WhyGone(bans []Ban, id uint64, reason string) (why string, banned bool) {
	if i := slices.IndexFunc(bans, func(b Ban) bool { return b.ID == id }); i >= 0 {
		return bans[i].refusal(), true
	}
	return reason, false
}

// stepGone takes in a member's word that this one is out. It is believed of the leader, of a log that was begun anew,
// and of most who answer. What this member has applied itself it knows better.
func (c *Core) stepGone(p *peer, m *Message) {
	if p == nil || m.Index <= c.log.applied {
		return
	}
	p.gone = m
	if m.From == c.Leader() || m.Generation > c.st.Generation || c.mostSayGone() {
		c.gone(m)
		return
	}
	c.disprove(m.From, "told members that they were out of the run, which they weren't")
}

// mostSayGone says whether most of the other voters that answer say that this member is out; most members, if no voter
// answers. The only voter can't be out without knowing it.
func (c *Core) mostSayGone() bool {
	if slices.Equal(c.conf.GetVoters(), []uint64{c.cfg.ID}) {
		return false
	}
	for _, voters := range []bool{true, false} {
		yes, asked := 0, 0
		for id, p := range c.peers {
			if c.votes(id) == voters && !c.lost(p) {
				asked++
				if p.gone != nil {
					yes++
				}
			}
		}
		if asked > 0 {
			return 2*yes > asked
		}
	}
	return false
}

// gone takes in that this member is none any more.
func (c *Core) gone(m *Message) {
	switch {
	case c.over:
	case c.leaving != "":
		c.depart()
	case m.Have:
		c.stop(Stopped{Rank: -1, Local: true, Gone: true, Banned: true, Reason: m.Reason})
	default:
		c.stop(Stopped{Rank: -1, Local: true, Gone: true, Reason: "this peer was taken out of the run: " + m.Reason})
	}
}
