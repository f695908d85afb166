package member

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"shoal/internal/place"
	"shoal/swarm/wire"
)

// Message goes from one member to another; its kind is ControlRaft or a later one.
type Message = wire.Control

// Config configures a Core. Numbers left at zero get their defaults.
type Config struct {
	ID uint64 // this member's id

	Snapshot []byte  // joiner: from Admitted; nil for the creator
	Genesis  Genesis // creator: what the run begins with

	// Decide is called on the leader to decide how the current attempt ends. run is the run's description. prev is the
	// payload of the last Commit or Retry, or nil at the start and after a Restore. work and readies are in rank order.
	// Decide must be a pure function and must not modify its arguments.
	Decide func(run, prev []byte, work []int64, readies [][]byte) Decision
	// Judge, if set, replaces Decide and receives more information.
	Judge func(Attempt) Decision
	// Loads, if set, returns how much each rank has to compute in an attempt, in any unit. Deadlines grow with it. The
	// arguments and rules are the same as for Decide, but every member calls it. A nil result means as much as usual.
	Loads func(run, prev []byte, work []int64) []int64

	// Standby lets slow members hold nothing if the others can do without them. Room limits how much a member can hold;
	// nil means no limit. Both must be the same on all members.
	Standby bool
	Room    place.Room

	// Legs, if set, names what each rank computes in a pipeline, for messages.
	Legs func(owner []int) map[int]string
	// Lacks, if set, returns a rank that lacks the memory for its part of a placement, and by how much, or "". The run
	// neither starts nor goes back to a checkpoint with such a placement, and a leaving member doesn't cause one.
	Lacks func(peers []place.Peer, m place.Map) (rank int, words string)

	// LastResort is advice for the user, added to messages when part of the model has no holder left.
	LastResort string

	Timing Timing
	Log    *slog.Logger // Raft's own messages, at debug level; nil drops them

	SnapshotEntries int // entries between two snapshots of the log; default 64, since members lag by one or two
	SnapshotBytes   int // bytes of entries that trigger a snapshot sooner; default 8 MiB

	broken broken // rules that a test has turned off
}

// Genesis is the state of a new run.
type Genesis struct {
	Self    Member        // the creator
	Peers   int           // members that the first view waits for, the creator included
	Exact   bool          // admit only the creator's kernel fingerprint
	Run     []byte        // the run's description, for joiners; at most wire.MaxRun
	Ranges  []place.Range // what the model is cut into, at most MaxRanges
	Backups int           // extra holders of each range, or place.All
	Saved   *Saved        // the checkpoint to resume from, or nil
	Bans    []Ban         // those of an earlier start
}

// Output is what a Core asks of its caller. The caller owns it.
type Output struct {
	Messages []*Message // to the members in To
	Events   []Event    // in this order
}

// Event is something that the log has decided or that this member has found out.
type Event interface{ event() }

type (
	// Waiting reports a change of members: how many there are, and how many the first view needs.
	Waiting struct{ Have, Want int }
	// Admitted answers Admit: the peer is now member ID and starts from Snapshot.
	Admitted struct {
		ID       uint64
		Snapshot []byte
	}
	// Refused answers Admit: the peer may not join. Reason is written for its user.
	Refused struct {
		ID     uint64
		Reason string
	}
	// Ended reports the entry that ends one attempt and begins the next. A member gets these events starting with the
	// view that adds it, and until a view removes it.
	Ended struct{ Entry Entry }
	// Stuck reports why the run can't continue, whenever the reason changes. An empty Reason means that it continues.
	Stuck struct {
		Missing []Member // the members that the run waits for, if known
		Reason  string   // one line
	}
	// Stopped reports that the run has failed or that this member was removed. It is always the last event.
	Stopped struct {
		Peer   string // the peer concerned, or ""
		Rank   int    // that peer's rank, or -1
		Reason string // one line for the user
		Local  bool   // this member stopped without a Stop entry in the log
		Gone   bool   // this member was removed, and the run continues without it
		Banned bool   // this member may not join again
	}
)

func (Waiting) event()  {}
func (Admitted) event() {}
func (Refused) event()  {}
func (Ended) event()    {}
func (Stuck) event()    {}
func (Stopped) event()  {}

