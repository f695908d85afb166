package fsdp

import (
	"context"
	"fmt"
	"testing"
)

// Whenever a member requests a pause, the run is saved at a step boundary. Resuming gives the uninterrupted result.
func TestPause(t *testing.T) {
	want := base(t).mustRun(t)[0]
	for _, c := range []struct {
		weights []int64
		at      Point
		step    int // the step that is saved
	}{
		{[]int64{1}, Point{Step: 3, Phase: PhaseBackward, Unit: 1}, 3}, // a lone member doesn't finish the step
		{[]int64{1}, Point{Step: 3, Phase: PhaseReady, Unit: -1}, 4},
		{[]int64{1}, Point{Step: 6, Phase: PhaseEvaluate, Unit: -1}, 6},
		{[]int64{1}, Point{Step: 0, Phase: PhaseForward, Unit: 0}, 0},
		{[]int64{1, 1, 2}, Point{Step: 3, Phase: PhaseForward, Unit: 1}, 4},
	} {
		t.Run(fmt.Sprint(c.weights, c.at), func(t *testing.T) {
			kept := newMemory()
			s := base(t)
			s.weights = c.weights
			pause, now := context.WithCancel(t.Context())
			s.change = func(rank int, cfg *Config) {
				cfg.Saver, cfg.Pause = kept, context.Background()
				if rank == 0 {
					cfg.Pause = pause
					cfg.At = func(p Point) {
						if p == c.at {
							now()
						}
					}
				}
			}
			for _, got := range s.mustRun(t) {
				if !got.Paused || len(got.Losses) != c.step || (got.Saved == nil) != (c.step == 0) {
					t.Fatalf("paused %v after %d steps, saved %+v; want it after %d", got.Paused, len(got.Losses), got.Saved, c.step)
				}
			}
			if c.step == 0 {
				return
			}
			s = base(t)
			s.weights = []int64{2, 1}
			for _, got := range s.from(kept.resume(c.step)).mustRun(t) {
				same(t, want, got)
			}
		})
	}
}

// When all members pause at once, they drop the step. That also holds right after a checkpoint, which the pause takes
// over.
func TestPauseAtOnce(t *testing.T) {
	want := base(t).mustRun(t)[0]
	for _, every := range []int{0, 3} {
		kept := newMemory()
		s := base(t)
		s.weights = []int64{1, 1, 2}
		pause, now := context.WithCancel(t.Context())
		s.change = func(rank int, cfg *Config) {
			cfg.Saver, cfg.SaveEvery, cfg.Pause, cfg.PauseAtOnce = kept, every, pause, true
			cfg.At = func(p Point) {
				if rank == 0 && p == (Point{Step: 3, Phase: PhaseForward, Unit: 1}) {
					now()
				}
			}
		}
		for _, got := range s.mustRun(t) {
			if !got.Paused || got.Saved == nil || got.Saved.Position.Step != 3 || got.Saved.Failed != "" {
				t.Fatalf("paused %v after %d steps, saved %+v; want it after 3", got.Paused, len(got.Losses), got.Saved)
			}
		}
		same(t, want, base(t).from(kept.resume(3)).mustRun(t)[0])
	}
}
