package member

import (
	"fmt"
	"slices"

	"shoal/internal/place"
)

// plan is the leader's draft of the entry that begins the next attempt.
type plan struct {
	c          *Core
	ids        []uint64 // the view's members, in rank order
	have, want place.Map
	work       []int64
	fills      []place.Fill
	slow       []uint64
	dispute    bool
	view       bool // a view begins
	rewant     bool // the target placement changes, but the view does not
	reason     string
}

// planned returns a plan that changes nothing. If committed is set, the current attempt ends with a Commit, so its
// fills take effect and late members get work again.
func (c *Core) planned(committed bool) *plan {
	p := &plan{c: c, ids: c.st.ViewIDs, have: c.st.have, want: c.st.want, work: c.st.Work, slow: c.st.Slow,
		dispute: c.st.Dispute}
	if committed {
		if len(c.st.fills) > 0 {
			p.have = p.have.Apply(c.st.fills)
		}
		p.work = slices.Clone(p.work)
		for i := range p.work {
			p.work[i] = max(p.work[i], 0)
		}
	}
	return p
}

// freshPlan returns a plan for a view in which every member initialises its own ranges or loads them from a checkpoint.
func (c *Core) freshPlan(ids []uint64, dispute bool) *plan {
	p := &plan{c: c, view: true, ids: ids, work: make([]int64, len(ids)), dispute: dispute}
	p.findSlowNewcomers(nil)
	peers, backups := p.holders()
	p.have = place.Start(c.st.ranges, peers, backups)
	p.want = p.wanted()
	return p
}

// record turns the plan into an entry that follows the current fence.
func (p *plan) record(kind recordKind) *record {
	st := p.c.st
	r := &record{Kind: kind, Follows: st.Fence, Work: p.work, Fills: flatFills(p.fills), Slow: p.slow,
		Dispute: p.dispute}
	if p.view {
		r.Number, r.IDs, r.Reason = st.Number+1, p.ids, text(p.reason)
		r.Have = encodeMap(p.have, len(p.ids))
	}
	if p.view || p.rewant {
		r.Want = encodeMap(p.want, len(p.ids))
	}
	return r
}

// placePeers describes members for package place.
func (c *Core) placePeers(ids []uint64) []place.Peer {
	var peers []place.Peer
	for _, id := range ids {
		m, _ := c.st.find(id)
		peers = append(peers, placePeer(m, c.leaveReason(id) == ""))
	}
	return peers
}

func placePeer(m Member, keep bool) place.Peer {
	return place.Peer{Weight: m.Offer.Weight, Speed: m.Offer.Speed, Browser: m.Offer.Kind != "daemon", Keep: keep}
}

// holders returns the peers that may hold ranges, and the number of backups per range. After two holders have disagreed
// (see state.Dispute), a range gets two backups if there is room, so that a third holder can break the next tie.
func (p *plan) holders() (peers []place.Peer, backups int) {
	st, room := p.c.st, p.c.cfg.Room
	peers, backups = p.c.placePeers(p.ids), st.Backups
	if p.dispute && backups == 1 && place.Fits(st.ranges, peers, 2, make([]int64, len(peers)), room) {
		return peers, 2
	}
	return p.lighten(place.StandBy(st.ranges, peers, backups, p.slowRanks(), room), backups), backups
}

// wanted returns the target placement.
func (p *plan) wanted() place.Map {
	peers, backups := p.holders()
	want := place.Want(p.c.st.ranges, peers, backups, p.have)
	if slices.ContainsFunc(peers, func(o place.Peer) bool { return !o.Keep }) && p.lacks(want) != "" {
		return p.have // the leaving members will save their parts instead
	}
	return want
}

// lacks names a member of the plan's view that lacks the memory for its part of m. It returns "" if there is none.
func (p *plan) lacks(m place.Map) string {
	if p.c.cfg.Lacks == nil {
		return ""
	}
	rank, words := p.c.cfg.Lacks(p.c.placePeers(p.ids), m)
	if words == "" {
		return ""
	}
	member, _ := p.c.st.find(p.ids[rank])
	return fmt.Sprintf("peer %s %s", member.Short(), words)
}

// updateWanted recomputes the target placement without changing the view.
func (p *plan) updateWanted() {
	p.want = p.wanted()
	p.rewant = !p.want.Equal(p.c.st.want)
}

// move changes the plan's view to the given members. If that would lose a range, it changes nothing and returns false.
// Callers keep the members' order and append newcomers, so that ranks change as little as possible.
func (p *plan) move(ids []uint64) bool {
	st, peers, rank := p.c.st, p.c.placePeers(ids), moves(p.ids, ids)
	have, lost := p.have.Survive(rank, peers, st.ranges)
	if len(lost) > 0 && !p.c.cfg.broken.dropLast || len(ids) == 0 {
		return false
	}
	for _, i := range lost { // only with broken.dropLast
		have.Owner[i] = 0
	}
	work := make([]int64, len(ids))
	for old, now := range rank {
		if now >= 0 {
			work[now] = p.work[old]
		}
	}
	if slices.Max(work) < 0 { // only late members are left
		clear(work)
	}
	before := p.ids
	p.ids, p.have, p.work, p.view = ids, have, work, true
	p.findSlowNewcomers(before)
	p.want = p.wanted()
	return true
}