// Core is one member's part of the run's log. It is not safe for concurrent use.
type Core struct {
	cfg     Config
	rn      *raft.RawNode
	storage *raft.MemoryStorage
	conf    *raftpb.ConfState // the last applied configuration
	st      *state
	log     logProgress

	tick     uint64 // ticks executed so far
	logTick  uint64 // ticks since Raft was last ticked
	resumed  uint64 // tick at which Resume last took effect; 0: never
	usual    uint64 // the typical silence of a healthy member, in ticks
	contact  uint64 // tick of the last sign of a leader and its quorum
	peers    map[uint64]*peer
	own      ownReady
	waits    waits  // see SetWaiting
	untimed  uint64 // see SetUntimed
	saved    string // name of the newest checkpoint that this member can read, or ""
	leaving  string // why this member is leaving, or ""
	carried  carried
	deserted bool // this member has left, and nobody stayed
	mayStay  bool // see LeaveOrStay
	stays    bool // see Stays
	lead     leadership
	pace     pace
	stuck    stuck
	election election
	charges  []charge          // see accuse.go
	faults   map[uint64]uint64 // log index of a fault -> tick when it was applied

	over  bool   // Stopped was emitted, Done was applied, or this member has left
	left  bool   // this member has left
	endAt uint64 // index of the entry that ended the run; 0 if only this member's part has ended
	out   Output
}

// peer is what this member has observed of another one. None of it is in the log.
type peer struct {
	heard    uint64 // tick of its last sign of life
	known    bool   // it has been heard at least once
	silences silences
	down     uint64 // tick at which its link broke; 0: the link is not known to be broken
	dead     bool   // its process is known to have ended
	replaced bool   // another process has asked to join with its identity
	index    uint64 // from its heartbeats: the log index that it has applied
	waits    waits  // from its heartbeats
	untimed  uint64 // from its heartbeats; see SetUntimed
	leaving  string // why it is leaving, or ""
	saved    string // from its heartbeats: the newest checkpoint that it can read
	fence    uint64 // the attempt that its latest Ready belongs to
	ready    []byte
	hasReady bool
	readyAt  uint64   // tick
	gone     *Message // its claim that this member was removed; its next heartbeat clears this

	carried  bool // from its heartbeats; see SetCarried
	prepared bool // a heartbeat of it has named a phase
}

// waits says what a member is doing in an attempt, and whom it waits for.
type waits struct {
	fence uint64
	phase string
	unit  int
	ids   []uint64
}

// ownReady is this member's Ready, which is repeated until the fence changes.
type ownReady struct {
	fence   uint64
	payload []byte
	set     bool
	since   uint64 // tick at which it was set
	to      uint64 // the leader that it was last sent to
	tick    uint64 // tick at which it was last sent
	known   bool   // that leader has confirmed it
}

// New returns a Core for a run's creator or for a newly admitted member. The creator leads at once.
func New(cfg Config) (*Core, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	c := &Core{cfg: cfg, peers: map[uint64]*peer{}, faults: map[uint64]uint64{}, pace: newPace()}
	snapshot, st, err := cfg.firstSnapshot()
	if err != nil {
		return nil, err
	}
	c.st = st
	c.st.broken = cfg.broken
	if err := c.openLog(snapshot); err != nil {
		return nil, err
	}
	c.syncPeers()
	c.weighAttempt()
	c.event(Waiting{Have: len(c.st.Members), Want: c.st.Peers})
	if cfg.Snapshot == nil {
		if err := c.rn.Campaign(); err != nil {
			return nil, fmt.Errorf("member: start the log: %w", err)
		}
	}
	c.settle()
	return c, nil
}

