package session

import (
	"cmp"
	"context"

	"shoal/fsdp"
	"shoal/internal/pretrained"
	"shoal/report"
	"shoal/swarm"
)

// newEngine creates this peer's training engine, starting at the given entry.
func (m *sharded) newEngine(ctx context.Context, first swarm.Entry) (*fsdp.Engine, error) {
	s := m.s
	cfg := s.task.EngineConfig()
	cfg.Start, cfg.Sizes = engineEntry(first), s.task.Sizes()
	m.comm = &comm{node: s.node, next: (*swarm.Node).Next,
		enter: m.onView, begun: s.task.BeginAttempt, restored: first.Restored}
	if s.cfg.Hooks.Next != nil {
		m.comm.next = s.cfg.Hooks.Next
	}
	cfg.Comm = m.comm
	if s.cfg.Hooks.WrapComm != nil {
		cfg.Comm = s.cfg.Hooks.WrapComm(m.comm)
	}
	if s.out != nil {
		cfg.Export = s.out.Add
	}
	cfg.Backups = s.task.Backups()
	cfg.Trace, cfg.Stats = s.cfg.Trace, m.reportRow
	cfg.Viewer, cfg.Note, cfg.Told, cfg.Credit = s.previewer, m.note, s.history.told, m.credit
	cfg.Story = func() []byte {
		now := s.history.story()
		now.Previews = cmp.Or(s.ownPreviews(), now.Previews)
		return now.encode()
	}
	if err := m.configureSaving(ctx, &cfg, first.Payload != nil); err != nil {
		return nil, err
	}
	if err := m.loadHistory(ctx, &cfg, first); err != nil {
		return nil, err
	}
	if err := m.checkMemory(&cfg); err != nil {
		return nil, err
	}
	s.task.UseDevice(&cfg, s.opened, s.device, s.memory)
	progress := s.newProgress(cfg.Hyper)
	cfg.At, cfg.Computed = withStepBar(s, progress.at), s.live.computed
	cfg.Progress = func(o *fsdp.Outcome, losses []float64, hashes []fsdp.StepHash) {
		m.decided(progress, o, losses, hashes)
	}
	return m.startEngine(ctx, cfg)
}

// loadHistory loads the history that precedes this peer's first step, from other members or from the checkpoint.
func (m *sharded) loadHistory(ctx context.Context, cfg *fsdp.Config, first swarm.Entry) error {
	s := m.s
	if first.Payload != nil {
		last, err := fsdp.DecodeOutcome(first.Payload)
		if err != nil {
			return err
		}
		if err := s.joinHistory(ctx, first.View, standingAfter(last)); err != nil {
			return err
		}
	} else if cfg.Resume != nil {
		s.history.resume(cfg.Resume)
	}
	p := s.history.copy()
	cfg.Losses, cfg.StepHashes, cfg.Evaluations = p.Losses, p.StepHashes, p.Evaluations
	return nil
}

// configureSaving adds the settings for saving and resuming to the engine's configuration. A late joiner reads no
// checkpoint: it gets its shards from the other members.
func (m *sharded) configureSaving(ctx context.Context, cfg *fsdp.Config, late bool) (err error) {
	s := m.s
	every := s.task.Run.Checkpoint.Every
	cfg.SaveEvery, cfg.Pause, cfg.PauseAtOnce = every, s.stop.pause, true
	if kind != "daemon" { // the log keeps a browser out of the views that begin with a checkpoint
		return nil
	}
	m.saver = s.checkpoints.newSaver(func(step int) bool { return every > 0 && step%every == 0 })
	cfg.Saver, cfg.KeepState = m.saver, true
	if s.task.Resume != nil {
		s.copies.record(s.task.Resume.Position)
	}
	if s.copies.tellReadable(s.node); late || s.task.Resume == nil {
		return nil
	}
	c, err := s.checkpoints.resumed(ctx)
	if err != nil {
		return err
	}
	cfg.Resume, err = c.Resume()
	return err
}

// startEngine creates the engine, and initializes this peer's ranges from the parent's weights. A peer that resumes or
// joins late gets its state from a checkpoint or from other members, so it never downloads those weights. The first
// step waits until all members have their weights. A new adapter starts from the seed; see loadBase.
func (m *sharded) startEngine(ctx context.Context, cfg fsdp.Config) (*fsdp.Engine, error) {
	s := m.s
	if s.task.Seeded() && cfg.Resume == nil {
		return fsdp.NewEngine(cfg)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	member := s.node.Context()
	defer context.AfterFunc(member, func() { cancel(context.Cause(member)) })()
	var weights *pretrained.Weights
	defer func() {
		if weights != nil {
			weights.Close()
		}
	}()
	cfg.Initial = func(name string, first int, dst []float32) (err error) {
		if weights == nil {
			if weights, err = s.task.OpenWeights(ctx, cfg.Start.View, m.downloadProgress()); err != nil {
				return err
			}
		}
		return weights.Read(name, first, dst)
	}
	engine, err := fsdp.NewEngine(cfg)
	if err == nil && cfg.Start.Payload == nil {
		err = s.node.Prepared(ctx)
	}
	return engine, err
}

// downloadProgress returns a callback that shows the download's progress to the user. The callback also signals
// progress to the other members, so that they don't time out while waiting for this peer.
func (m *sharded) downloadProgress() func(done, total int64) {
	s := m.s
	const what = "fetching this peer's part of the model"
	tell, begun := s.onWork(), false
	return func(done, total int64) {
		s.node.Untimed()
		if !begun && done < total {
			s.notice("%s: %s", what, report.Bytes(total))
		}
		begun = true
		if tell(what, done, total); done == total {
			s.notice("this peer has its part of the model: %s", report.Bytes(total))
		}
	}
}

// at is called by the engine at each fsdp.Point of a step. It announces the start of an evaluation.
func (p *progress) at(point fsdp.Point) {
	if !p.evaluating && point.Phase == fsdp.PhaseEvaluate && p.s.task.Eval != nil {
		p.evaluating = true
		p.tell(Evaluating)
	}
	if p.s.cfg.At != nil {
		p.s.cfg.At(point)
	}
}

// decided is called by the engine with the outcome of an attempt.
func (m *sharded) decided(p *progress, o *fsdp.Outcome, losses []float64, hashes []fsdp.StepHash) {
	s := m.s
	if o.Save {
		s.checkpoints.clock.called()
	}
	if o.Saved != nil && !s.stop.begun() {
		s.checkpoints.clock.took(o.Saved.Took)
	}
	s.stop.agreed.Store(o.MemberRows != nil)
	switch {
	case o.Evaluated():
		p.evaluated(o.Evaluation)
	case o.Kind == fsdp.EntryRetry && o.MemberRows == nil:
		s.live.retried()
	case o.Kind == fsdp.EntryCommit:
		if o.Skipped {
			why := "step without an update: its gradient is not finite"
			if s.task.Pipelined() && o.Attempt == 0 && m.peers() > 1 {
				why += "; unchecked, because no backup can compute those blocks"
			}
			s.cfg.Log.Warn(why, "step", o.Step+1, "in a row", o.Bad)
		}
		s.history.addStep(o.Step, o.Samples, losses, hashes)
		p.now.Step, p.now.Loss, p.now.LR = o.Step+1, o.Loss, p.hyper.LearningRate(o.Step)
		p.now.Samples += o.Samples
		s.live.committed(p.now.Step, p.now.Samples, o.Samples, o.Loss)
		m.fetchAhead(p.now.Step)
		if s.previewer != nil {
			s.previewer.Advance(p.now.Step)
		}
		p.tell(Training)
	}
}
