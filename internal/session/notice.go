package session

import (
	"fmt"

	"shoal/internal/text"
)

// notice sends the user one line of text.
func (s *session) notice(format string, args ...any) {
	if s.cfg.OnNotice != nil {
		s.noticing.Lock()
		defer s.noticing.Unlock()
		s.cfg.OnNotice(s.withNames(text.Line(fmt.Sprintf(format, args...))))
	}
}

func (s *session) say(line string) { s.notice("%s", line) }

// onStuck tells the user why the run is stuck. An empty reason means that it continues.
func (s *session) onStuck(reason string) {
	if s.stop.stuck.Store(reason != ""); reason == "" {
		s.notice("the run continues")
		return
	}
	if b := s.bar.Load(); b != nil {
		b.end()
	}
	s.notice("%s", reason)
}

// onStalled tells the user what is holding up a run that isn't stuck.
func (s *session) onStalled(reason string) {
	if !s.stop.begun() { // stopping reports its own progress
		s.notice("%s", reason)
	}
}

// tellData tells the user what was read from local files.
func (s *session) tellData() {
	if s.hasFiles() {
		for _, text := range s.task.DataSummary() {
			s.notice("%s", text)
		}
	}
	if s.task.Run.Train.EvalEvery > 0 && s.task.Eval == nil {
		s.notice("no samples are held out, so train.eval_every has no effect and the last step's model is kept")
	}
}