func (c *Config) validate() error {
	switch {
	case !ValidID(c.ID):
		return fmt.Errorf("member: id %#x is reserved", c.ID)
	case c.Decide == nil && c.Judge == nil:
		return errors.New("member: Config.Decide is missing")
	case c.Snapshot == nil && (c.Genesis.Peers < 1 || c.Genesis.Peers > MaxPeers):
		return fmt.Errorf("member: a run of %d peers, must be 1 to %d", c.Genesis.Peers, MaxPeers)
	case len(c.Genesis.Ranges) > MaxRanges:
		return fmt.Errorf("member: a model of %d ranges, at most %d", len(c.Genesis.Ranges), MaxRanges)
	case c.Genesis.Backups < place.All || c.Genesis.Backups > MaxPeers:
		return fmt.Errorf("member: %d backups, must be 0 to %d, or %d for all", c.Genesis.Backups, MaxPeers, place.All)
	case len(c.Genesis.Run) > wire.MaxRun:
		return fmt.Errorf("member: the run's description has %d bytes, at most %d", len(c.Genesis.Run), wire.MaxRun)
	case c.Genesis.Saved != nil && c.Genesis.Saved.check() != nil:
		return fmt.Errorf("member: %w", c.Genesis.Saved.check())
	}
	if decide := c.Decide; c.Judge == nil {
		c.Judge = func(a Attempt) Decision { return decide(a.Run, a.Prev, a.Work, a.Readies) }
	}
	if c.Room == nil {
		c.Room = func(_, _ int64) bool { return true }
	}
	if c.SnapshotEntries == 0 {
		c.SnapshotEntries = 64
	}
	if c.SnapshotBytes == 0 {
		c.SnapshotBytes = 8 << 20
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	return c.Timing.validate()
}

// Step handles a message and takes ownership of it. m.From must be the member on whose stream it arrived.
func (c *Core) Step(m *Message) {
	defer c.catchPanic()
	if c.rn == nil || m.To != c.cfg.ID || m.From == c.cfg.ID {
		return
	}
	p := c.peers[m.From]
	if p != nil {
		c.hear(p)
	}
	switch {
	case m.Kind == wire.ControlGone:
		c.stepGone(p, m)
	case c.Removed(m.From):
		c.sayGone(m.From, "it was taken out of the run, and may join again")
	case m.Kind == wire.ControlRaft:
		c.stepRaft(m)
	case p == nil: // a stranger
	case m.Kind == wire.ControlReady:
		p.takeReady(m.Fence, m.Body, c.tick)
	case m.Kind == wire.ControlBeat:
		c.stepBeat(p, m)
	case m.Kind == wire.ControlAccuse && len(m.IDs) == 1:
		c.charge(m.Fence, m.From, m.IDs[0], m.Reason)
	case m.Kind == wire.ControlReadmit:
		c.lift(m.Peer)
	}
	c.settle()
}

func (c *Core) stepBeat(p *peer, m *Message) {
	p.index, p.gone = max(p.index, m.Index), nil
	c.snapshotArrived(m.From, m.Index)
	p.waits, p.saved = waits{m.Fence, m.Phase, m.Unit, m.IDs}, m.Saved
	p.prepared, p.carried = p.prepared || m.Phase != "", m.Carried
	if m.Untimed != p.untimed {
		p.untimed, c.pace.untimed = m.Untimed, c.tick
	}
	if m.Reason != "" || m.Stays {
		p.leaving = m.Reason
		c.stayIfLast()
	}
	if m.Stays {
		c.stay()
	}
	if m.Have && m.From == c.Leader() && m.Fence == c.own.fence {
		c.own.known = true
	}
}

// takeReady stores a member's newest Ready, even one for an attempt that this member's log hasn't reached.
func (p *peer) takeReady(fence uint64, payload []byte, tick uint64) {
	if !p.hasReady || fence > p.fence {
		p.fence, p.ready, p.hasReady, p.readyAt = fence, payload, true, tick
	}
}

// Tick advances the Core's clock by one tick.
func (c *Core) Tick() {
	defer c.catchPanic()
	if c.rn == nil {
		return
	}
	c.tick++
	c.updateUsualSilence()
	c.watchProgress()
	c.tickLog()
	c.campaignEarly()
	c.settle()
	if c.tick%uint64(c.cfg.Timing.Beat) == 0 {
		c.beat()
	}
	c.watch()
	c.leaveIfAlone()
	c.settle()
}

// settle runs Raft and the leader's actions until neither has anything left to do.
func (c *Core) settle() {
	if c.rn == nil {
		return
	}
	for c.drive(); c.act(); {
		c.drive()
	}
	c.sendReady()
}

// SetReady reports that this member has finished the attempt at fence. The caller must not modify payload afterwards.
func (c *Core) SetReady(fence uint64, payload []byte) error {
	defer c.catchPanic()
	if len(payload) > wire.MaxPayload {
		return fmt.Errorf("member: Ready of %d bytes, at most %d: %w", len(payload), wire.MaxPayload, wire.ErrTooLong)
	}
	if fence != c.st.Fence || !c.st.started() || c.over {
		return nil // the attempt has already ended
	}
	c.own = ownReady{fence: fence, payload: payload, set: true, since: c.tick}
	c.settle()
	return nil
}

// sendReady sends this member's Ready to each new leader, and repeats it until the leader confirms it
// (docs/internals/protocol.md, rule 5).
func (c *Core) sendReady() {
	lead := c.Leader()
	if !c.own.set || c.own.fence != c.st.Fence || lead == 0 || lead == c.cfg.ID || c.over {
		return
	}
	if c.cfg.broken.readyOnce && c.own.to != 0 {
		return
	}
	same := lead == c.own.to
	if same && (c.own.known || c.tick-c.own.tick < c.limit(c.cfg.Timing.Resend)) {
		return
	}
	c.own.to, c.own.tick, c.own.known = lead, c.tick, false
	c.send(&Message{Kind: wire.ControlReady, To: lead, Fence: c.own.fence, Body: c.own.payload})
}

// SetWaiting records what this member is doing in the attempt at fence, and which members it waits for. The next
// heartbeat carries both. The caller must not modify ids afterwards.
func (c *Core) SetWaiting(fence uint64, phase string, unit int, ids []uint64) {
	c.waits = waits{fence, phase, unit, ids[:min(len(ids), wire.MaxIDs)]}
}

// PhaseStart is the phase of a member that is about to begin its first attempt, and so has no fence yet.
const PhaseStart = "start"

// Prepared reports whether every other member of the view has named a phase with SetWaiting.
func (c *Core) Prepared() bool {
	return !slices.ContainsFunc(c.st.ViewIDs, func(id uint64) bool { return c.peers[id] != nil && !c.peers[id].prepared })
}

// SetUntimed records this member's progress on work outside the steps: a checkpoint, the evaluation or the final model.
// Step times can't predict how long that takes, so nobody is late while n grows. The next heartbeat carries n.
func (c *Core) SetUntimed(n uint64) {
	if n != c.untimed {
		c.untimed, c.pace.untimed = n, c.tick
	}
}

// Untimed reports whether some member has just made progress on work outside the steps.
func (c *Core) Untimed() bool { return c.pace.untimed > 0 && c.tick-c.pace.untimed <= 1 }

// beat sends a heartbeat to every other member.
func (c *Core) beat() {
	for _, m := range c.st.Members {
		c.beatTo(m.ID)
	}
	c.repeatCharge()
}

func (c *Core) beatTo(id uint64) {
	p := c.peers[id]
	if p == nil { // id is this member, or is not a member
		return
	}
	m := &Message{Kind: wire.ControlBeat, To: id, Fence: c.st.Fence, Index: c.log.applied,
		Reason: c.leaving, Stays: c.stays, Saved: c.saved, Untimed: c.untimed, Carried: c.carried.mostly}
	m.Have = c.isLeader() && p.hasReady && p.fence == c.st.Fence
	if w := c.waits; w.fence == c.st.Fence || w.phase == PhaseStart {
		m.Phase, m.Unit, m.IDs = w.phase, w.unit, w.ids
	}
	c.send(m)
}

// Take returns and clears the pending messages and events.
func (c *Core) Take() Output {
	out := c.out
	c.out = Output{}
	return out
}

func (c *Core) send(m *Message) {
	m.From = c.cfg.ID
	c.out.Messages = append(c.out.Messages, m)
}

func (c *Core) event(e Event) { c.out.Events = append(c.out.Events, e) }

// stop ends the run on this member, once.
func (c *Core) stop(s Stopped) {
	if !c.over {
		c.over = true
		c.event(s)
	}
}

// catchPanic ends the run on this member if the Raft library panics, which it does when a log contradicts itself.
func (c *Core) catchPanic() {
	if p := recover(); p != nil {
		c.cfg.Log.Error("the log is broken", "panic", p, "stack", string(debug.Stack()))
		c.rn = nil
		c.stop(Stopped{Rank: -1, Local: true, Reason: fmt.Sprintf("the run's log is broken: %v", p)})
	}
}

// Finished reports whether this process may exit: the run is over, and every other member either knows that or is
// unreachable (docs/internals/protocol.md, rule 24).
func (c *Core) Finished() bool {
	if !c.over {
		return false
	}
	for _, p := range c.peers {
		if c.endAt > 0 && p.index < c.endAt && p.down == 0 && !c.lost(p) {
			return false
		}
	}
	return true
}
