package member

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"shoal/swarm/wire"
)

// leadership records what this member has proposed as leader in one term. Proposals aren't lost while it leads.
type leadership struct {
	term     uint64
	since    uint64          // tick at which it began to lead
	fence    uint64          // see decided
	decided  bool            // it has proposed the entry that follows fence
	stopped  bool            // it has proposed Stop
	left     map[uint64]bool // members for which it has proposed Leave
	admits   map[uint64]bool // proposed admissions that still need an answer
	confTick uint64          // when a configuration was proposed; 0: none is pending
	carried  []uint64        // the mostly carried members, when the target placement was last checked

	lies    map[uint64]string // false statements by member id; see noteLie
	unfit   bool              // this member is at fault and wants to hand over the lead
	hearing hearing
}

func (c *Core) isLeader() bool {
	return c.rn != nil && c.rn.BasicStatus().RaftState == raft.StateLeader
}

// act performs the leader's next action and reports whether there was one. A leader does nothing until it has applied
// an entry of its own term, because only then does it know what its predecessor decided (docs/internals/protocol.md,
// rule 2).
func (c *Core) act() bool {
	if !c.isLeader() || c.over && c.endAt == 0 {
		return false
	}
	status := c.rn.BasicStatus()
	if c.lead.term != status.GetTerm() {
		if c.tick-c.contact > c.limit(c.cfg.Timing.Suspect) { // it was cut off, so the others' silence means nothing
			c.resetDeadlines()
		}
		c.lead = leadership{term: status.GetTerm(), since: c.tick, left: map[uint64]bool{}, admits: c.lead.admits,
			lies: map[uint64]string{}}
	}
	switch {
	case c.log.term != c.lead.term && !c.cfg.broken.early || status.LeadTransferee != raft.None:
		return false
	case !slices.Contains(c.conf.GetVoters(), c.cfg.ID):
		return false // this leader is losing its vote, and must not add entries that the new voters might lack
	case c.over:
		return c.reconfigure() // so that a member admitted at the last moment learns of the end
	case c.lead.stopped:
		return false
	}
	if act := c.cfg.broken.act; act != nil && act(c) {
		return true
	}
	if !c.st.started() {
		return c.dismiss() || c.reconfigure() || c.handOver() || c.start()
	}
	return c.dismiss() || c.removeDead() || c.banLiars() || c.judgeCharges() ||
		c.decide() || c.overdue() || c.reconfigure() || c.handOver()
}

func (c *Core) propose(r *record) bool {
	return c.rn.Propose(r.encode()) == nil
}

// Admit asks the log to admit a peer under the random id that its process chose. If ok is true, either Admit returns
// the reason for a refusal, or an Admitted or Refused event follows. If ok is false, this member doesn't lead or can't
// propose now, and the caller should ask the leader or try later. A process whose answer was lost asks again with the
// same id.
func (c *Core) Admit(m Member) (refused string, ok bool) {
	defer c.catchPanic()
	if c.rn == nil {
		return "", false
	}
	if c.replacesDead(m) {
		c.settle()
		return "", false
	}
	leads := c.isLeader() && !c.over && c.log.term == c.rn.BasicStatus().GetTerm()
	if in, ok := c.st.find(m.ID); ok && in.Peer == m.Peer && !c.st.ended() {
		return "", leads && c.admitAgain(m.ID)
	}
	if refused := c.st.refuse(m); refused != "" {
		return refused, true
	}
	if !leads || !c.propose(&record{Kind: recordAdmit, Member: &m}) {
		return "", false
	}
	if c.lead.admits == nil {
		c.lead.admits = map[uint64]bool{}
	}
	c.lead.admits[m.ID] = true
	c.settle()
	return "", true
}

// admitAgain repeats the welcome for a process that doesn't know it was admitted. It ignores a member of the view,
// whose request must be stale. It also ignores a lost member, which is about to be removed and will join under a new
// id.
func (c *Core) admitAgain(id uint64) bool {
	p := c.peers[id]
	if p == nil || c.st.rank(id) >= 0 || c.lead.left[id] || c.lost(p) {
		return false
	}
	p.heard = c.tick
	c.welcome(id)
	return true
}

// removalReason returns a message saying that m was lost or is leaving, or "" if m stays.
func (c *Core) removalReason(m Member) string {
	if p := c.peers[m.ID]; p != nil && c.lost(p) {
		c.cfg.Log.Debug("a member is lost",
			"peer", m.Peer, "silent", c.tick-p.heard, "down since", p.down, "dead", p.dead, "tick", c.tick)
		return text(c.st.nameAndHost(m.ID) + " was lost")
	}
	if why := c.leaveReason(m.ID); why != "" {
		return text(fmt.Sprintf("%s left: %s", c.st.name(m.ID), why))
	}
	return ""
}

// leaveReason returns why a member wants to leave, or "".
func (c *Core) leaveReason(id uint64) string {
	if p := c.peers[id]; p != nil {
		return p.leaving
	}
	if id == c.cfg.ID {
		return c.leaving
	}
	return ""
}

