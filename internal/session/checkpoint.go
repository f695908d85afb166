package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"shoal/internal/checkpoint"
	"shoal/internal/durable"
	"shoal/internal/setting"
)

// checkpoints is this peer's folder of checkpoints, Config.Checkpoint.
type checkpoints struct {
	s       *session
	lock    *durable.Lock          // nil if there is no folder
	resume  *checkpoint.Checkpoint // to resume from; nil if the run starts from scratch
	missing error                  // why this peer lacks that checkpoint; it then joins after the start
}

// open claims the folder, and opens the checkpoint that this peer resumes from.
func (k *checkpoints) open(ctx context.Context) error {
	s := k.s
	if err := k.check(); err != nil {
		return err
	}
	if s.cfg.Checkpoint == "" {
		if s.task.Resume != nil && s.mode.splitsCheckpoints() {
			k.missing = errNoFolder
		}
		return nil
	}
	if err := k.claim(s.cfg.Checkpoint); err != nil {
		return err
	}
	if s.cfg.Joins() {
		return k.follow()
	}
	return k.lead(ctx)
}

// check requires a folder if the run saves or resumes from checkpoints. A browser needs no folder, because the peers
// that back up its shards save them. Neither does a peer that joins, if each checkpoint is whole.
func (k *checkpoints) check() error {
	s := k.s
	every, point := s.task.Run.Checkpoint.Every, s.task.Resume
	switch {
	case s.cfg.Checkpoint == "" && (kind != "daemon" || s.cfg.Joins() && !s.mode.splitsCheckpoints()):
		return nil
	case s.cfg.Checkpoint != "" && every == 0 && !s.cfg.Resume && point == nil:
		s.notice("a checkpoint is saved only when the run is stopped, since checkpoint.every is 0 in the run file")
	case s.cfg.Checkpoint == "" && every > 0:
		return setting.Invalid("checkpoint", fmt.Errorf(
			"the run saves its state every %d steps (checkpoint.every in its run file): give a folder", every))
	case s.cfg.Checkpoint == "" && point != nil:
		return setting.Invalid("checkpoint", fmt.Errorf(
			"the run resumes from the checkpoint of step %d: give the folder that contains it", point.Position.Step))
	}
	return nil
}

// lead looks at the folder of the peer that starts the run. With Config.Resume, it chooses the checkpoint to resume
// from. The other peers learn that choice from the run's description.
func (k *checkpoints) lead(ctx context.Context) error {
	s, dir := k.s, k.s.cfg.Checkpoint
	swept, err := checkpoint.Sweep(dir)
	if err != nil {
		return setting.Invalid("checkpoint", err)
	}
	for _, step := range swept {
		s.notice("the checkpoint of step %d in %s was not finished and has been removed", step, dir)
	}
	entries, err := checkpoint.List(dir)
	if err != nil {
		return setting.Invalid("checkpoint", err)
	}
	switch {
	case len(entries) == 0 && s.cfg.Resume:
		s.task.FirstID = checkpoint.FirstID(dir) // an earlier start may have died before its first checkpoint
		s.notice("there is no checkpoint in %s: the run starts from scratch", dir)
		return nil
	case len(entries) == 0:
		return nil
	case !s.cfg.Resume:
		return setting.Invalid("checkpoint", fmt.Errorf(
			"%s has checkpoints of this run up to step %d: %s, or give another folder",
			dir, entries[len(entries)-1].Step, setting.Resume))
	}
	return k.choose(ctx, entries)
}

var errNoFolder = errors.New("this peer has no folder for checkpoints")

// follow is the counterpart of lead for a peer that joins.
func (k *checkpoints) follow() error {
	s := k.s
	entries, err := checkpoint.List(s.cfg.Checkpoint)
	if err != nil {
		return setting.Invalid("checkpoint", err)
	}
	point := s.task.Resume
	for _, e := range entries {
		switch {
		case errors.Is(e.Err, checkpoint.ErrPartial) || e.Manifest != nil && e.Manifest.ID == s.runID:
		// It belongs to this run, which may still be writing it.
		case point == nil && e.Err == nil:
			return setting.Invalid("checkpoint", fmt.Errorf(
				"%s has checkpoints up to step %d, but the run starts from scratch: give another folder",
				s.cfg.Checkpoint, entries[len(entries)-1].Step))
		case point != nil && e.Step > point.Position.Step: // the run will save that step again
			if err := checkpoint.SetAside(e); err != nil {
				return setting.Invalid("checkpoint", err)
			}
		}
	}
	if point != nil && s.mode.splitsCheckpoints() {
		k.find(entries, point)
	}
	return nil
}

// claim reserves dir for this run. No other run can use it while a process of this run is alive.
func (k *checkpoints) claim(dir string) error {
	s := k.s
	_, err := durable.MakeFolder(dir)
	if err == nil {
		k.lock, err = durable.TryLock(dir, s.runID)
	}
	if err != nil {
		return setting.Invalid("checkpoint", err)
	}
	err = checkpoint.Claim(dir, s.task.CheckpointRun(s.runID))
	if err == nil {
		err = s.saveParent(dir)
	}
	var other *checkpoint.OtherRunError
	if errors.As(err, &other) {
		key := cmp.Or(s.task.RunFileDiff(other.RunFile), s.task.ParentDiff(other.Parent))
		files := s.task.DataDiff(checkpoint.DataOf(dir))
		if err = fmt.Errorf("%w%s", err, key); key == "" && files != "" {
			err = fmt.Errorf("%s has this run's checkpoints from before %s: "+
				"restore the old data to resume from them, or give another folder for a new run", dir, files)
		}
	}
	if err != nil {
		return setting.Invalid("checkpoint", err)
	}
	return nil
}

func (k *checkpoints) close() {
	if k.resume != nil {
		k.resume.Close()
	}
	k.lock.Close()
}
