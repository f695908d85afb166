package session

import (
	"testing"

	"shoal/internal/task"
)

// A site may be stopped between its admission and its first view.
func TestStopsBeforeAnyView(t *testing.T) {
	var said []string
	s := &session{process: new(process), task: new(task.Task)}
	s.stop.s, s.cfg.Out, s.cfg.OnNotice = s, "model", func(text string) { said = append(said, text) }
	if s.stop.tellHeir(); len(said) != 1 || s.inView() != nil {
		t.Errorf("it says %q, and has the members %v", said, s.inView())
	}
}