// dismiss removes leaving or lost members that are not in the view. If the creator goes before the first view, the run
// ends.
func (c *Core) dismiss() (proposed bool) {
	for _, m := range c.st.Members {
		if c.st.rank(m.ID) >= 0 || c.lead.left[m.ID] {
			continue
		}
		creator := !c.st.started() && m.ID == c.st.Members[0].ID
		reason := c.removalReason(m)
		switch {
		case reason == "":
		case creator:
			return c.stopRun(m.ID, reason)
		// A leaving member first hands over the lead and its vote.
		case m.ID != c.cfg.ID && (c.leaveReason(m.ID) == "" || !c.votes(m.ID)):
			c.lead.left[m.ID] = c.propose(&record{Kind: recordLeave, ID: m.ID, Reason: reason})
			proposed = proposed || c.lead.left[m.ID]
		}
	}
	return proposed
}

// stopRun proposes to end the run with an error. id is the member concerned, or 0.
func (c *Core) stopRun(id uint64, reason string) bool {
	c.lead.stopped = c.propose(&record{Kind: recordStop, ID: id, Reason: text(reason)})
	return c.lead.stopped
}

// start proposes the first view once enough members have joined and the voters are settled. Members that lack the
// initial state enter with the first Commit.
func (c *Core) start() bool {
	if c.busy() || len(c.st.Members) < c.st.Peers || !c.ready() {
		return false
	}
	p := c.firstPlan()
	if p.lacks(p.have) != "" {
		return false
	}
	p.reason = "start"
	return c.proposeNext(p.record(recordView))
}

// firstPlan returns the first view, if it began with today's members.
func (c *Core) firstPlan() *plan {
	var ids []uint64
	for i, m := range c.st.Members {
		if i == 0 || !m.Offer.Late {
			ids = append(ids, m.ID)
		}
	}
	return c.freshPlan(ids, false)
}

// decide proposes how the current attempt ends once every member that has a part in it is done.
func (c *Core) decide() bool {
	if c.busy() {
		return false
	}
	readies := c.readies()
	if len(readies) < len(c.st.ViewIDs) {
		return false
	}
	d := c.cfg.Judge(Attempt{Run: c.st.Run, Prev: c.st.Payload, Work: c.st.Work, Readies: readies, View: c.View(),
		Slow: c.st.slowRanks(), Lag: c.lags()})
	if d.Wait {
		return false
	}
	if d.Blame != nil {
		return c.blame(d.Blame)
	}
	kind := d.Kind.record()
	if err := checkWork(d.Work, len(c.st.ViewIDs)); d.Work != nil && err != nil {
		return c.stopRun(0, "the leader's decision is invalid: "+err.Error())
	}
	if kind == 0 || len(d.Payload) > wire.MaxPayload {
		return c.stopRun(0, fmt.Sprintf("the leader's decision of kind %d with %d bytes is not allowed (at most %d bytes)",
			d.Kind, len(d.Payload), wire.MaxPayload))
	}
	if d.Saved != nil {
		if err := d.Saved.check(); err != nil {
			return c.stopRun(0, "the leader's decision is invalid: "+err.Error())
		}
	}
	if kind == recordStop {
		return c.proposeNext(&record{Kind: recordStop, Follows: c.st.Fence, Reason: text(string(d.Payload))})
	}
	p := c.planned(kind == recordCommit)
	if d.Work != nil {
		p.work = d.Work
	}
	if d.Saved != nil && p.dispute { // a new checkpoint ends the dispute
		p.dispute = false
		p.updateWanted()
	}
	switch kind {
	case recordCommit:
		p.setSlow(d.Slow)
		p.followPaths()
		p.regroup()
		p.fill()
	case recordRetry:
		p.fills = c.st.fills
	}
	r := p.record(kind)
	r.Body, r.Saved = d.Payload, d.Saved
	return c.proposeNext(r)
}

// readies returns the Ready payloads in rank order, stopping at the first member that isn't ready. If the attempt need
// not wait for that member (see excused), its payload is nil and the list continues.
func (c *Core) readies() (list [][]byte) {
	for _, id := range c.st.ViewIDs {
		switch payload, ok := c.readyOf(id); {
		case ok && payload == nil:
			list = append(list, []byte{})
		case ok:
			list = append(list, payload)
		case c.excused(id):
			list = append(list, nil)
		default:
			return list
		}
	}
	return list
}

// readyOf returns a member's Ready for the current attempt.
func (c *Core) readyOf(id uint64) (payload []byte, ok bool) {
	if p := c.peers[id]; p != nil {
		return p.ready, p.hasReady && p.fence == c.st.Fence
	}
	return c.own.payload, id == c.cfg.ID && c.own.set && c.own.fence == c.st.Fence
}

// busy reports whether the leader has already proposed the entry that ends the current attempt.
func (c *Core) busy() bool { return c.lead.decided && c.lead.fence == c.st.Fence }

func (c *Core) proposeNext(r *record) bool {
	c.lead.fence = c.st.Fence
	c.lead.decided = c.propose(r)
	return c.lead.decided
}
