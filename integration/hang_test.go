package integration

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"shoal"
	"shoal/fsdp"
	"shoal/internal/testing/tier"
)

// A peer that hangs while still sending heartbeats is skipped at the first deadline and removed at the second. The
// others reach the usual hash. When the peer wakes up, it learns that the run has ended.
func TestHangs(t *testing.T) {
	tier.NeedFull(t)
	for name, at := range map[string]func(fsdp.Point) bool{
		"in its forward pass":          func(p fsdp.Point) bool { return p.Phase == fsdp.PhaseForward },
		"before it gives its last sum": func(p fsdp.Point) bool { return p.Phase == fsdp.PhaseReduce && p.Unit == 0 },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hangs(t, at)
		})
	}
}

// hangs makes one of three peers hang at the given point of a step.
func hangs(t *testing.T, at func(fsdp.Point) bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	over := make(chan struct{}) // closed to wake the peer up
	var once sync.Once
	end := func() { once.Do(func() { close(over) }) }
	defer end()
	link := make(chan string, 2)
	reports, errs := make([]*shoal.Report, 2), make([]error, 2)
	var others, hanging sync.WaitGroup
	for i, cfg := range peers(2, nil) {
		cfg.Listen, cfg.Slow = []string{"127.0.0.1:0"}, 32 // so that the third one always has something to compute
		others.Go(func() {
			if i == 0 {
				cfg.Peers = 3
				cfg.OnLink = func(l string) { link <- l; link <- l }
			} else {
				cfg.Link = <-link
			}
			reports[i], errs[i] = shoal.Run(ctx, cfg)
		})
	}
	hung := false
	var back error // the third peer's error after it wakes up
	hanging.Go(func() {
		cfg := shoal.Config{Link: <-link, Memory: 1 << 30, Cores: 1, Listen: []string{"127.0.0.1:0"}, At: func(p fsdp.Point) {
			if p.Step >= 3 && at(p) {
				hung = true
				<-over
			}
		}}
		_, back = shoal.Run(ctx, cfg)
	})
	others.Wait()
	end()
	hanging.Wait()
	if !errors.Is(back, shoal.ErrEnded) || !strings.Contains(back.Error(), "took part up to step 3 of ") {
		t.Errorf("the peer woke up after the end and got %v", back)
	}
	for i, r := range reports {
		if errs[i] != nil {
			t.Fatal(errs[i])
		}
		if r.StateHash != golden(t) || len(r.Views) != 2 || !strings.Contains(r.Views[1].Reason, "held the others up") {
			t.Errorf("state %s, views %+v, want %s after the third peer was removed", r.StateHash, r.Views, golden(t))
		}
	}
	if !hung {
		t.Error("the peer never hung")
	}
}
