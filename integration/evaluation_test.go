package integration

import (
	"reflect"
	"slices"
	"testing"

	"shoal"
	"shoal/internal/testing/tier"
	"shoal/report"
)

// overfit makes a run learn a few samples by heart, so that its held-out loss ends above its lowest.
func overfit(c *shoal.Config) {
	r := c.RunFile
	r.Data.Samples, r.Data.Eval = 16, 32
	r.Train.Batch, r.Train.Steps, r.Train.EvalEvery, r.Train.Keep = 16, 30, 2, "best"
}

// A resumed run on other peers, with a new folder, hands over a best step from before its checkpoint.
func TestBestStepIsKept(t *testing.T) {
	tier.NeedFull(t)
	kept, out := t.TempDir(), t.TempDir()
	var live *shoal.Live
	var seen []report.StepEval
	want := runTogether(t, peers(1, func(_ int, c *shoal.Config) {
		overfit(c)
		c.Checkpoint, c.RunFile.Checkpoint.Every = kept, 24
		c.OnLive = func(l *shoal.Live) { live = l }
		c.Progress = func(p shoal.Progress) {
			if p.Phase == shoal.Evaluated {
				seen = append(seen, *p.Eval)
			}
		}
	})...)[0]
	if len(seen) != 16 || !slices.Equal(seen, want.Evals) || want.Kept.Step >= 24 {
		t.Fatalf("Progress had %v, the report has %v and keeps %v", seen, want.Evals, want.Kept)
	}
	if s := live.Status(); *s.Eval != seen[15] || *s.BestEval != *want.Kept {
		t.Errorf("the status has %v and %v", s.Eval, s.BestEval)
	}
	reports, errs := runAll(t.Context(), func() {}, peers(2, func(i int, c *shoal.Config) {
		c.OnHistory = func(h report.History) {
			if h.FirstRunID != want.RunID || len(h.Loss) != 24 {
				t.Errorf("peer %d continues run %s after %d steps", i, h.FirstRunID, len(h.Loss))
			}
		}
		if i == 0 {
			overfit(c)
			c.Checkpoint, c.Resume = kept, true
		} else {
			c.Checkpoint, c.Out = t.TempDir(), out // it lacks the checkpoint, so it reads from the other peer
		}
	}))
	for i, got := range reports {
		if errs[i] != nil {
			t.Fatal(errs[i])
		}
		sameRun(t, want, got)
		if !slices.Equal(got.Evals, want.Evals) || *got.Kept != *want.Kept ||
			!reflect.DeepEqual(got.StepHashes, want.StepHashes) {
			t.Errorf("peer %d keeps %v of %v, hashes %v", i, got.Kept, got.Evals, got.StepHashes)
		}
	}
	trained, err := shoal.OpenTrained(out)
	if err != nil {
		t.Fatal(err)
	}
	defer trained.Close()
	if got, err := trained.Evaluate(t.Context(), shoal.Config{}); err != nil ||
		got.Loss != float64(want.Kept.Loss) {
		t.Errorf("the folder's evaluation is %+v, %v, want %+v", got, err, want.Kept)
	}
}

// Evaluations change no hash, and a peer that stands by knows their results too.
func TestEvaluationWithStandby(t *testing.T) {
	tier.NeedFull(t)
	cfgs := withSlowPeer()
	cfgs[0].RunFile.Train.EvalEvery = 13
	reports := runTogether(t, cfgs...)
	r := reports[2]
	if r.StateHash != golden(t) || standingBy(r) != 1 || len(r.Evals) != 4 || !slices.Equal(r.Evals, reports[0].Evals) {
		t.Errorf("state %s, evaluations %v, views %+v", r.StateHash, r.Evals, r.Views)
	}
}