// without removes members from the plan's view. It fails in the same cases as move.
func (p *plan) without(gone []Member) bool {
	return p.move(slices.DeleteFunc(slices.Clone(p.ids), func(id uint64) bool {
		return slices.ContainsFunc(gone, func(m Member) bool { return m.ID == id })
	}))
}

// regroup adds newcomers, drops leaving members, or changes owners once all fills are done. These changes wait for a
// Commit, so that they never abort an attempt (docs/internals/protocol.md, rule 17).
func (p *plan) regroup() {
	arrived, left := p.c.arrived(), p.leaving()
	// A member that leaves keeps its ranges until it is out, so that it can save them (rule 52).
	lingers := slices.ContainsFunc(p.ids, func(id uint64) bool { return p.c.leaveReason(id) != "" && p.c.votes(id) })
	switch {
	case len(arrived) > 0 || len(left) > 0:
		ids := slices.DeleteFunc(slices.Clone(p.ids), func(id uint64) bool { return slices.Contains(left, id) })
		p.move(append(ids, arrived...))
		p.reason = p.c.regrouped(arrived, left)
	case p.c.st.Number > 0 && !lingers && len(place.Missing(p.have, p.want)) == 0 && !p.have.Equal(p.want):
		p.have, p.view, p.reason = place.Settle(p.have, p.want), true, p.rebalanced()
		p.want = p.wanted()
	default:
		p.drainLeavers()
	}
}

// drainLeavers assigns the ranges of leaving members to others in the target placement.
func (p *plan) drainLeavers() {
	peers := p.c.placePeers(p.ids)
	for rank, peer := range peers {
		for i := range p.want.Owner {
			if !peer.Keep && p.want.Holds(i, rank) {
				p.updateWanted()
				return
			}
		}
	}
}

// arrived returns the members that follow the log but aren't in the view yet. They need only have confirmed the latest
// admission. Asking for more could keep them out for ever, since steps may be shorter than the heartbeat interval.
func (c *Core) arrived() (ids []uint64) {
	caughtUp := c.caughtUp()
	for _, m := range c.st.Members {
		p := c.peers[m.ID]
		here := p == nil || caughtUp[m.ID] && p.index >= c.st.Joined && !c.lost(p)
		if here && !c.lead.left[m.ID] && c.st.rank(m.ID) < 0 && c.leaveReason(m.ID) == "" {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// leaving returns the leaving members that can go now: they no longer vote, and others hold all their ranges.
func (p *plan) leaving() (ids []uint64) {
	for _, id := range p.ids {
		if p.c.leaveReason(id) == "" || p.c.votes(id) {
			continue
		}
		stay := slices.DeleteFunc(slices.Clone(p.ids), func(o uint64) bool { return o == id || slices.Contains(ids, o) })
		_, lost := p.have.Survive(moves(p.ids, stay), p.c.placePeers(stay), p.c.st.ranges)
		if len(lost) == 0 && len(stay) > 0 && !p.leavesToBrowsers(id, stay) {
			ids = append(ids, id)
		}
	}
	return ids
}

// leavesToBrowsers reports whether a daemon has a range that no daemon among stay has, although one could take it.
// Browsers can't save it.
func (p *plan) leavesToBrowsers(id uint64, stay []uint64) bool {
	peers, rank := p.c.placePeers(p.ids), slices.Index(p.ids, id)
	if peers[rank].Browser || !slices.ContainsFunc(peers, func(o place.Peer) bool { return o.Keep && !o.Browser }) {
		return false
	}
	saves := func(r int) bool { return !peers[r].Browser && slices.Contains(stay, p.ids[r]) }
	for i := range p.have.Owner {
		if p.have.Holds(i, rank) && !slices.ContainsFunc(slices.Collect(p.have.Holders(i)), saves) {
			return true
		}
	}
	return false
}

// regrouped returns the reason for a view in which members join or leave.
func (c *Core) regrouped(arrived, left []uint64) string {
	var what string
	for _, ids := range [][]uint64{arrived, left} {
		for _, id := range ids {
			m, _ := c.st.find(id)
			if what != "" {
				what += ", "
			}
			if why := c.leaveReason(id); why != "" {
				what += fmt.Sprintf("%s left: %s", c.st.name(id), why)
			} else {
				what += fmt.Sprintf("peer %s joined", m.Short())
			}
		}
	}
	return what
}

// fillElement is what a fill sends for one element: the parameter and both moments of AdamW.
const fillElement = 12 // bytes

// fill chooses the fills of the next attempt: as many as the budget allows, but at least one. Ranges that only browsers
// hold can't be saved, so they go to daemons first, and in a new view all at once.
func (p *plan) fill() {
	peers := p.c.placePeers(p.ids)
	daemon := func(rank int) bool { return !peers[rank].Browser }
	var rescues, others []place.Fill
	for _, f := range place.Missing(p.have, p.want) {
		if daemon(f.To) && !slices.ContainsFunc(slices.Collect(p.have.Holders(f.Range)), daemon) {
			rescues = append(rescues, f)
		} else {
			others = append(others, f)
		}
	}
	left, least := p.c.pace.budget, 1
	if p.view {
		least = max(1, len(rescues))
	}
	for _, f := range append(rescues, others...) {
		left -= fillElement * p.c.st.ranges[f.Range].Size
		if left < 0 && len(p.fills) >= least || len(p.fills) == maxFills {
			return
		}
		p.fills = append(p.fills, f)
	}
}

// maxFills keeps an entry small.
const maxFills = 1 << 12
