package session

import (
	"errors"
	"time"

	"shoal/fsdp"
	"shoal/internal/checkpoint"
	"shoal/internal/task"
	"shoal/swarm"
)

// judge returns the function that the log's leader calls to decide the outcome of an attempt.
func (m *sharded) judge(d *fsdp.Decider) func(swarm.Attempt) swarm.Decision {
	t := m.s.task
	saved := t.CheckpointRun(m.s.runID)
	d.Manifest = func(parts *fsdp.Saved) (string, error) { return checkpoint.ManifestHash(saved, parts) }
	return func(a swarm.Attempt) swarm.Decision {
		to, err := decide(t, d, a, m.s.checkpoints.clock.due())
		var blame *fsdp.Blame
		switch {
		case errors.Is(err, fsdp.ErrNotReady):
			return swarm.Decision{Wait: true}
		case errors.As(err, &blame):
			return swarm.Decision{Blame: (*swarm.Blame)(blame)}
		case err != nil:
			return swarm.Decision{Kind: swarm.EntryStop, Payload: []byte(err.Error())}
		}
		return to
	}
}

// loads returns the function that tells the log how much each member has to compute in an attempt.
func loads(d *fsdp.Decider) func(run, prev []byte, work []int64) []int64 {
	return func(run, prev []byte, work []int64) []int64 {
		at := *d
		if prev == nil {
			at.Start, _ = startOf(run) // decide reports the error
		}
		return at.Loads(prev, work)
	}
}

func decide(t *task.Task, d *fsdp.Decider, a swarm.Attempt, save bool) (to swarm.Decision, err error) {
	if a.Prev == nil {
		if d.Start, err = startOf(a.Run); err != nil {
			return to, err
		}
	}
	at := a.View.Place
	tried := fsdp.Attempt{Prev: a.Prev, Work: a.Work, Readies: a.Readies, Owner: at.Owner, Backups: at.Backups,
		Save: save}
	for r, p := range a.View.Members {
		tried.Members = append(tried.Members, fsdp.Member{ID: p.ID, Slow: a.Slow[r], Rate: p.Offer.Rate,
			Lag: time.Duration(a.Lag[r]) * swarm.Tick})
	}
	v, err := d.Judge(tried)
	if err == nil && (t.Run.Checkpoint.Every > 0 || t.SaveEvery > 0) {
		to.Saved, err = completedCheckpoint(t, v.Payload)
	}
	to.Kind, to.Payload, to.Work, to.Slow = decisions[v.Kind], v.Payload, v.Work, v.Slow
	return to, err
}

var decisions = map[fsdp.EntryKind]swarm.EntryKind{fsdp.EntryCommit: swarm.EntryCommit,
	fsdp.EntryRetry: swarm.EntryRetry, fsdp.EntryDone: swarm.EntryDone}

// startOf returns the position at which the described run resumes, or nil if it starts from scratch.
func startOf(run []byte) (*fsdp.Position, error) {
	r, err := task.ResumeOf(run)
	if err != nil || r == nil {
		return nil, err
	}
	return &r.Position, nil
}

// completedCheckpoint returns the checkpoint that an encoded outcome completes, or nil if it completes none.
func completedCheckpoint(t *task.Task, payload []byte) (*swarm.Saved, error) {
	o, err := fsdp.DecodeOutcome(payload)
	if err != nil || o.Saved == nil || o.Saved.Failed != "" {
		return nil, err
	}
	at := o.Saved.Position
	run, err := t.Describe(&task.ResumePoint{Position: at})
	return &swarm.Saved{Name: checkpoint.Name(at), Step: at.Step, Run: run}, err
}
