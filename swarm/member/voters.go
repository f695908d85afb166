package member

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// confRetry is how many ticks the leader waits for a configuration change before it proposes it again. Raft silently
// drops a change while another is pending (docs/internals/protocol.md, rule 18).
const confRetry = 5

// reconfigure proposes one joint change that brings Raft's voters and learners in line with the member list. Every
// member is at least a learner. A dead voter keeps its vote until it is replaced or removed, so the quorum stays the
// same meanwhile.
//
// Nothing is proposed without a quorum, because the change could commit much later, among different members. Nothing is
// proposed while a view may be pending, either.
func (c *Core) reconfigure() bool {
	changes := c.confChanges()
	if len(changes) == 0 || c.busy() || !c.quorumWithout(raft.None) ||
		c.lead.confTick > 0 && (c.cfg.broken.confOnce || c.tick < c.lead.confTick+confRetry) {
		return false
	}
	if err := c.rn.ProposeConfChange(&raftpb.ConfChangeV2{Changes: changes}); err != nil {
		return false
	}
	c.lead.confTick = max(c.tick, 1)
	return true
}

func (c *Core) confChanges() (changes []*raftpb.ConfChangeSingle) {
	if len(c.conf.GetVotersOutgoing()) > 0 { // Raft leaves a joint configuration by itself
		return nil
	}
	change := func(t raftpb.ConfChangeType, id uint64) {
		changes = append(changes, &raftpb.ConfChangeSingle{Type: t.Enum(), NodeId: new(id)})
	}
	voters, want := c.conf.GetVoters(), c.wantedVoters()
	for _, id := range slices.Concat(voters, c.conf.GetLearners()) {
		if _, ok := c.st.find(id); !ok && !slices.Contains(want, id) {
			change(raftpb.ConfChangeRemoveNode, id)
		}
	}
	for _, m := range c.st.Members {
		votes, wanted := slices.Contains(voters, m.ID), slices.Contains(want, m.ID)
		switch {
		case wanted && !votes:
			change(raftpb.ConfChangeAddNode, m.ID)
		case !wanted && (votes || !slices.Contains(c.conf.GetLearners(), m.ID)):
			change(raftpb.ConfChangeAddLearnerNode, m.ID)
		}
	}
	return changes
}

// VotersFor returns how many of the daemons should vote. It takes three voters to survive one death, and five to
// survive two.
func VotersFor(daemons int) int {
	switch {
	case daemons >= 5:
		return 5
	case daemons >= 3:
		return 3
	}
	return 1
}

// wantedVoters chooses the voters. It prefers the leader, then current voters, then other live daemons, then those that
// are mostly carried, and lost voters last. A leader that is stepping down needs a second voter to hand over to. The
// set doesn't shrink while other daemons are about to become eligible, since fewer voters survive fewer deaths.
func (c *Core) wantedVoters() []uint64 {
	fit, soon := c.fitVoters()
	slices.SortStableFunc(fit, func(a, b uint64) int { return c.preference(a) - c.preference(b) })
	n := VotersFor(len(fit))
	if now := c.conf.GetVoters(); n < len(now) && n < VotersFor(len(fit)+soon) {
		return now
	}
	if c.leaving != "" || c.lead.unfit {
		n = max(n, min(2, len(fit)))
	}
	return fit[:n]
}

// fitVoters returns the daemons that may vote: those that are in the view and not leaving. A new voter must also have
// caught up, and every member must have applied its admission. Members refuse streams from strangers, so they would
// never hear from a leader that they don't know. soon counts the daemons that fail only these last two conditions.
func (c *Core) fitVoters() (fit []uint64, soon int) {
	caughtUp, introduced := c.caughtUp(), c.introduced()
	for _, m := range c.st.Members {
		may := m.Offer.Kind == "daemon" && c.leaveReason(m.ID) == "" && (c.st.rank(m.ID) >= 0 || !c.st.started())
		p := c.peers[m.ID]
		if p == nil || may && (c.votes(m.ID) || introduced && caughtUp[m.ID] && !c.lost(p)) { // nil: the leader itself
			fit = append(fit, m.ID)
		} else if may && !c.lost(p) {
			soon++
		}
	}
	return fit, soon
}

func (c *Core) preference(id uint64) int {
	votes := slices.Contains(c.conf.GetVoters(), id)
	switch {
	case id == c.cfg.ID:
		return 0
	case c.lost(c.peers[id]):
		return 5
	case c.isCarried(id) && votes:
		return 3
	case c.isCarried(id):
		return 4
	case votes:
		return 1
	}
	return 2
}

