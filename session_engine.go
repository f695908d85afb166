package shoal

import (
	"context"

	"shoal/fsdp"
	"shoal/swarm"
)

// engine creates this peer's training engine, starting at the given entry.
func (m *member) engine(ctx context.Context, first swarm.Entry) (*fsdp.Engine, error) {
	cfg := m.task.training()
	cfg.Device, cfg.Start = m.device, engineEntry(first)
	m.comm = &comm{node: m.node, enter: m.entered, begun: m.task.attempted, restored: first.Restored}
	cfg.Comm = m.comm
	if m.cfg.wrapComm != nil {
		cfg.Comm = m.cfg.wrapComm(m.comm)
	}
	cfg.Offload = m.opened.Offload
	if m.out != nil {
		cfg.Export = m.out.add
	}
	cfg.Backups = m.task.backups()
	cfg.Trace, cfg.Stats, cfg.At = m.cfg.Trace, m.stats, m.cfg.At
	if err := m.saving(&cfg, first.Payload != nil); err != nil {
		return nil, err
	}
	if err := m.recall(ctx, &cfg, first); err != nil {
		return nil, err
	}
	if err := m.enough(&cfg); err != nil {
		return nil, err
	}
	cfg.ActivationBudget = m.activations(&cfg)
	cfg.Progress = m.progress()
	cfg.Computed = m.live.computed
	return fsdp.NewEngine(cfg)
}

// recall loads the history that precedes this peer's first step, from other members or from the checkpoint.
func (m *member) recall(ctx context.Context, cfg *fsdp.Config, first swarm.Entry) error {
	if first.Payload != nil {
		last, err := fsdp.DecodeOutcome(first.Payload)
		if err != nil {
			return err
		}
		step := last.Step
		if last.Kind == fsdp.EntryCommit {
			step++
		}
		if err := m.fetchHistory(ctx, known{step, first.View.Number}, last); err != nil {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			m.cfg.Log.Warn("the report will lack what happened before this peer joined", "err", err)
			m.history.unknown(step)
		}
		m.history.viewed(first.View, step)
	} else if r := cfg.Resume; r != nil {
		m.history.set(past{Losses: r.Losses, StepHashes: r.StepHashes, Views: m.history.copy().Views})
	}
	p := m.history.copy()
	cfg.Losses, cfg.StepHashes = p.Losses, p.StepHashes
	return nil
}
