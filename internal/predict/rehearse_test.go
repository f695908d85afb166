package predict

import (
	"context"
	"errors"
	"testing"
	"time"

	"shoal/internal/task"
	"shoal/runfile"
)

// Peers that rehearse together don't wait for one that has failed.
func TestRehearsalFails(t *testing.T) {
	run := runfile.Default()
	tk, err := task.New(t.Context(), run, task.Inputs{})
	if err != nil {
		t.Fatal(err)
	}
	defer tk.Close()
	cfg := Config{Hardware: task.Hardware{Device: "cpu", Cores: 1, Memory: 1 << 30},
		Peers: 2, Here: 2, MeasureFor: time.Millisecond}
	views := tk.EqualViews(2)
	views[1].Owner = views[1].Owner[1:]
	if _, err := Rehearse(t.Context(), tk, &cfg, views); err == nil || errors.Is(err, context.Canceled) {
		t.Errorf("the rehearsal ends with %v", err)
	}
}
