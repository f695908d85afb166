package shoal

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"shoal/fsdp"
	"shoal/internal/checkpoint"
	"shoal/internal/data"
	"shoal/internal/durable"
	"shoal/runfile"
	"shoal/swarm"
)

// resumePoint identifies the checkpoint that a run resumes from. Its JSON fields are part of the protocol.
type resumePoint struct {
	Manifest string        `json:"manifest"` // hash
	Position fsdp.Position `json:"position"`
}

// resumeOf returns the resume point in a run's description, or nil if the run starts from scratch.
func resumeOf(run []byte) (*resumePoint, error) {
	var d struct {
		Resume *resumePoint `json:"resume"`
	}
	if err := json.Unmarshal(run, &d); err != nil {
		return nil, fmt.Errorf("the run's description is not readable: %w", err)
	}
	return d.Resume, nil
}

// startOf returns the position at which the described run resumes, or nil if it starts from scratch.
func startOf(run []byte) (*fsdp.Position, error) {
	r, err := resumeOf(run)
	if err != nil || r == nil {
		return nil, err
	}
	return &r.Position, nil
}

// known returns the log's record of a checkpoint.
func (t *task) known(p *resumePoint) (*swarm.Saved, error) {
	run, err := t.describe(p)
	return &swarm.Saved{Name: p.Manifest, Step: p.Position.Step, Run: run}, err
}

// keeps returns the checkpoint that an encoded outcome completes, or nil if it completes none.
func (t *task) keeps(payload []byte) (*swarm.Saved, error) {
	o, err := fsdp.DecodeOutcome(payload)
	if err != nil || o.Saved == nil || o.Saved.Failed != "" {
		return nil, err
	}
	return t.known(&resumePoint{o.Saved.Manifest, o.Saved.Position})
}

// checkCheckpoint requires a folder if the run saves or resumes from checkpoints. A browser needs no folder, because
// the peers that back up its shards save them.
func (m *member) checkCheckpoint() error {
	every, point := m.task.run.Checkpoint.Every, m.task.resume
	switch {
	case kind != "daemon" && m.cfg.Checkpoint == "":
		return nil
	case m.cfg.Checkpoint != "" && every == 0 && !m.cfg.Resume && point == nil:
		m.notice("a checkpoint is saved only when the run is stopped, since checkpoint.every of the run file is 0")
	case m.cfg.Checkpoint == "" && every > 0:
		return &ConfigError{"checkpoint", fmt.Errorf(
			"the run saves its state every %d steps (checkpoint.every of its run file): give a folder", every)}
	case m.cfg.Checkpoint == "" && point != nil:
		return &ConfigError{"checkpoint", fmt.Errorf(
			"the run resumes from the checkpoint of step %d: give the folder that contains it", point.Position.Step)}
	}
	return nil
}

// saved returns the identity that marks checkpoints as belonging to this run.
func (t *task) saved(runID string) checkpoint.Run {
	run := t.run
	run.Data.Path = ""
	return checkpoint.Run{Task: t.trained, RunFile: string(runfile.Marshal(run)), ID: runID, Data: t.identity()}
}

// openCheckpoints claims Config.Checkpoint for the peer that starts the run. With Config.Resume, it also chooses the
// checkpoint to resume from. The other peers learn that choice from the run's description.
func (m *member) openCheckpoints(ctx context.Context) error {
	if err := m.checkCheckpoint(); err != nil {
		return err
	}
	dir := m.cfg.Checkpoint
	if dir == "" {
		return nil
	}
	if err := m.claimCheckpoints(m.cfg.Checkpoint); err != nil {
		return err
	}
	swept, err := checkpoint.Sweep(dir)
	if err != nil {
		return &ConfigError{"checkpoint", err}
	}
	for _, step := range swept {
		m.notice("the checkpoint of step %d in %s was not finished and is removed", step, dir)
	}
	entries, err := checkpoint.List(dir)
	if err != nil {
		return &ConfigError{"checkpoint", err}
	}
	switch {
	case len(entries) == 0 && m.cfg.Resume:
		m.notice("there is no checkpoint in %s: the run begins afresh", dir)
		return nil
	case len(entries) == 0:
		return nil
	case !m.cfg.Resume:
		return &ConfigError{"checkpoint", fmt.Errorf("%s has checkpoints of this run up to step %d: go on with --resume, or give another folder",
			dir, entries[len(entries)-1].Step)}
	}
	return m.choose(ctx, entries)
}

// claimCheckpoints reserves dir for this run. No other run can use it while a process of this run is alive.
func (m *member) claimCheckpoints(dir string) error {
	_, err := durable.MakeFolder(dir)
	if err == nil {
		m.lock, err = checkpoint.TryLock(dir, m.runID)
	}
	if err != nil {
		return &ConfigError{"checkpoint", err}
	}
	err = checkpoint.Claim(dir, m.task.saved(m.runID))
	var other *checkpoint.OtherRunError
	if errors.As(err, &other) {
		key, files := m.task.differs(other.RunFile), m.task.changed(checkpoint.DataOf(dir))
		if err = fmt.Errorf("%w%s", err, key); key == "" && files != "" {
			err = fmt.Errorf("%s has this run's checkpoints from before %s: "+
				"restore the old data to resume from them, or give another folder for a new run", dir, files)
		}
	}
	if err != nil {
		return &ConfigError{"checkpoint", err}
	}
	return nil
}

