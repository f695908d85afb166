package session

import (
	"errors"
	"fmt"
	"slices"

	"shoal/internal/modeldir"
	"shoal/swarm"
)

// PausedError is returned by a run that was paused, and by a peer that has saved its state on the way out.
type PausedError struct {
	Step, Steps int    // steps completed and steps planned
	Dir         string // folder that holds the checkpoint of Step; empty if this peer has none
	Err         error  // why saving failed; nil if no step was completed or other peers saved it
	Part        bool   // Dir has only a part of the model, and other peers have the rest
	Left        bool   // the run was not paused, so the others may be training on
}

func (e *PausedError) Error() string {
	switch {
	case e.Step == 0:
		return "the run was stopped before its first step"
	case e.Err != nil:
		return fmt.Sprintf("the run was stopped after step %d, which could not be saved: %v", e.Step, e.Err)
	case e.Left:
		return fmt.Sprintf("this peer has left the run after step %d, and saved what it held in %s", e.Step, e.Dir)
	case e.Dir == "":
		return fmt.Sprintf("the run was paused after step %d, which others have saved", e.Step)
	case e.Part:
		return fmt.Sprintf("the run was paused after step %d, of which a part is saved in %s", e.Step, e.Dir)
	}
	return fmt.Sprintf("the run was paused after step %d, which is saved in %s", e.Step, e.Dir)
}

func (e *PausedError) Unwrap() error { return e.Err }

// Pause asks all members to stop. This peer saves its part of a checkpoint in the first of dirs that works.
func (l *Live) Pause(dirs ...string) {
	s := l.currentSession()
	if s != nil {
		dirs = slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool { return dir == "" })
		s.stop.dirs.Store(&dirs)
		s.stop.pauseNow()
	}
}

// CanPause returns an error unless this peer has been in a view of the log, and is still a member.
func (l *Live) CanPause() error {
	if s := l.currentSession(); s == nil || s.chunks.node.Load() == nil || s.view.Load() == nil {
		if waits := l.Status().Stuck; waits != "" {
			return errors.New(waits)
		}
		return errNoMember
	}
	return nil
}

// CheckPause checks in advance that a checkpoint of this run fits in dir.
func (l *Live) CheckPause(dir string) error {
	s := l.currentSession()
	if s == nil {
		return nil
	}
	return modeldir.CheckPause(dir, s.task.Model, s.task.Run.Train)
}

// An ownState is what a member holds when its training has ended: the state after its last Commit.
type ownState struct {
	step      int
	some, all bool                           // how much of the model it holds
	save      func() (whole bool, err error) // writes it to the saver's folder
}

// saveOnTheWayOut saves this peer's state by itself, if training has ended with an error that leaves the state good and
// the others may lack it (docs/internals/protocol.md, rule 52). It returns the error to end with.
func (k *saver) saveOnTheWayOut(err error, own ownState) error {
	s := k.session
	p := &s.stop
	pausing := p.pause.Err() != nil
	stopped, _ := errors.AsType[*swarm.StoppedError](s.node.Err())
	lacking := stopped != nil && !stopped.Gone && p.stuck.Load()
	if lacking && stopped.Local {
		err = fmt.Errorf("%w%s", err, p.heirNote())
	}
	wanted := s.started || own.all && s.cfg.Checkpoint != ""
	switch {
	case !own.some || !pausing && s.cfg.SpareCheckpoint == nil:
		return err
	case stopped != nil && (stopped.Banned || !stopped.Gone && !lacking): // the numbers are in doubt
		return err
	case !p.begun() && !lacking, p.handedOver.Load() && !wanted:
		return err
	}
	e := &PausedError{Step: own.step, Steps: s.task.Run.Train.Steps, Left: !pausing}
	asked := p.begun()
	if p.leaving.Store(true); own.step > 0 {
		k.saveOwn(e, own)
	}
	switch {
	case asked:
		return e
	case e.Dir == "":
		return err
	}
	return fmt.Errorf("%w; what this peer held after step %d is saved in %s", err, e.Step, e.Dir)
}

// saveOwn saves a state, and records in e how that went.
func (k *saver) saveOwn(e *PausedError, own ownState) {
	whole := false
	e.Err = k.inFolder(own.step, func() (err error) {
		whole, err = own.save()
		return err
	})
	if e.Err == nil {
		e.Dir, e.Part = k.Dir, !whole
	}
}
