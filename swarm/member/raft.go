package member

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"shoal/swarm/wire"
)

const (
	maxAppend     = 1 << 20  // bytes of entries in one message, unless a single entry is longer
	maxUnsettled  = 16 << 20 // bytes of entries that are proposed and not yet committed
	maxInflight   = 64       // messages with entries on their way to one member
	maxPerMessage = 1 << 14  // entries in one message
	maxIndex      = 1 << 62  // bound on indices and terms; no real log reaches it
)

// logProgress is how far the log has been applied and when it was last compacted.
type logProgress struct {
	applied, term uint64 // index and term of the last applied entry
	snapshot      uint64 // index of the newest snapshot
	kept          uint64 // index of the newest snapshot made by compact
	entries       int    // entries applied since then
	bytes         int
}

// firstSnapshot returns the start of the log: the creator's genesis, or the snapshot that a joiner received.
func (c *Config) firstSnapshot() (*raftpb.Snapshot, *state, error) {
	b := c.Snapshot
	if b == nil {
		g := c.Genesis
		st := &state{Run: g.Run, Peers: g.Peers, Exact: g.Exact, Members: []Member{g.Self}, ranges: g.Ranges,
			Backups: g.Backups}
		for _, b := range g.Bans {
			st.ban(Member{Peer: b.Peer}, text(b.Reason))
		}
		st.save(g.Saved)
		b = snapshotOf(st, 1, 1, &raftpb.ConfState{Voters: []uint64{c.ID}})
	}
	return decodeSnapshot(b)
}

// snapshotOf encodes a state with its position in the log and its Raft configuration.
func snapshotOf(st *state, index, term uint64, conf *raftpb.ConfState) []byte {
	s := &raftpb.Snapshot{Data: st.encode(),
		Metadata: &raftpb.SnapshotMetadata{Index: new(index), Term: new(term), ConfState: conf}}
	b, err := proto.Marshal(s)
	if err != nil {
		panic(err) // plain fields only: can't happen
	}
	return b
}

// decodeSnapshot decodes and validates a snapshot from the network.
func decodeSnapshot(b []byte) (*raftpb.Snapshot, *state, error) {
	s := &raftpb.Snapshot{}
	if err := (proto.UnmarshalOptions{RecursionLimit: 8}).Unmarshal(b, s); err != nil {
		return nil, nil, fmt.Errorf("member: snapshot of the log: %w", err)
	}
	m := s.GetMetadata()
	if m.GetIndex() == 0 || m.GetTerm() == 0 || m.GetIndex() > maxIndex || m.GetTerm() > maxIndex ||
		len(m.GetConfState().GetVoters()) == 0 {
		return nil, nil, errors.New("member: snapshot of the log: no index, term or voters")
	}
	st, err := decodeState(s.GetData())
	if err != nil {
		return nil, nil, fmt.Errorf("member: %w", err)
	}
	return s, st, nil
}

// openLog begins a log with a snapshot.
func (c *Core) openLog(s *raftpb.Snapshot) (err error) {
	defer func() { // the library panics when voters and learners contradict each other
		if p := recover(); p != nil {
			err = fmt.Errorf("member: open the log: %v", p)
		}
	}()
	storage := raft.NewMemoryStorage()
	if err := storage.ApplySnapshot(s); err != nil {
		return fmt.Errorf("member: snapshot of the log: %w", err)
	}
	index, term := s.GetMetadata().GetIndex(), s.GetMetadata().GetTerm()
	hard := &raftpb.HardState{Term: new(term), Vote: new(raft.None), Commit: new(index)}
	if err := storage.SetHardState(hard); err != nil {
		return fmt.Errorf("member: snapshot of the log: %w", err)
	}
	rn, err := raft.NewRawNode(&raft.Config{
		ID:                        c.cfg.ID,
		ElectionTick:              c.cfg.Timing.Election,
		HeartbeatTick:             1,
		Storage:                   storage,
		Applied:                   index,
		MaxSizePerMsg:             maxAppend,
		MaxUncommittedEntriesSize: maxUnsettled,
		MaxInflightMsgs:           maxInflight,
		MaxInflightBytes:          maxUnsettled,
		CheckQuorum:               true,
		PreVote:                   true,
		StepDownOnRemoval:         true,
		DisableProposalForwarding: true, // only a leader proposes, from what it has applied
		Logger:                    raftLogger{c.cfg.Log.With("member", fmt.Sprintf("%x", c.cfg.ID))},
	})
	if err != nil {
		return fmt.Errorf("member: open the log: %w", err)
	}
	c.rn, c.storage, c.conf = rn, storage, s.GetMetadata().GetConfState()
	c.log = logProgress{applied: index, term: term, snapshot: index, kept: index}
	return nil
}

