package session

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"shoal/fsdp"
	"shoal/internal/checkpoint"
	"shoal/internal/dataserve"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/report"
	"shoal/status"
	"shoal/swarm"
	"shoal/swarm/member"
)

// sharded is the mode in which all members take each step together, each with an fsdp.Engine.
type sharded struct {
	s     *session
	comm  *comm  // the current engine's view of the log
	saver *saver // nil in a browser

	missing atomic.Int64 // peers that the first view waits for

	views  [2]*swarm.View // the last two: the entry that commits a step may begin a new view
	ending bool           // this peer has made its row of the report for the current attempt
}

func (m *sharded) check() error {
	s := m.s
	if s.cfg.ComputeOnly {
		return setting.Invalid("compute-only", errors.New("this run has no islands, so every peer holds a part of it"))
	}
	if err := s.task.CheckPipeline(); err != nil {
		return err
	}
	if s.cfg.Joins() { // this peer's part isn't known before its first view
		return nil
	}
	if s.cfg.Peers == 1 {
		return m.checkMemory(new(s.task.EngineConfig()))
	}
	// The others may well offer more than this peer, so this is only a warning.
	if need := m.need(); need > s.memory && !s.resumes {
		s.notice("%d peers like this one lack the memory: one would need %s plus activations, but this one offers %s%s",
			s.cfg.Peers, report.Bytes(need), report.Bytes(s.memory), m.whatWouldDo())
	}
	return nil
}

func (m *sharded) need() int64 {
	return task.Need(m.s.task, m.s.task.ViewsOffering(m.s.cfg.Peers, m.s.memory))
}

// checkMemory adds to the session's refusal what would fit.
func (m *sharded) checkMemory(cfg *fsdp.Config) error {
	if err := m.s.checkMemory(cfg); err != nil {
		return fmt.Errorf("%w%s", err, m.whatWouldDo())
	}
	return nil
}

// whatWouldDo ends a sentence about too little memory.
func (m *sharded) whatWouldDo() string {
	s := m.s
	n := s.task.PipelinePeers(s.memory)
	switch {
	case n == 0 || s.opened.Card > 0:
		return ""
	case s.task.Pipelined() && s.task.Backups() == 0:
		return fmt.Sprintf("; %d like this one would do", n)
	}
	return fmt.Sprintf("; %d like this one would do, with mesh.strategy: pipeline and mesh.backups: 0", n)
}

func (m *sharded) splitsCheckpoints() bool { return true }

func (m *sharded) run(ctx context.Context, start entry) (*report.Report, error) {
	return m.s.beMember(ctx, start)
}

func (m *sharded) prepareEntry(_ context.Context, start entry, log *swarm.Config) error {
	s, t := m.s, m.s.task
	if t.ShareRanges(log); s.waitsForPeers() {
		log.Lacks = t.Lacks
	}
	d := t.NewDecider()
	log.Peers, log.Judge, log.Loads = s.cfg.Peers, m.judge(d), loads(d)
	log.OnWait = func(have, want int) {
		lobby := want == member.MaxMembers && s.waitsForPeers() // see enter
		if !lobby {
			m.missing.Store(int64(max(0, want-have)))
		}
		if s.cfg.OnWait != nil && s.view.Load() == nil && !lobby {
			s.cfg.OnWait(have, want)
		}
	}
	if start.Run != nil && t.Resume != nil { // what the run rolls back to if shards are lost
		log.Saved = &swarm.Saved{Name: checkpoint.Name(t.Resume.Position), Step: t.Resume.Position.Step, Run: start.Run}
	}
	return nil
}

func (m *sharded) train(ctx context.Context, first swarm.Entry) (*report.Report, error) {
	defer func() { m.saver = nil }() // or the engine's memory would outlast the membership
	res, err := m.trainFrom(ctx, first)
	for errors.Is(err, fsdp.ErrRestored) || errors.Is(err, fsdp.ErrBehind) {
		if first, err = m.prepareRestart(ctx); err == nil {
			res, err = m.trainFrom(ctx, first)
		}
	}
	if err != nil {
		err = m.s.cause(ctx, task.ExplainMemory(asLogError(err)))
		if kind == "daemon" && m.saver != nil && m.saver.Holder != nil {
			err = m.saver.saveOnTheWayOut(err, m.ownState())
			m.s.prepareResume(err)
		}
		return nil, err
	}
	if res.Paused {
		return m.paused(res)
	}
	rep := m.report(res)
	return rep, m.s.finish(rep)
}

// ownState returns what the engine holds.
func (m *sharded) ownState() ownState {
	engine := m.saver.Holder
	own := ownState{step: engine.Step(), save: func() (bool, error) { return m.saver.SaveHeld(engine) }}
	own.some, own.all = engine.Holds()
	return own
}

