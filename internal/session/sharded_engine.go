package session

import (
	"context"

	"shoal/fsdp"
	"shoal/swarm"
)

// newEngine creates this peer's training engine, starting at the given entry.
func (s *session) newEngine(ctx context.Context, first swarm.Entry) (*fsdp.Engine, error) {
	cfg := s.task.EngineConfig()
	cfg.Start = engineEntry(first)
	s.comm = &comm{node: s.node, next: (*swarm.Node).Next,
		enter: s.onView, begun: s.task.BeginAttempt, restored: first.Restored}
	if s.cfg.Hooks.Next != nil {
		s.comm.next = s.cfg.Hooks.Next
	}
	cfg.Comm = s.comm
	if s.cfg.Hooks.WrapComm != nil {
		cfg.Comm = s.cfg.Hooks.WrapComm(s.comm)
	}
	if s.out != nil {
		cfg.Export = s.out.Add
	}
	cfg.Backups = s.task.Backups()
	cfg.Trace, cfg.Stats = s.cfg.Trace, s.reportRow
	if err := s.configureSaving(&cfg, first.Payload != nil); err != nil {
		return nil, err
	}
	if err := s.loadHistory(ctx, &cfg, first); err != nil {
		return nil, err
	}
	if err := s.checkMemory(&cfg); err != nil {
		return nil, err
	}
	s.task.UseDevice(&cfg, s.opened, s.device, s.memory)
	progress := s.newProgress(cfg.Hyper)
	cfg.Progress, cfg.At = progress.decided, progress.at
	cfg.Computed = s.live.computed
	return s.startEngine(ctx, cfg)
}

// loadHistory loads the history that precedes this peer's first step, from other members or from the checkpoint.
func (s *session) loadHistory(ctx context.Context, cfg *fsdp.Config, first swarm.Entry) error {
	if first.Payload != nil {
		last, err := fsdp.DecodeOutcome(first.Payload)
		if err != nil {
			return err
		}
		if err := s.joinHistory(ctx, first.View, last); err != nil {
			return err
		}
	} else if cfg.Resume != nil {
		s.history.resume(cfg.Resume)
	}
	p := s.history.copy()
	cfg.Losses, cfg.StepHashes, cfg.Evaluations = p.Losses, p.StepHashes, p.Evaluations
	return nil
}

// joinHistory fetches the history up to this peer's first view. last is the outcome that precedes that view.
func (s *session) joinHistory(ctx context.Context, v *swarm.View, last *fsdp.Outcome) error {
	step := last.Step
	if last.Kind == fsdp.EntryCommit {
		step++
	}
	if err := s.fetchHistory(ctx, position{step, v.Number}, last); err != nil {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		s.cfg.Log.Warn("the report will lack what happened before this peer joined", "err", err)
		s.history.setUnknown(step)
	}
	s.history.addView(v, step)
	s.history.addEvaluation(last.Evaluation) // the member that answered may not have applied it yet
	return nil
}