// votes reports whether id is a voter in either half of a joint configuration.
func (c *Core) votes(id uint64) bool {
	return slices.Contains(c.conf.GetVoters(), id) || slices.Contains(c.conf.GetVotersOutgoing(), id)
}

// caughtUp returns the members that follow the log closely.
func (c *Core) caughtUp() map[uint64]bool {
	up := map[uint64]bool{c.cfg.ID: true}
	c.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if pr.State == tracker.StateReplicate && pr.Match >= c.log.snapshot {
			up[id] = true
		}
	})
	return up
}

// introduced reports whether every member that isn't lost has applied the last admission.
func (c *Core) introduced() bool {
	for _, p := range c.peers {
		if p.index < c.st.Joined && !c.lost(p) {
			return false
		}
	}
	return true
}

// ready reports whether all members have caught up and the voters are settled.
func (c *Core) ready() bool {
	daemons, caughtUp := 0, c.caughtUp()
	for _, m := range c.st.Members {
		if m.Offer.Kind == "daemon" {
			daemons++
		}
		if !caughtUp[m.ID] {
			return false
		}
	}
	return len(c.confChanges()) == 0 && len(c.conf.GetVotersOutgoing()) == 0 &&
		len(c.conf.GetVoters()) == VotersFor(daemons)
}

// expendable reports whether a quorum remains without the lost members and without id, which may be raft.None. It
// returns false while a change of voters is pending.
func (c *Core) expendable(id uint64) bool { return c.lead.confTick == 0 && c.quorumWithout(id) }

// quorumWithout reports whether a majority of the voters is alive, not counting id.
func (c *Core) quorumWithout(id uint64) bool {
	for _, voters := range [][]uint64{c.conf.GetVoters(), c.conf.GetVotersOutgoing()} {
		here := 0
		for _, v := range voters {
			if p := c.peers[v]; v != id && (v == c.cfg.ID || p != nil && !c.lost(p)) {
				here++
			}
		}
		if len(voters) > 0 && 2*here <= len(voters) {
			return false
		}
	}
	return true
}

// handOver passes on the lead if this member is leaving. If there is no other daemon, the run ends.
func (c *Core) handOver() bool {
	if c.leaving == "" {
		return false
	}
	for _, m := range c.st.Members {
		if m.ID != c.cfg.ID && m.Offer.Kind == "daemon" {
			return c.abdicate()
		}
	}
	return c.stopRun(c.cfg.ID, c.removalReason(Member{ID: c.cfg.ID})+"; nobody else can keep the run's log")
}

// abdicate transfers the lead to another voter, if there is one. It does nothing while the voters are changing, because
// the successor might be about to lose its vote.
func (c *Core) abdicate() bool {
	if c.lead.confTick > 0 || len(c.conf.GetVotersOutgoing()) > 0 {
		return false
	}
	caughtUp := c.caughtUp()
	for _, m := range c.st.Members {
		p := c.peers[m.ID]
		if p != nil && slices.Contains(c.conf.GetVoters(), m.ID) && caughtUp[m.ID] && !c.lost(p) && p.leaving == "" {
			c.rn.TransferLeader(m.ID)
			return true
		}
	}
	return false
}

// election is the state of an early election, held when the leader's process is known to have ended.
type election struct {
	open bool   // an election is needed
	tick uint64 // when this member last campaigned
}

// campaignEarly starts an election at once if the leader is dead and no live voter has a lower id. It keeps trying,
// because voters that haven't noticed the death yet won't vote.
func (c *Core) campaignEarly() {
	lead := c.Leader()
	if p := c.peers[lead]; p != nil && p.dead {
		if err := c.rn.ForgetLeader(); err != nil {
			return
		}
		c.election.open, lead = true, 0
	}
	if lead != 0 {
		c.election = election{}
	}
	again := c.election.tick == 0 || c.tick >= c.election.tick+uint64(c.cfg.Timing.Beat)
	if !c.election.open || !again || !c.firstVoter() || c.rn.BasicStatus().RaftState == raft.StateCandidate {
		return
	}
	c.election.tick = max(c.tick, 1)
	if err := c.rn.Campaign(); err != nil {
		c.cfg.Log.Debug("could not stand for election", "err", err)
	}
}

// firstVoter reports whether this member is the live voter with the lowest id.
func (c *Core) firstVoter() bool {
	for _, id := range slices.Sorted(slices.Values(c.conf.GetVoters())) {
		if id == c.cfg.ID {
			return true
		}
		if p := c.peers[id]; p != nil && !c.lost(p) {
			return false
		}
	}
	return false
}
