package session

import (
	"fmt"
	"slices"
	"time"

	"shoal/internal/modeldir"
)

// PausedError is returned, along with a partial report, by a run that was paused.
type PausedError struct {
	Step, Steps int    // steps completed and steps planned
	Dir         string // folder that holds the checkpoint of Step; empty if this peer has none
	Err         error  // why saving failed; nil if no step was completed or other peers saved it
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

// Pause asks all members to stop. This peer saves its part of a checkpoint in the first of dirs that works.
func (l *Live) Pause(dirs ...string) {
	s := l.currentSession()
	if s != nil {
		dirs = slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool { return dir == "" })
		s.pauseDirs.Store(&dirs)
		s.pauseNow()
	}
}

// CheckPause checks in advance that a checkpoint of this run fits in dir.
func (l *Live) CheckPause(dir string) error {
	s := l.currentSession()
	if s == nil {
		return nil
	}
	return modeldir.CheckPause(dir, s.task.Model, s.task.Run.Train)
}

// pauseDeserted pauses a run that all daemons wanted to leave. It returns when the engine has returned, or when the
// pause can't complete because a member has gone.
func (s *session) pauseDeserted(returned <-chan struct{}) {
	s.live.Pause((*s.desertedDirs.Load())()...)
	look := time.NewTicker(watchEvery)
	defer look.Stop()
	for s.node.Status().Stuck == "" {
		select {
		case <-look.C:
		case <-returned:
			return
		}
	}
}

// onSaveProgress reports progress at most once a second while a pause is being saved, which takes a while for a large
// model.
func (s *session) onSaveProgress() {
	if s.pause.Err() != nil && s.tellPausing != nil && time.Since(s.toldPausing) >= time.Second {
		s.toldPausing = time.Now()
		s.tellPausing()
	}
}
