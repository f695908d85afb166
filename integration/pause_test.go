package integration

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"shoal"
)

// A paused run is saved at its current step, even if checkpoint.every is 0, and resumes to the same hash. A lone peer
// knows that it is the last one.
func TestPause(t *testing.T) {
	want := runTogether(t, peers(1, nil)...)[0]
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprint(n, " peers"), func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "kept")
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			reports, errs := runAll(ctx, func() {}, peers(n, func(_ int, c *shoal.Config) {
				var live *shoal.Live
				c.OnLive = func(l *shoal.Live) { live = l }
				c.Progress = func(p shoal.Progress) {
					if p.Step == 12 && p.Phase == shoal.Training {
						if live.Last() != (n == 1) {
							t.Errorf("with %d peers, Last() = %v", n, live.Last())
						}
						live.Pause(dir)
					}
				}
			}))
			for i, err := range errs {
				var paused *shoal.PausedError
				if !errors.As(err, &paused) || paused.Dir != dir || paused.Err != nil || paused.Step < 12 || paused.Step > 14 {
					t.Fatalf("peer %d: %v", i, err)
				}
				if r := reports[i]; r == nil || r.Steps != paused.Step || len(r.Peers) != n || r.Eval != nil {
					t.Errorf("peer %d's report so far: %+v", i, r)
				}
			}
			got := runTogether(t, peers(1, func(_ int, c *shoal.Config) { c.Checkpoint, c.Resume = dir, true })...)[0]
			if sameRun(t, want, got); got.ResumedStep < 12 {
				t.Errorf("resumed at step %d", got.ResumedStep)
			}
		})
	}
}

// If a pause can't be saved, the error says so and there is still a report.
func TestPauseWithoutFolder(t *testing.T) {
	reports, errs := runAll(t.Context(), func() {}, peers(1, func(_ int, c *shoal.Config) {
		var live *shoal.Live
		c.OnLive = func(l *shoal.Live) { live = l }
		c.Progress = func(p shoal.Progress) { live.Pause("") }
	}))
	var paused *shoal.PausedError
	if !errors.As(errs[0], &paused) || paused.Step < 1 || paused.Dir != "" || paused.Err == nil || reports[0] == nil {
		t.Errorf("the run ended with %v, report %v", errs[0], reports[0])
	}
}
