package kernelbench

import (
	"context"
	"errors"
	"testing"
	"time"

	"shoal/kernel"
	"shoal/kernel/cpu/gemm"
	"shoal/kernel/ref"
)

// TestRun measures briefly on the best code path. Each op must have exactly one rate, and a share of the peak.
func TestRun(t *testing.T) {
	r, err := Run(t.Context(), Config{Rounds: 1, Slice: time.Microsecond})
	if err != nil {
		t.Fatal(err)
	}
	if r.Backend != "cpu/"+gemm.Paths()[0] || r.Threads != 1 || !(r.Peak > 0) || !(r.Copy > 0) ||
		len(r.Ops) != len(Ops()) {
		t.Errorf("%+v", r)
	}
	for _, o := range r.Ops {
		if !(o.Micros > 0) || o.GFLOPS > 0 == (o.GBS > 0) || !(o.Share > 0) {
			t.Errorf("%+v", o)
		}
	}
}

// TestRunOfADevice: a device whose peak isn't known is compared with its fastest product.
func TestRunOfADevice(t *testing.T) {
	s := &Sizes{
		Products: [][3]int{{16, 16, 16}}, Attention: []kernel.AttentionShape{{B: 1, T: 8, H: 1, D: 8}}, Rows: 4,
		Width: 8, Vocab: 9, Elements: 100,
	}
	r, err := Run(t.Context(), Config{Device: ref.New(), Sizes: s, Rounds: 1, Slice: time.Microsecond})
	if err != nil {
		t.Fatal(err)
	}
	best := 0.0
	for _, o := range r.Ops {
		best = max(best, o.GFLOPS)
		if !(o.Share > 0) {
			t.Errorf("%+v", o)
		}
	}
	if r.Backend != "ref" || r.Peak != best || len(r.Ops) != len(s.Ops()) {
		t.Errorf("%+v, the fastest op %v", r, best)
	}
}

func TestRunEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	enough := errors.New("enough")
	cancel(enough)
	if r, err := Run(ctx, Config{}); !errors.Is(err, enough) {
		t.Errorf("%v, %v", r, err)
	}
}

func TestRunSaysWhatCannotRun(t *testing.T) {
	for _, cfg := range []Config{{Path: "abacus"}, {Threads: -1}} {
		if r, err := Run(t.Context(), cfg); err == nil {
			t.Errorf("%+v: %+v", cfg, r)
		}
	}
}

// TestProducts checks that n products count as n times the work.
func TestProducts(t *testing.T) {
	b, err := Open(Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	one, many := Products(kernel.NT, 4, 5, 6, 1), Products(kernel.NT, 4, 5, 6, 7)
	if one.Shape != "4x5x6" || many.Shape != "7 of 4x5x6" || many.FLOPs != 7*one.FLOPs {
		t.Errorf("%+v, %+v", one, many)
	}
	for _, o := range []Op{one, many} {
		if s, err := b.Seconds(o, time.Microsecond); err != nil || !(s > 0) {
			t.Errorf("%s: %v s, %v", o.Shape, s, err)
		}
	}
}
