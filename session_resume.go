package shoal

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"shoal/internal/checkpoint"
	"shoal/swarm"
)

// choose opens the newest complete, undamaged checkpoint, and sets the newer ones aside.
func (m *member) choose(ctx context.Context, entries []checkpoint.Entry) error {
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
					return &ConfigError{"checkpoint", err}
				}
			}
			m.checkpoint, m.task.resume = c, &resumePoint{c.Hash, c.Manifest.Position}
			m.notice("going on from the checkpoint of step %d in %s", c.Step, m.cfg.Checkpoint)
			return nil
		}
		if c != nil {
			c.Close()
		}
		m.notice("the checkpoint of step %d can't be used: %v", e.Step, err)
		failed = append(failed, err)
	}
	return &ConfigError{"checkpoint",
		fmt.Errorf("no checkpoint in %s can be used, the newest because %w", m.cfg.Checkpoint, failed[0])}
}

// findCheckpoint opens the checkpoint that the run resumes from. A peer that lacks it stays out of the first view, and
// gets its shards from the others like any late joiner.
func (m *member) findCheckpoint(entries []checkpoint.Entry, point *resumePoint) {
	err := fmt.Errorf("%s does not have it", m.cfg.Checkpoint)
	m.missing = nil
	for _, e := range entries {
		if e.Hash == point.Manifest {
			if m.checkpoint, err = checkpoint.Open(e); err == nil {
				return
			}
		}
	}
	m.checkpoint = nil
	m.missing = fmt.Errorf("the run resumes from the checkpoint of step %d: %w", point.Position.Step, err)
}

// follow opens the checkpoint that the run has rolled back to, if any. A peer that starts from that checkpoint sets
// newer ones aside, because the run will save those steps again.
func (m *member) follow(e swarm.Entry) error {
	if e.Restored == 0 {
		return nil
	}
	point, err := resumeOf(e.Run)
	if err != nil {
		return err
	}
	if m.checkpoint != nil {
		m.checkpoint.Close()
		m.checkpoint = nil
	}
	m.task.resume = point
	if m.cfg.Checkpoint == "" {
		m.missing = errNoFolder
		return nil
	}
	entries, err := checkpoint.List(m.cfg.Checkpoint)
	if err != nil {
		return &ConfigError{"checkpoint", err}
	}
	m.findCheckpoint(entries, point)
	for _, newer := range entries {
		if e.Payload == nil && newer.Err == nil && newer.Step > point.Position.Step {
			// ErrNotExist means that another peer on this machine has already moved it.
			if err := checkpoint.SetAside(newer); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return &ConfigError{"checkpoint", err}
			}
		}
	}
	return nil
}

// begins returns the step at which this run starts or resumes.
func (m *member) begins() int {
	if m.task.resume == nil {
		return 0
	}
	return m.task.resume.Position.Step
}
