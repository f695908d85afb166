package member

import (
	"fmt"
	"slices"

	"shoal/swarm/wire"
)

// A member that receives an invalid frame can't finish the attempt, so it accuses the sender. Nobody else has seen the
// frame, and the receiver may be the broken one. The leader therefore judges like this (docs/internals/protocol.md,
// rule 29):
//
//   - A member that two others accuse is banned.
//   - A member that is the only accuser of two others is banned.
//   - If it is one member's word against another's, the step is tried again. The third time, the sender is banned.
//
// All members keep the accusations, called charges, since any voter may have to judge them.

const (
	chargeLife  = 6000 // ticks until a charge is forgotten
	chargeTimes = 3    // charges by one member against another that lead to a ban
	maxCharges  = chargeTimes * MaxMembers
)

// charge records that one member received a broken frame from another.
type charge struct {
	fence, tick uint64
	by, against uint64
	what        string
}

// Accuse reports that this member can't finish the attempt at fence, because member id sent it invalid data.
func (c *Core) Accuse(fence, id uint64, what string) {
	defer c.catchPanic()
	if c.charge(fence, c.cfg.ID, id, text(what)) {
		c.repeatCharge()
		c.settle()
	}
}

// charge records a charge and reports whether it counts. A member may make only one, and only in the current attempt.
func (c *Core) charge(fence, by, against uint64, what string) bool {
	c.charges = slices.DeleteFunc(c.charges, func(o charge) bool {
		return c.tick-o.tick > chargeLife || c.st.rank(o.by) < 0 || c.st.rank(o.against) < 0
	})
	again := slices.ContainsFunc(c.charges, func(o charge) bool { return o.fence == fence && o.by == by })
	if again || fence != c.st.Fence || by == against || c.st.rank(by) < 0 || c.st.rank(against) < 0 {
		return false
	}
	c.charges = append(c.charges, charge{fence, c.tick, by, against, what})
	c.charges = c.charges[max(0, len(c.charges)-maxCharges):]
	return true
}

// repeatCharge sends this member's charge in the current attempt, if any, to the rest of the view.
func (c *Core) repeatCharge() {
	for _, o := range c.charges {
		if o.by != c.cfg.ID || o.fence != c.st.Fence {
			continue
		}
		for _, id := range c.st.ViewIDs {
			if id != c.cfg.ID {
				c.send(&Message{Kind: wire.ControlAccuse, To: id, Fence: o.fence, IDs: []uint64{o.against}, Reason: o.what})
			}
		}
	}
}

// judgeCharges ends an attempt in which a member was accused.
func (c *Core) judgeCharges() bool {
	now := slices.DeleteFunc(slices.Clone(c.charges), func(o charge) bool { return o.fence != c.st.Fence })
	if len(now) == 0 || c.busy() {
		return false
	}
	for _, o := range now {
		if c.count(func(x charge) bool { return x.against == o.against && x.by != o.by }) > 0 {
			sender, _ := c.st.find(o.against)
			return c.eject(sender, fmt.Sprintf("sent broken data to several members (%s)", o.what), false)
		}
	}
	if !c.heardAll() {
		return false
	}
	for _, o := range now {
		sender, _ := c.st.find(o.against)
		receiver, _ := c.st.find(o.by)
		others := c.count(func(x charge) bool { return x.by == o.by && x.against != o.against }) > 0
		often := c.count(func(x charge) bool { return x.by == o.by && x.against == o.against }) >= chargeTimes
		switch {
		case (others || often && c.needed(sender)) && !c.needed(receiver):
			return c.eject(receiver, fmt.Sprintf("keeps getting broken data that nobody else gets (%s)", o.what), false)
		case often:
			what := fmt.Sprintf("keeps sending broken data, according to %s alone, which may itself be broken", c.st.name(o.by))
			return c.eject(sender, fmt.Sprintf("%s (%s)", what, o.what), false)
		}
	}
	p := c.planned(false)
	p.view, p.fills = true, c.st.fills
	p.reason = fmt.Sprintf("%s got broken data from %s, so the step is tried again",
		c.st.name(now[0].by), c.st.name(now[0].against))
	return c.proposeNext(p.record(recordView))
}

func (c *Core) count(is func(charge) bool) (n int) {
	for _, o := range c.charges {
		if is(o) {
			n++
		}
	}
	return n
}