// asLogError replaces the engine's word for being out of the run by the log's, which all modes share.
func asLogError(err error) error {
	if errors.Is(err, fsdp.ErrLeft) {
		return swarm.ErrLeft
	}
	return err
}

// trainFrom trains from the start of a view until the run ends or rolls back to a checkpoint.
func (m *sharded) trainFrom(ctx context.Context, first swarm.Entry) (res *fsdp.Result, err error) {
	if err := m.s.checkpoints.followRollback(first); err != nil {
		return nil, err
	}
	m.onView(first.View, first.Payload)
	m.fetchAhead(m.s.firstStep())
	engine, err := m.newEngine(ctx, first)
	if err != nil {
		return nil, err
	}
	if kind == "daemon" {
		m.saver.Holder = engine
		m.markStart()
	}
	err = m.s.stop.trainUntilOut(ctx, func(ctx context.Context) (paused bool, err error) {
		if m.s.cfg.SpareCheckpoint != nil {
			defer m.comm.outlast(ctx, lateDecision)()
		}
		res, err = engine.Run(ctx)
		return err == nil && res.Paused, asLogError(err)
	})
	return res, err
}

// prepareRestart prepares for a new engine after the run has rolled back or this peer has missed steps. It returns the
// entry to continue from. A peer that can't read the checkpoint waits until the others admit it again.
func (m *sharded) prepareRestart(ctx context.Context) (first swarm.Entry, err error) {
	s := m.s
	m.saver = nil // the engine's state is obsolete
	if err := s.openDevice(); err != nil {
		return first, err
	}
	if first = m.comm.last; first.View != nil && first.View.Rank >= 0 {
		return first, nil
	}
	s.history.markStale()
	if v := first.View; v != nil && s.isMember(s.host.Self()) {
		s.notice("%s: this peer doesn't have all of it, and will rejoin once the others have read it", v.Reason)
	}
	first, err = s.node.View(ctx)
	return first, s.explainEnded(err)
}

// onView records the start of a view. payload is the last outcome, or nil if there is none yet.
func (m *sharded) onView(v *swarm.View, payload []byte) {
	step := m.s.firstStep()
	if o, err := fsdp.DecodeOutcome(payload); payload != nil && err == nil {
		step = standingAfter(o).steps
	}
	if m.views[1] == nil || m.views[1].Fence != v.Fence {
		m.views = [2]*swarm.View{m.views[1], v}
	}
	m.s.enterView(v, step)
	m.markStart()
}

// markStart gives the starter its folder as soon as others could go on without it. If it dies before its first
// checkpoint, that folder leads it back to them (docs/internals/protocol.md, rule 56).
func (m *sharded) markStart() {
	s := m.s
	if kind == "daemon" && m.saver != nil && m.saver.Dir == "" && s.started && s.task.SaveEvery > 0 && s.job == nil &&
		m.peers() > 1 && !s.stop.begun() {
		_ = m.saver.inFolder(0, func() error { return nil }) // the first checkpoint reports any error
	}
}

// standingAfter returns where the run stands after an attempt.
func standingAfter(o *fsdp.Outcome) standing {
	at := standing{steps: o.Step, samples: o.Total, evaluation: o.Evaluation}
	if o.Kind == fsdp.EntryCommit {
		at.steps, at.loss = o.Step+1, &o.Loss
	}
	return at
}

// fetchAhead prefetches the chunks that this peer will need from the given step on.
func (m *sharded) fetchAhead(step int) {
	if f, ok := m.s.task.Chunks.(*dataserve.Fetcher); ok {
		v := m.s.view.Load()
		f.Follow(m.s.task.UpcomingChunks(step, max(0, v.Rank), make([]int64, len(v.Members))))
	}
}

func (m *sharded) leave() {
	if m.peers() > 1 && m.s.starts.ahead.Load() == nil {
		m.s.notice("leaving: handing this peer's shards over to the others ...")
	}
}

func (m *sharded) peers() int { return len(m.s.view.Load().Members) }

func (m *sharded) explain(v *swarm.View) string {
	if len(v.Members) == 1 {
		return v.Reason + ": this peer is alone now"
	}
	return fmt.Sprintf("%s: %d peers now", v.Reason, len(v.Members))
}

// The log knows all about sharded steps: their bans, their streams and who holds what.

func (m *sharded) readmit(context.Context, string) error { return nil }
func (m *sharded) traffic() []status.Traffic             { return nil }

// describe adds the legs of a pipeline. Owners change only with the view.
func (m *sharded) describe(s *status.Status) {
	if v := m.s.view.Load(); v == nil {
		s.Missing = int(m.missing.Load())
	} else if v.Number == s.View {
		legs := m.s.task.Legs(v.Place.Owner)
		for i := range s.Members {
			s.Members[i].Legs = legs[s.Members[i].Rank]
		}
	}
}
