package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"shoal/internal/checkpoint"
	"shoal/internal/durable"
	"shoal/internal/resume"
	"shoal/internal/setting"
)

// checkpoints is this peer's folder of checkpoints.
type checkpoints struct {
	s       *session
	clock   saveClock
	life    context.Context        // ends with the session
	dir     atomic.Pointer[string] // see folder
	private bool                   // the folder is the spare one of a peer that has joined
	lock    *durable.Lock          // nil if there is no folder
	resume  *checkpoint.Checkpoint // to resume from; nil until it is opened
}

// folder returns Config.Checkpoint or a spare folder, or "" while there is none.
func (k *checkpoints) folder() string { return *cmp.Or(k.dir.Load(), new("")) }

// entries returns the checkpoints in the folder. If there is no folder or it can't be read, there are none.
func (k *checkpoints) entries() (list []checkpoint.Entry) {
	if kind == "daemon" {
		list, _ = checkpoint.List(k.folder())
	}
	return list
}

func (k *checkpoints) listing() resume.Listing { return checkpoint.Summarize(k.entries()) }

// open claims the folder, and looks at what is in it.
func (k *checkpoints) open(ctx context.Context) error {
	s := k.s
	if kind != "daemon" { // the peers that back up a browser's shards save them
		return nil
	}
	if err := k.check(); err != nil {
		return err
	}
	if k.life = ctx; s.cfg.Checkpoint == "" {
		k.reopenSpare()
	} else if err := k.moveTo(s.cfg.Checkpoint, false); err != nil {
		return err
	}
	switch {
	case k.folder() == "" || s.task.Gathering:
		return nil
	case s.cfg.Joins():
		return k.follow()
	}
	return k.lead(ctx)
}

// firstID returns the id of the run's first start, which stays the same when the run resumes.
func (k *checkpoints) firstID() string { return cmp.Or(k.s.task.FirstID, k.s.runID) }

// reopenSpare gives a peer that joins a resumed run the folder in which it has saved before, if there is one.
func (k *checkpoints) reopenSpare() {
	s := k.s
	if !s.cfg.Joins() || s.task.FirstID == "" || s.cfg.SpareCheckpoint == nil {
		return
	}
	dir, err := s.cfg.SpareCheckpoint(k.firstID(), nil)
	if err == nil && checkpoint.FirstID(dir) != "" {
		err = k.moveTo(dir, true)
	}
	if err != nil {
		s.cfg.Log.Warn("this peer's earlier checkpoints can't be used", "err", err)
	}
}

// moveTo makes dir this peer's folder. If that fails, the folder stays what it was.
func (k *checkpoints) moveTo(dir string, spare bool) error {
	if dir == k.folder() {
		return nil
	}
	before := k.lock
	k.lock = nil
	if err := k.claim(dir); err != nil {
		k.lock.Close()
		k.lock = before
		return err
	}
	before.Close()
	k.dir.Store(&dir)
	k.private = spare && k.s.cfg.Joins()
	return nil
}

// check requires a folder if the run saves checkpoints. A peer that joins needs none if each checkpoint is whole.
func (k *checkpoints) check() error {
	s := k.s
	switch every := s.task.Run.Checkpoint.Every; {
	case s.cfg.Checkpoint != "":
		if every == 0 && s.task.SaveEvery == 0 && !s.cfg.Resume && s.task.FirstID == "" {
			s.notice("a checkpoint is saved only when the run is stopped, since checkpoint.every is 0 in the run file")
		}
	case s.cfg.SpareCheckpoint != nil || s.cfg.Joins() && !s.mode.splitsCheckpoints():
	case every > 0:
		return setting.Invalid("checkpoint", fmt.Errorf(
			"the run saves its state every %d steps (checkpoint.every in its run file): give a folder", every))
	case s.cfg.SaveEvery > 0:
		return setting.Invalid("checkpoint", fmt.Errorf("the run saves its state every %v: give a folder", s.cfg.SaveEvery))
	}
	return nil
}

// lead looks at the folder of the peer that starts the run. With Config.Resume, it chooses the checkpoint to resume
// from, unless it has to wait for the other peers and their checkpoints first; see gather.
func (k *checkpoints) lead(ctx context.Context) error {
	s, dir := k.s, k.folder()
	swept, err := checkpoint.Sweep(dir)
	if err != nil {
		return setting.Invalid("checkpoint", err)
	}
	for _, step := range swept {
		s.notice("the checkpoint of step %d in %s was not finished and has been removed", step, dir)
	}
	entries, err := checkpoint.List(dir)
	switch {
	case err != nil:
		return setting.Invalid("checkpoint", err)
	case !s.cfg.Resume && len(entries) > 0:
		return setting.Invalid("checkpoint", fmt.Errorf(
			"%s has checkpoints of this run up to step %d: %s, or give another folder",
			dir, entries[len(entries)-1].Step, setting.Resume))
	case !s.cfg.Resume:
		if err := checkpoint.SetOwner(dir, s.task.CheckpointRun(s.runID)); err != nil {
			return setting.Invalid("checkpoint", err)
		}
		return nil
	}
	s.task.FirstID = checkpoint.FirstID(dir) // an earlier start may have died before its first checkpoint
	if s.task.Gathering = s.cfg.Peers > 1 && (len(entries) > 0 || s.task.FirstID != s.runID); s.task.Gathering {
		return nil
	}
	_, err = k.choose(ctx, nil, nil)
	return err
}

// follow is the counterpart of lead for a peer that joins.
func (k *checkpoints) follow() error {
	s := k.s
	if here := k.listing(); s.task.Resume == nil && !k.private && here.Endangered(s.runID) {
		return setting.Invalid("checkpoint", fmt.Errorf(
			"%s has checkpoints up to step %d, but the run starts from scratch: give another folder",
			k.folder(), here.Last()))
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
		} else if key != "" && s.cfg.Resume {
			err = fmt.Errorf("%w, or set that back to resume", err)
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