// stepRaft passes a message to the Raft library.
func (c *Core) stepRaft(m *Message) {
	if m.Generation != c.st.Generation { // from an old log, or from one that this member has yet to adopt
		return
	}
	rm, err := decodeRaft(m.Body)
	if err == nil && (rm.GetFrom() != m.From || rm.GetTo() != c.cfg.ID) {
		err = errors.New("log message with a wrong sender or receiver")
	}
	if err != nil {
		c.cfg.Log.Warn("dropped a message", "from", m.From, "err", err)
		return
	}
	if c.usurps(rm) {
		return
	}
	if err := c.rn.Step(rm); err != nil {
		c.cfg.Log.Debug("log message had no effect", "from", m.From, "err", err)
		return
	}
	switch rm.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
		if c.Leader() == m.From {
			c.contact = c.tick
		}
	}
}

// usurps reports whether a non-voter is acting as leader or announcing a later term, which Raft itself would accept. A
// member that has lost touch with its leader listens to anybody, because the voters may have changed in the meantime.
func (c *Core) usurps(m *raftpb.Message) bool {
	from, term := m.GetFrom(), c.rn.BasicStatus().GetTerm()
	adrift := c.election.open || c.tick-c.contact >= c.limit(c.cfg.Timing.Election)
	if c.votes(from) || from == c.Leader() || m.GetTerm() < term || adrift {
		return false
	}
	switch m.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap, raftpb.MsgTimeoutNow:
		c.noteLie(from, "claimed to lead the run, though it has no vote")
		return true
	}
	return m.GetTerm() > term
}

// decodeRaft decodes a Raft message. It rejects types meant for local use only, and messages that would take far more
// memory decoded than encoded.
func decodeRaft(b []byte) (*raftpb.Message, error) {
	if n := countEntries(b); n > maxPerMessage {
		return nil, fmt.Errorf("log message with %d entries, at most %d", n, maxPerMessage)
	}
	m := &raftpb.Message{}
	if err := (proto.UnmarshalOptions{RecursionLimit: 8}).Unmarshal(b, m); err != nil {
		return nil, fmt.Errorf("log message: %w", err)
	}
	switch m.GetType() {
	case raftpb.MsgApp, raftpb.MsgAppResp, raftpb.MsgVote, raftpb.MsgVoteResp, raftpb.MsgPreVote, raftpb.MsgPreVoteResp,
		raftpb.MsgHeartbeat, raftpb.MsgHeartbeatResp, raftpb.MsgSnap, raftpb.MsgTimeoutNow:
	default:
		return nil, fmt.Errorf("log message of type %s is not for the network", m.GetType())
	}
	for i, e := range m.GetEntries() {
		if e.GetIndex() != m.GetIndex()+1+uint64(i) || e.GetTerm() == 0 || e.GetTerm() > m.GetTerm() {
			return nil, fmt.Errorf("log message: entry %d has index %d, term %d after index %d",
				i, e.GetIndex(), e.GetTerm(), m.GetIndex())
		}
	}
	if m.GetTerm() == 0 {
		return nil, errors.New("log message without a term")
	}
	return m, nil
}

// countEntries counts the repeated fields of an encoded message: 7 (entries) and 14 (responses).
func countEntries(b []byte) int {
	n := 0
	for len(b) > 0 {
		num, _, size := protowire.ConsumeField(b)
		if size < 0 {
			return n
		}
		if num == 7 || num == 14 {
			n++
		}
		b = b[size:]
	}
	return n
}

// drive processes the Raft library's output: it stores entries, sends messages and applies committed entries.
func (c *Core) drive() {
	for c.rn != nil && c.rn.HasReady() {
		rd := c.rn.Ready()
		if !raft.IsEmptySnap(rd.Snapshot) {
			c.restore(rd.Snapshot)
		}
		if err := c.storage.Append(rd.Entries); err != nil {
			panic(err) // in-memory storage can't fail
		}
		if !raft.IsEmptyHardState(rd.HardState) {
			if err := c.storage.SetHardState(rd.HardState); err != nil {
				panic(err)
			}
		}
		for _, m := range rd.Messages {
			c.sendRaft(m)
		}
		for _, e := range rd.CommittedEntries {
			c.applyEntry(e)
		}
		c.rn.Advance(rd)
		c.compact()
	}
}

// sendRaft encodes m immediately, because the library keeps using its entries.
func (c *Core) sendRaft(m *raftpb.Message) {
	b, err := proto.Marshal(m)
	if err != nil {
		c.cfg.Log.Error("log message was not sent", "err", err)
		return
	}
	c.send(&Message{Kind: wire.ControlRaft, To: m.GetTo(), Generation: c.st.Generation, Body: b})
}

