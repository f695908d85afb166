package fsdp

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"shoal/kernel"
	"shoal/model"
)

// soloConfig returns the Config of s for a Solo.
func (s setup) soloConfig(t *testing.T) Config {
	cfg := Config{Model: s.model, Device: s.device(t), Hyper: s.hyper, Strategy: s.strategy, Recompute: s.recompute,
		ParamType: s.params, Train: s.train, Eval: s.eval, Order: s.sequence(), Frozen: s.frozen}
	if s.change != nil {
		s.change(0, &cfg)
	}
	return cfg
}

// soloAfter returns a Solo that has taken some steps, and its state.
func soloAfter(t *testing.T, cfg Config, steps int) (*Solo, *Resume) {
	t.Helper()
	solo, err := NewSolo(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(solo.Close)
	for range steps {
		if _, err := solo.Step(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	state, err := solo.State()
	if err != nil {
		t.Fatal(err)
	}
	return solo, state
}

func mustFinish(t *testing.T, solo *Solo) *Result {
	t.Helper()
	res, err := solo.Finish(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return res
}

// A Solo gives the same losses and hashes as three members with a log. A run can resume from a Solo, and vice versa.
func TestSoloEqualsRun(t *testing.T) {
	for name, change := range map[string]func(*setup){
		"vit":             func(*setup) {},
		"gpt":             func(s *setup) { *s = language(t) },
		"fixed16":         func(s *setup) { s.hyper.Reduce = Fixed16 },
		"fp32 parameters": func(s *setup) { s.params = kernel.F32 },
		"frozen, wrapped": func(s *setup) { s.frozen = freezeBlocks; s.model, _ = Wrap("layers:2").Apply(s.model) },
	} {
		t.Run(name, func(t *testing.T) {
			s, kept := base(t), newMemory()
			change(&s)
			s.weights, s.backups = []int64{2, 1, 1}, 1
			want := s.saving(kept, 2).mustRun(t)[0]

			solo, state := soloAfter(t, s.soloConfig(t), 4)
			if got, want := fmt.Sprint(state.Position), fmt.Sprint(kept.resume(4).Position); got != want {
				t.Errorf("position %s, want %s", got, want)
			}
			s.weights = []int64{1} // state.Read is not safe for concurrent use
			same(t, want, s.from(state).mustRun(t)[0])
			same(t, want, mustFinish(t, solo))

			solo, state = soloAfter(t, s.from(kept.resume(2)).soloConfig(t), 4)
			if state.StateHash != want.StateHash {
				t.Errorf("state hash %s after resuming, want %s", state.StateHash, want.StateHash)
			}
			same(t, want, mustFinish(t, solo))
		})
	}
}

// A cancelled step changes nothing, and Close leaves nothing on the device.
func TestSoloCancel(t *testing.T) {
	cfg, exported := base(t).soloConfig(t), 0
	cfg.Export = func(model.Param, []float32) error { exported++; return nil }
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cfg.At = func(p Point) {
		if p == (Point{Step: 2, Phase: PhaseBackward, Unit: 1}) {
			cancel()
		}
	}
	solo, state := soloAfter(t, cfg, 2)
	if _, err := solo.Step(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("Step returned %v, want context.Canceled", err)
	}
	if got := mustFinish(t, solo).StateHash; got != goldenHash || exported != len(state.Exponents) {
		t.Errorf("state hash %s, %d tensors exported; want %s, %d", got, exported, goldenHash, len(state.Exponents))
	}
	solo.Close()
	for c := range kernel.NumClasses {
		if n := cfg.Device.Meter().Live(c); n != 0 {
			t.Errorf("%d bytes of %v are left after Close", n, c)
		}
	}
}

func TestSoloRefuses(t *testing.T) {
	refused := func(err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
	s, dst := base(t), make([]float32, 2)
	s.frozen = freezeBlocks
	_, err := NewSolo(s.saving(newMemory(), 2).soloConfig(t))
	refused(err, "has no log")

	solo, state := soloAfter(t, s.soloConfig(t), 1)
	refused(state.Read(Params, "nothing", 0, dst), "no tensor")
	refused(state.Read(AdamM, "pos_embed", 0, dst), "no state")
	refused(state.Read(Params, "head.bias", 4, dst), "can't read")
	refused(state.Read(Params, "head.bias", -1, dst), "can't read")

	state.StateHash = goldenHash
	other, _ := soloAfter(t, s.from(state).soloConfig(t), 0)
	_, err = other.Step(t.Context())
	refused(err, "loaded has hash")
	other.Close()
	_, err = other.Step(t.Context())
	refused(err, "closed")

	mustFinish(t, solo)
	refused(state.Read(Params, "head.bias", 0, dst), "is gone")
	_, err = solo.Step(t.Context())
	refused(err, "all 6 steps")
}
