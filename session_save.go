package shoal

import (
	"cmp"
	"errors"
	"fmt"

	"shoal/fsdp"
	"shoal/internal/checkpoint"
)

// saving adds the settings for saving and resuming to the engine's configuration. A late joiner reads no checkpoint: it
// gets its shards from the other members.
func (m *member) saving(cfg *fsdp.Config, late bool) error {
	cfg.SaveEvery, cfg.Pause = m.task.run.Checkpoint.Every, m.pause
	if kind == "daemon" {
		cfg.Saver = &keeper{m: m, Saver: checkpoint.Saver{Dir: m.cfg.Checkpoint, Run: m.task.saved(m.runID),
			Keep: max(1, m.task.run.Checkpoint.Keep), Wrote: m.saves, Notice: func(text string) {
				m.cfg.Log.Warn(text)
				if m.pause.Err() == nil { // during a pause, the PausedError reports it
					m.notice("%s", text)
				}
			}}}
	}
	m.tellReadable()
	c := m.checkpoint
	switch {
	case late:
		return nil
	case m.missing != nil: // not expected: the log keeps such a peer out of the first view
		return &ConfigError{"checkpoint", m.missing}
	case c == nil:
		return nil
	}
	losses, hashes, err := c.History()
	if err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	cfg.Resume = &fsdp.Resume{Position: m.task.resume.Position, Read: c.Read, Losses: losses, StepHashes: hashes}
	return nil
}

// keeper is an fsdp.Saver that also tells the other members which checkpoint this peer could restore.
type keeper struct {
	checkpoint.Saver
	m *member
}

// Save implements fsdp.Saver. During a pause, it uses the folders given to Live.Pause, if there are any.
func (k *keeper) Save(p *fsdp.Part) (files []fsdp.SavedFile, err error) {
	dirs := k.m.pauseDirs.Load()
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
func (k *keeper) saveIn(dir string, p *fsdp.Part) ([]fsdp.SavedFile, error) {
	if dir != k.Dir {
		k.m.lock.Close()
		k.m.lock = nil
		if err := k.m.claimCheckpoints(dir); err != nil {
			return nil, err
		}
		k.Dir, k.m.cfg.Checkpoint = dir, dir
	}
	files, err := k.Saver.Save(p)
	if err != nil {
		k.Forget(p.Step)
	}
	return files, err
}

// Finish implements fsdp.Saver.
func (k *keeper) Finish(s *fsdp.Saved) {
	if k.Dir == "" {
		return
	}
	k.Saver.Finish(s)
	k.m.tellReadable()
}

// tellReadable tells the other members the newest checkpoint of this run that is complete in Config.Checkpoint.
func (m *member) tellReadable() {
	if m.cfg.Checkpoint == "" {
		return
	}
	point := m.task.resume
	m.node.SetSaved(checkpoint.Newest(m.cfg.Checkpoint, func(e checkpoint.Entry) bool {
		return e.Manifest.ID == m.runID || point != nil && e.Hash == point.Manifest
	}))
}
