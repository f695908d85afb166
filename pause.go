package shoal

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"shoal/fsdp"
	"shoal/internal/checkpoint"
	"shoal/internal/durable"
	"shoal/model"
	"shoal/status"
)

// PausedError comes, with a report so far, from a run that was paused before it was done: see Live.Pause.
type PausedError struct {
	Step, Steps int    // that were done, and that there are to be
	Dir         string // folder with the checkpoint of Step, to go on from by Config.Resume; empty if there is none
	Err         error  // why there is none; nil if there was no step yet, or if others have it: a browser keeps no files
}

func (e *PausedError) Error() string {
	switch {
	case e.Step == 0:
		return "the run was stopped before its first step"
	case e.Err != nil:
		return fmt.Sprintf("the run was stopped after step %d, which could not be saved: %v", e.Step, e.Err)
	case e.Dir == "":
		return fmt.Sprintf("the run was paused after step %d, which others have saved", e.Step)
	}
	return fmt.Sprintf("the run was paused after step %d, which is saved in %s", e.Step, e.Dir)
}

func (e *PausedError) Unwrap() error { return e.Err }

// Pause ends the run for all its members, but so that it can go on from there: each daemon saves its part of a
// checkpoint into the first of these folders that takes it; without any, into Config.Checkpoint. Where there are
// several daemons, tell each of them, and one folder that they share. Run returns a *PausedError then. A peer that is
// alone doesn't finish its step for it.
func (l *Live) Pause(dirs ...string) {
	l.mu.Lock()
	m := l.inside
	l.mu.Unlock()
	if m != nil {
		dirs = slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool { return dir == "" })
		m.pauseDirs.Store(&dirs)
		m.pauseNow()
	}
}

// CheckPause says why dir, a folder that is there, can't take a checkpoint of this run, as far as one can know before.
func (l *Live) CheckPause(dir string) error {
	l.mu.Lock()
	m := l.inside
	l.mu.Unlock()
	if m == nil {
		return nil
	}
	return checkPause(dir, m.task.model)
}

// CheckPause is Live.CheckPause for who isn't in the run.
func CheckPause(run RunFile, dir string) error {
	m, err := buildModel(run.Model)
	if err != nil {
		return err
	}
	return checkPause(dir, m)
}

func checkPause(dir string, m model.Model) error {
	if _, err := durable.MakeFolder(dir); err != nil {
		return err
	}
	return checkRoom(dir, "a checkpoint", 3*modelBytes(m)) // the parameters, and two numbers more for each
}

// Last says whether the run ends when this peer goes, since no other daemon is in it.
func (l *Live) Last() bool {
	s := l.Status()
	return s.View > 0 && !slices.ContainsFunc(s.Members, func(m status.Member) bool {
		return m.Rank >= 0 && m.Kind == "daemon" && m.Peer != s.Peer
	})
}

// paused is what Run returns of a run that was paused.
func (m *member) paused(res *fsdp.Result) (*Report, error) {
	e := &PausedError{Steps: m.task.run.Train.Steps}
	s := res.Saved
	if s == nil {
		return nil, e
	}
	e.Step = s.Position.Step
	entries, err := checkpoint.List(m.cfg.Checkpoint)
	switch {
	case s.Failed != "":
		e.Err = errors.New(s.Failed)
	case m.cfg.Checkpoint == "": // others have it
	case err != nil:
		e.Err = err
	case !slices.ContainsFunc(entries, func(c checkpoint.Entry) bool { return c.Hash == s.Manifest }):
		e.Err = errors.New("its manifest was not written")
	default:
		e.Dir = m.cfg.Checkpoint
	}
	return m.report(res), e
}

// saves tells of a checkpoint that is being saved because the run is paused: with a large model that takes a while.
func (m *member) saves() {
	if m.pause.Err() != nil && m.tellPausing != nil && time.Since(m.toldPausing) >= time.Second {
		m.toldPausing = time.Now()
		m.tellPausing()
	}
}
