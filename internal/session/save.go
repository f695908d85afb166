package session

import (
	"cmp"
	"errors"
	"fmt"

	"shoal/fsdp"
	"shoal/internal/checkpoint"
	"shoal/internal/setting"
)

// configureSaving adds the settings for saving and resuming to the engine's configuration. A late joiner reads no
// checkpoint: it gets its shards from the other members.
func (s *session) configureSaving(cfg *fsdp.Config, late bool) error {
	cfg.SaveEvery, cfg.Pause = s.task.Run.Checkpoint.Every, s.pause
	if kind == "daemon" {
		cfg.Saver = &saver{session: s, Saver: checkpoint.Saver{Dir: s.cfg.Checkpoint, Run: s.task.CheckpointRun(s.runID),
			Keep: max(1, s.task.Run.Checkpoint.Keep), Wrote: s.onSaveProgress, Notice: func(text string) {
				s.cfg.Log.Warn(text)
				if s.pause.Err() == nil { // during a pause, the PausedError reports it
					s.notice("%s", text)
				}
			}}}
	}
	s.tellReadable()
	c := s.checkpoint
	switch {
	case late:
		return nil
	case s.missing != nil: // not expected: the log keeps such a peer out of the first view
		return setting.Invalid("checkpoint", s.missing)
	case c == nil:
		return nil
	}
	losses, hashes, err := c.History()
	if err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	evaluations, err := c.Evaluations()
	if err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	cfg.Resume = &fsdp.Resume{Position: s.task.Resume.Position, Read: c.Read, Losses: losses, StepHashes: hashes,
		Evaluations: evaluations}
	return nil
}

// saver is an fsdp.Saver that also tells the other members which checkpoint this peer could restore.
type saver struct {
	checkpoint.Saver
	session *session
}

// Save implements fsdp.Saver. During a pause, it uses the folders given to Live.Pause, if there are any.
func (k *saver) Save(p *fsdp.Part) (files []fsdp.SavedFile, err error) {
	dirs := k.session.pauseDirs.Load()
	if find := k.session.desertedDirs.Load(); dirs == nil && k.Dir == "" && find != nil {
		dirs = new((*find)()) // another member's pause has arrived before this peer asked for one
	}
	if dirs == nil || len(*dirs) == 0 {
		if k.Dir == "" {
			return nil, errors.New("it has no folder for checkpoints")
		}
		return k.Saver.Save(p)
	}
	for _, dir := range *dirs {
		var failed error
		if files, failed = k.saveIn(dir, p); failed == nil {
			return files, nil
		}
		err = cmp.Or(err, failed)
	}
	return nil, err
}

// saveIn saves a part in dir. If earlier parts went elsewhere, it claims dir first.
func (k *saver) saveIn(dir string, p *fsdp.Part) ([]fsdp.SavedFile, error) {
	if dir != k.Dir {
		k.session.lock.Close()
		k.session.lock = nil
		if err := k.session.claimCheckpoints(dir); err != nil {
			return nil, err
		}
		k.Dir, k.session.cfg.Checkpoint = dir, dir
	}
	files, err := k.Saver.Save(p)
	if err != nil {
		k.Forget(p.Step)
	}
	return files, err
}

// Finish implements fsdp.Saver.
func (k *saver) Finish(s *fsdp.Saved) {
	if k.Dir == "" {
		return
	}
	k.Saver.Finish(s)
	k.session.tellReadable()
}

// tellReadable finds this run's newest complete checkpoint in Config.Checkpoint, and announces it to the other members.
func (s *session) tellReadable() {
	if s.cfg.Checkpoint == "" {
		return
	}
	point := s.task.Resume
	s.node.SetSaved(checkpoint.Newest(s.cfg.Checkpoint, func(e checkpoint.Entry) bool {
		return e.Manifest.ID == s.runID || point != nil && e.Hash == point.Manifest
	}))
}
