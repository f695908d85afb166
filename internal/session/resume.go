package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"shoal/internal/checkpoint"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/swarm"
)

// choose opens the newest complete, undamaged checkpoint, and sets the newer ones aside.
func (k *checkpoints) choose(ctx context.Context, entries []checkpoint.Entry) error {
	s := k.s
	var failed []error
	for i, e := range slices.Backward(entries) {
		c, err := checkpoint.Open(e)
		if err == nil {
			if err = c.Verify(ctx); ctx.Err() != nil {
				c.Close()
				return context.Cause(ctx)
			}
		}
		if err == nil {
			for _, bad := range entries[i+1:] {
				if err := checkpoint.SetAside(bad); err != nil {
					c.Close()
					return setting.Invalid("checkpoint", err)
				}
			}
			k.resume, s.task.Resume = c, &task.ResumePoint{Manifest: c.Hash, Position: c.Manifest.Position}
			s.task.FirstID = cmp.Or(c.Manifest.FirstID, c.Manifest.ID)
			s.notice("resuming from the checkpoint of step %d in %s", c.Step, s.cfg.Checkpoint)
			return nil
		}
		if c != nil {
			c.Close()
		}
		s.notice("the checkpoint of step %d can't be used: %v", e.Step, err)
		failed = append(failed, err)
	}
	return setting.Invalid("checkpoint",
		fmt.Errorf("no checkpoint in %s can be used; the newest failed because %w", s.cfg.Checkpoint, failed[0]))
}

// find opens the checkpoint that the run resumes from. A peer that lacks it stays out of the first view, and
// gets its shards from the others like any late joiner.
func (k *checkpoints) find(entries []checkpoint.Entry, point *task.ResumePoint) {
	s := k.s
	err := fmt.Errorf("%s does not have it", s.cfg.Checkpoint)
	k.missing = nil
	for _, e := range entries {
		if e.Hash == point.Manifest {
			if k.resume, err = checkpoint.Open(e); err == nil {
				return
			}
		}
	}
	k.resume = nil
	k.missing = fmt.Errorf("the run resumes from the checkpoint of step %d: %w", point.Position.Step, err)
}

// followRollback opens the checkpoint that the run has rolled back to, if any. A peer that starts from that checkpoint
// sets newer ones aside, because the run will save those steps again.
func (k *checkpoints) followRollback(e swarm.Entry) error {
	s := k.s
	if e.Restored == 0 {
		return nil
	}
	point, err := task.ResumeOf(e.Run)
	if err != nil {
		return err
	}
	if k.resume != nil {
		k.resume.Close()
		k.resume = nil
	}
	s.task.Resume = point
	if s.cfg.Checkpoint == "" {
		k.missing = errNoFolder
		return nil
	}
	entries, err := checkpoint.List(s.cfg.Checkpoint)
	if err != nil {
		return setting.Invalid("checkpoint", err)
	}
	k.find(entries, point)
	for _, newer := range entries {
		if e.Payload == nil && newer.Err == nil && newer.Step > point.Position.Step {
			// ErrNotExist means that another peer on this machine has already moved it.
			if err := checkpoint.SetAside(newer); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return setting.Invalid("checkpoint", err)
			}
		}
	}
	return nil
}

// firstStep returns the step at which this run starts or resumes.
func (s *session) firstStep() int {
	if s.task.Resume == nil {
		return 0
	}
	return s.task.Resume.Position.Step
}
