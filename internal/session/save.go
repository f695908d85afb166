package session

import (
	"cmp"
	"errors"

	"shoal/fsdp"
	"shoal/internal/checkpoint"
)

// newSaver returns a saver, and starts the clock. asked reports whether the run file asks for a step's checkpoint.
func (k *checkpoints) newSaver(asked func(step int) bool) *saver {
	s := k.s
	k.clock.start(s.task.SaveEvery, s.say)
	w := &saver{session: s, Saver: checkpoint.Saver{Run: s.task.CheckpointRun(s.runID), Layout: s.task.Layout(),
		Unasked: func(step int) bool { return !asked(step) && s.stop.pause.Err() == nil },
		Wrote:   s.stop.onSaveProgress, Notice: func(text string) {
			s.cfg.Log.Warn(text)
			if !s.stop.begun() { // or else the PausedError reports it
				s.say(text)
			}
		}}}
	w.follow()
	return w
}

// saver is an fsdp.Saver that finds a folder when it needs one, and tells the other members which checkpoint this peer
// could restore.
type saver struct {
	checkpoint.Saver
	session *session
}

// follow makes k save to the session's current folder.
func (k *saver) follow() {
	own := &k.session.checkpoints
	k.Dir, k.Frugal, k.Keep = own.folder(), own.private, max(1, k.session.task.Run.Checkpoint.Keep)
	if own.private {
		k.Keep = 1
	}
}

// Save implements fsdp.Saver.
func (k *saver) Save(p *fsdp.Part) (files []fsdp.SavedFile, err error) {
	err = k.inFolder(p.Step, func() (err error) {
		files, err = k.Saver.Save(p)
		return err
	})
	return files, err
}

var errNoCheckpoints = errors.New("it has no folder for checkpoints")

// inFolder calls save with k.Dir set. A peer that is stopping tries one folder after another.
func (k *saver) inFolder(step int, save func() error) (err error) {
	s := k.session
	try := func(dir string, spare bool) bool {
		failed := s.checkpoints.moveTo(dir, spare)
		if failed == nil {
			k.follow()
			if failed = save(); failed != nil && s.stop.begun() {
				k.Forget(step)
			}
		}
		err = cmp.Or(err, failed)
		return failed == nil
	}
	dirs := s.stop.dirs.Load()
	if find := s.stop.deserted.Load(); dirs == nil && k.Dir == "" && find != nil && s.stop.agreed.Load() {
		dirs = new((*find)()) // the log has announced the pause before this peer heard of it
	}
	if dirs != nil && len(*dirs) > 0 {
		for _, dir := range *dirs {
			if try(dir, false) {
				return nil
			}
		}
		return err
	}
	if k.Dir != "" && try(k.Dir, false) {
		return nil
	}
	for s.cfg.SpareCheckpoint != nil && (k.Dir == "" || s.stop.begun()) {
		dir, none := s.cfg.SpareCheckpoint(s.checkpoints.firstID(), err)
		if none != nil {
			return cmp.Or(err, none)
		}
		if try(dir, true) {
			if !s.stop.begun() && !s.checkpoints.private {
				s.notice("checkpoints go to %s", dir)
			}
			return nil
		}
	}
	return cmp.Or(err, errNoCheckpoints)
}

// Finish implements fsdp.Saver.
func (k *saver) Finish(saved *fsdp.Saved) {
	s, complete := k.session, saved.Failed == ""
	if complete {
		s.copies.record(saved.Position)
	}
	if k.Dir == "" {
		return
	}
	k.Saver.Finish(saved)
	if s.copies.tellReadable(s.node); complete {
		s.copies.fetch(k.Saver, saved)
	}
}

// removeUnasked removes the checkpoints that nobody asked for. Call it once the trained model is safe.
func (k *checkpoints) removeUnasked() {
	if kind != "daemon" || k.folder() == "" {
		return
	}
	k.s.copies.end()
	if err := checkpoint.RemoveUnasked(k.folder()); err != nil {
		k.s.notice("an old checkpoint was not removed: %v", err)
	}
}
