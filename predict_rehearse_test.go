package shoal

import (
	"context"
	"errors"
	"testing"
	"time"

	"shoal/runfile"
)

// Peers that rehearse together don't wait for one that has failed.
func TestRehearsalFails(t *testing.T) {
	run := runfile.Default()
	tk, err := newTask(t.Context(), run, Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer tk.Close()
	cfg := PlanConfig{RunFile: &run, Peers: 2, Here: 2, Cores: 1, measureFor: time.Millisecond}
	if err := cfg.fill(); err != nil {
		t.Fatal(err)
	}
	views := tk.EqualViews(2)
	views[1].Owner = views[1].Owner[1:]
	if _, err := tk.rehearse(t.Context(), &cfg, views); err == nil || errors.Is(err, context.Canceled) {
		t.Errorf("the rehearsal ends with %v", err)
	}
}
