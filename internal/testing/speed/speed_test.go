package speed

import (
	"fmt"
	"testing"
)

// recorder is a test that only notes whether it has failed.
type recorder struct {
	testing.TB
	name   string
	failed bool
}

func (r *recorder) Name() string          { return r.name }
func (r *recorder) Error(...any)          { r.failed = true }
func (r *recorder) Errorf(string, ...any) { r.failed = true }

func TestLimit(t *testing.T) {
	for i, c := range []struct {
		measure           string
		mark, kept, fails bool
	}{
		{measure: "", mark: true, kept: false, fails: false},
		{measure: "1", mark: true, kept: false, fails: true},
		{measure: "1", mark: true, kept: true, fails: false},
		{measure: "", mark: false, kept: true, fails: true},
	} {
		t.Setenv("SHOAL_MEASURE", c.measure)
		r := &recorder{TB: t, name: fmt.Sprint("Case", i)}
		if c.mark {
			Mark(r)
		}
		r.name += "/subtest"
		if Limit(r, c.kept, "too slow"); r.failed != c.fails {
			t.Errorf("%+v: failed is %v", c, r.failed)
		}
	}
}