func (c *Core) applyEntry(e *raftpb.Entry) {
	c.log.applied, c.log.term = e.GetIndex(), e.GetTerm()
	c.log.entries++
	c.log.bytes += len(e.GetData())
	switch e.GetType() {
	case raftpb.EntryConfChangeV2:
		var cc raftpb.ConfChangeV2
		if err := proto.Unmarshal(e.GetData(), &cc); err != nil {
			panic(err)
		}
		c.conf = c.rn.ApplyConfChange(&cc)
		c.takeSnapshot() // a member ignores a snapshot whose configuration doesn't list it
		if !c.cfg.broken.confOnce {
			c.lead.confTick = 0 // the next change may now be proposed
		}
	case raftpb.EntryNormal:
		if len(e.GetData()) == 0 { // a new leader's first entry, or a configuration change that Raft dropped
			return
		}
		r, err := decodeRecord(e.GetData())
		if err != nil {
			panic(err)
		}
		c.applyRecord(e.GetIndex(), r)
	}
}

// compact takes a snapshot when one is due. It keeps the entries since the previous snapshot, so that a member that
// lags a little can still catch up from the log.
func (c *Core) compact() {
	if c.log.entries < c.cfg.SnapshotEntries && c.log.bytes < c.cfg.SnapshotBytes {
		return
	}
	before := c.log.kept
	c.takeSnapshot()
	c.log.kept, c.log.entries, c.log.bytes = c.log.applied, 0, 0
	if err := c.storage.Compact(before); err != nil && !errors.Is(err, raft.ErrCompacted) {
		panic(err)
	}
}

// takeSnapshot saves the current state as the starting point for new and lagging members.
func (c *Core) takeSnapshot() *raftpb.Snapshot {
	_, err := c.storage.CreateSnapshot(c.log.applied, c.conf, c.st.encode())
	if err != nil && !errors.Is(err, raft.ErrSnapOutOfDate) {
		panic(err)
	}
	s, err := c.storage.Snapshot()
	if err != nil {
		panic(err)
	}
	c.log.snapshot = c.log.applied
	return s
}

// snapshotArrived tells Raft that a pending snapshot has arrived, if the index in the member's heartbeat shows it. Raft
// sends the member nothing until then, and the member's own acknowledgement may have been lost.
func (c *Core) snapshotArrived(id, index uint64) {
	if !c.isLeader() {
		return
	}
	arrived := false
	c.rn.WithProgress(func(other uint64, _ raft.ProgressType, pr tracker.Progress) {
		arrived = arrived || other == id && pr.State == tracker.StateSnapshot && index >= pr.PendingSnapshot
	})
	if arrived {
		c.rn.ReportSnapshot(id, raft.SnapshotFinish)
	}
}

// Unreachable reports that messages to a member were dropped, or may have been lost with their stream.
func (c *Core) Unreachable(id uint64) {
	defer c.catchPanic()
	if c.rn != nil {
		c.rn.ReportUnreachable(id)
		c.rn.ReportSnapshot(id, raft.SnapshotFailure)
		c.settle()
	}
}

// raftLogger sends the library's messages to slog at debug level. Panics stay panics; see catchPanic.
type raftLogger struct{ l *slog.Logger }

var _ raft.Logger = raftLogger{}

func (r raftLogger) print(v ...any) {
	if r.l.Enabled(context.Background(), slog.LevelDebug) {
		r.l.Debug(fmt.Sprint(v...))
	}
}

func (r raftLogger) printf(format string, v ...any) {
	if r.l.Enabled(context.Background(), slog.LevelDebug) {
		r.l.Debug(fmt.Sprintf(format, v...))
	}
}

func (r raftLogger) Debug(v ...any)                   { r.print(v...) }
func (r raftLogger) Debugf(format string, v ...any)   { r.printf(format, v...) }
func (r raftLogger) Info(v ...any)                    { r.print(v...) }
func (r raftLogger) Infof(format string, v ...any)    { r.printf(format, v...) }
func (r raftLogger) Warning(v ...any)                 { r.print(v...) }
func (r raftLogger) Warningf(format string, v ...any) { r.printf(format, v...) }
func (r raftLogger) Error(v ...any)                   { r.print(v...) }
func (r raftLogger) Errorf(format string, v ...any)   { r.printf(format, v...) }
func (r raftLogger) Fatal(v ...any)                   { panic(fmt.Sprint(v...)) }
func (r raftLogger) Fatalf(format string, v ...any)   { panic(fmt.Sprintf(format, v...)) }
func (r raftLogger) Panic(v ...any)                   { panic(fmt.Sprint(v...)) }
func (r raftLogger) Panicf(format string, v ...any)   { panic(fmt.Sprintf(format, v...)) }