// differs returns a remark that names the first key in which another run file differs, or "" if it finds none.
func (t *task) differs(text string) string {
	run, err := runfile.Parse([]byte(text))
	if err != nil {
		return ""
	}
	mine, theirs := t.run.Result(), run.Result()
	for _, line := range theirs {
		if !slices.Contains(mine, line) {
			return fmt.Sprintf(" (theirs has %.100s)", strings.Replace(line, "=", ": ", 1))
		}
	}
	return ""
}

// changed describes how the files have changed since the run began. It returns "" if no change is known.
func (t *task) changed(began *data.Identity) string {
	now := t.identity()
	if began == nil || now == nil || began.Compare(*now) == "" {
		return ""
	}
	size := func(id *data.Identity) (n int64) {
		for _, f := range id.Files {
			n += f.Size
		}
		return n
	}
	what := cmp.Or(t.files, "the data")
	if was, is := size(began), size(now); was != is {
		return fmt.Sprintf("%s changed (%s bytes then, %s now)", what, grouped(was), grouped(is))
	}
	return what + " changed (same size, different contents)"
}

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

var errNoFolder = errors.New("this peer has no folder for checkpoints")

// joinCheckpoints is the counterpart of openCheckpoints for a peer that joins.
func (m *member) joinCheckpoints() error {
	if err := m.checkCheckpoint(); err != nil {
		return err
	}
	if m.cfg.Checkpoint == "" {
		if m.task.resume != nil {
			m.missing = errNoFolder
		}
		return nil
	}
	if err := m.claimCheckpoints(m.cfg.Checkpoint); err != nil {
		return err
	}
	entries, err := checkpoint.List(m.cfg.Checkpoint)
	if err != nil {
		return &ConfigError{"checkpoint", err}
	}
	point := m.task.resume
	for _, e := range entries {
		switch {
		case errors.Is(e.Err, checkpoint.ErrPartial) || e.Manifest != nil && e.Manifest.ID == m.runID:
		// It belongs to this run, which may still be writing it.
		case point == nil && e.Err == nil:
			return &ConfigError{"checkpoint", fmt.Errorf(
				"%s has checkpoints, the newest of step %d, and the run begins afresh: give another folder",
				m.cfg.Checkpoint, entries[len(entries)-1].Step)}
		case point != nil && e.Step > point.Position.Step: // the run will save that step again
			if err := checkpoint.SetAside(e); err != nil {
				return &ConfigError{"checkpoint", err}
			}
		}
	}
	if point != nil {
		m.findCheckpoint(entries, point)
	}
	return nil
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

// Checkpoint is a saved state of a run, as listed by Checkpoints.
type Checkpoint struct {
	Step    int
	Path    string
	Bytes   int64  // total size of its files
	Name    string // the run's name
	RunFile string // without data.path
	Err     error  // why it can't be used, or nil
	entry   checkpoint.Entry
}

// Checkpoints lists the checkpoints in dir, oldest first. Use Checkpoint.Verify to check one for damage.
func Checkpoints(dir string) ([]Checkpoint, error) {
	entries, err := checkpoint.List(dir)
	if err != nil {
		return nil, fmt.Errorf("checkpoints: %w", err)
	}
	var list []Checkpoint
	for _, e := range entries {
		c := Checkpoint{Step: e.Step, Path: e.Path, Err: e.Err, entry: e}
		if e.Manifest != nil {
			c.RunFile = e.Manifest.RunFile
			for _, f := range e.Manifest.Files {
				c.Bytes += f.Bytes
			}
			if run, err := runfile.Parse([]byte(e.Manifest.RunFile)); err == nil {
				c.Name = run.Name
			}
		}
		list = append(list, c)
	}
	return list, nil
}

// Verify reads all files of c, and returns an error for the first one that is missing or damaged.
func (c *Checkpoint) Verify(ctx context.Context) error {
	f, err := checkpoint.Open(c.entry)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Verify(ctx)
}

// Export writes the checkpoint's model to the folder out, in the same format as Config.Out.
func (c *Checkpoint) Export(ctx context.Context, out string) (err error) {
	f, err := checkpoint.Open(c.entry)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Verify(ctx); err != nil {
		return err
	}
	run, err := runfile.Parse([]byte(f.Manifest.RunFile))
	if err != nil {
		return fmt.Errorf("%s: %w", f.Path, err)
	}
	if run.Model.Type == runfile.Custom {
		return fmt.Errorf("%s holds a Go program's own model: only that program can export it", f.Path)
	}
	model, err := buildModel(run.Model)
	if err != nil {
		return err
	}
	undo, err := durable.MakeFolder(out)
	if err != nil {
		return &ConfigError{"out", err}
	}
	defer func() {
		if err != nil {
			undo()
		}
	}()
	if err := checkOut(out, model); err != nil {
		return err
	}
	o, err := newOutput(out, model)
	if err != nil {
		return err
	}
	defer o.abort()
	values := make([]float32, 1<<16)
	for _, u := range model.Units() {
		for _, p := range u.Params {
			for at := 0; at < p.Len(); at += len(values) {
				v := values[:min(len(values), p.Len()-at)]
				if err := f.Read(fsdp.Params, p.Name, at, v); err != nil {
					return err
				}
				if err := o.addAt(p, at, v); err != nil {
					return err
				}
			}
		}
	}
	return o.finish(run, f.Manifest.Data, f.Manifest.ID, f.Manifest.StateHash)
}
