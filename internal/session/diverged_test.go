package session

import (
	"errors"
	"math"
	"testing"

	"shoal/fsdp"
	"shoal/report"
)

// One bad batch or one bad held-out sample is no divergence, and neither matters if an earlier step was kept.
func TestDiverged(t *testing.T) {
	for _, c := range []struct {
		last, held float64
		kept       *report.StepEval
		want       bool
	}{
		{math.NaN(), math.Inf(1), nil, true}, {math.NaN(), 1, nil, false}, {1, math.NaN(), nil, false},
		{math.NaN(), math.NaN(), &report.StepEval{}, false},
	} {
		rep := &report.Report{Loss: []float64{1, c.last}, Eval: &report.Eval{Loss: report.Number(c.held)}, Kept: c.kept}
		if err := diverged(rep); errors.Is(err, fsdp.ErrNotFinite) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
