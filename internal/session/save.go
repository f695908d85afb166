package session

import (
	"cmp"
	"errors"

	"shoal/fsdp"
	"shoal/internal/checkpoint"
)

func (s *session) newSaver() *saver {
	return &saver{session: s, Saver: checkpoint.Saver{Dir: s.cfg.Checkpoint, Run: s.task.CheckpointRun(s.runID),
		Keep: max(1, s.task.Run.Checkpoint.Keep), Wrote: s.onSaveProgress, Notice: func(text string) {
			s.cfg.Log.Warn(text)
			if s.pause.Err() == nil { // during a pause, the PausedError reports it
				s.notice("%s", text)
			}
		}}}
}

// saver is an fsdp.Saver that also tells the other members which checkpoint this peer could restore.
type saver struct {
	checkpoint.Saver
	session *session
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

// inFolder calls save with k.Dir set. During a pause, it tries the folders given to Live.Pause, if there are any.
func (k *saver) inFolder(step int, save func() error) (err error) {
	dirs := k.session.pauseDirs.Load()
	if find := k.session.desertedDirs.Load(); dirs == nil && k.Dir == "" && find != nil {
		dirs = new((*find)()) // another member's pause has arrived before this peer asked for one
	}
	if dirs == nil || len(*dirs) == 0 {
		if k.Dir == "" {
			return errNoCheckpoints
		}
		return save()
	}
	for _, dir := range *dirs {
		failed := k.moveTo(dir)
		if failed == nil {
			if failed = save(); failed == nil {
				return nil
			}
			k.Forget(step)
		}
		err = cmp.Or(err, failed)
	}
	return err
}

// moveTo claims dir, if earlier checkpoints went elsewhere.
func (k *saver) moveTo(dir string) error {
	if dir == k.Dir {
		return nil
	}
	folder := &k.session.checkpoints
	folder.lock.Close()
	folder.lock = nil
	if err := folder.claim(dir); err != nil {
		return err
	}
	k.Dir, k.session.cfg.Checkpoint = dir, dir
	return nil
}

// Finish implements fsdp.Saver.
func (k *saver) Finish(s *fsdp.Saved) {
	if k.Dir == "" {
		return
	}
	k.Saver.Finish(s)
	k.session.checkpoints.tellReadable()
}

// tellReadable finds this run's newest complete checkpoint in Config.Checkpoint, and announces it to the other members.
func (k *checkpoints) tellReadable() {
	s := k.s
	if s.cfg.Checkpoint == "" {
		return
	}
	point := s.task.Resume
	s.node.SetSaved(checkpoint.Newest(s.cfg.Checkpoint, func(e checkpoint.Entry) bool {
		return e.Manifest.ID == s.runID || point != nil && e.Hash == point.Manifest
	}))
}
