package member

import (
	"slices"

	"shoal/swarm/wire"
)

// A removed member no longer receives the log, so the others have to tell it that it was removed. Such a claim from one
// ordinary member is only a hint (docs/internals/protocol.md, rule 30).

// Removed reports whether id is a former member. A caller that hears from one, even in a handshake, should reply with a
// ControlGone that carries Applied and Generation.
func (c *Core) Removed(id uint64) bool { return slices.Contains(c.st.Past, id) }

func (c *Core) sayGone(id uint64, reason string) { c.send(c.goneFor(id, reason)) }

func (c *Core) goneFor(id uint64, reason string) *Message {
	m := &Message{Kind: wire.ControlGone, To: id, Index: c.log.applied, Generation: c.st.Generation}
	m.Reason, m.Have = WhyGone(c.st.Bans, id, text(reason))
	return m
}

// WhyGone returns the message for a former member. If the member is banned, the message explains the ban. Otherwise it
// is the given reason.
func WhyGone(bans []Ban, id uint64, reason string) (why string, banned bool) {
	if i := slices.IndexFunc(bans, func(b Ban) bool { return b.ID == id }); i >= 0 {
		return bans[i].refusal(), true
	}
	return reason, false
}

// stepGone handles a claim that this member was removed. It believes the leader, a member in a newer generation of the
// log, or a majority. It ignores claims about entries that this member has already applied.
func (c *Core) stepGone(p *peer, m *Message) {
	if p == nil || m.Index <= c.log.applied {
		return
	}
	p.gone = m
	if m.From == c.Leader() || m.Generation > c.st.Generation || c.mostSayGone() {
		c.gone(m)
		return
	}
	c.noteLie(m.From, "falsely told members that they were out of the run")
}

// mostSayGone reports whether most of the other live voters say that this member was removed. If none is live, the
// non-voters count instead. A sole voter can't be removed without knowing it.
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

// gone ends this member's part in the run after its removal.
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
