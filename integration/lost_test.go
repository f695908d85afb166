package integration

import (
	"context"
	"runtime"
	"sync"
	"testing"
	"time"

	"shoal"
	"shoal/fsdp"
	"shoal/internal/task/tasktest"
)

// A member dies after receiving all gradients but before sending its last one. No stream breaks, so the others can only
// learn of its death from the log. They must still reach the usual hash.
func TestLostBeforeItsLastGradient(t *testing.T) {
	for range 3 {
		if lostBeforeItsLastGradient(t) {
			return
		}
	}
	t.Error("the second peer was skipped three times, rather than lost")
}

// lostBeforeItsLastGradient returns false if the first peer skipped the second instead of losing it. That can happen
// when the second gets no CPU time.
func lostBeforeItsLastGradient(t *testing.T) bool {
	t.Helper()
	const step = 2
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	link := make(chan string, 1)
	given := make(chan struct{}) // closed when rank 0 is only waiting for gradients
	var mu sync.Mutex
	reduced := 0
	first := shoal.Config{RunFile: tasktest.Small(), Memory: 1 << 30, Cores: 1, Peers: 2, Listen: loopback,
		OnLink: func(l string) { link <- l },
		Trace: func(e fsdp.Event) {
			mu.Lock()
			defer mu.Unlock()
			if e.Kind == fsdp.TraceReduce && e.Step == step {
				if reduced++; reduced == tasktest.Small().Model.Depth+1 {
					close(given)
				}
			}
		}}
	roots, over := 0, make(chan struct{})
	second := shoal.Config{Memory: 1 << 30, Cores: 1, Listen: first.Listen, Trace: func(e fsdp.Event) {
		if e.Kind != fsdp.TraceBackward || e.Step != step || e.Unit != 0 {
			return
		}
		if roots++; roots == 2 { // first the head, now the embedding; the root unit's gradient would be sent next
			select {
			case <-given:
			case <-over:
			}
			runtime.Goexit()
		}
	}}
	var wg sync.WaitGroup
	wg.Go(func() {
		second.Link = <-link
		shoal.Run(ctx, second)
	})
	r, err := shoal.Run(ctx, first)
	close(over)
	wg.Wait()
	if err != nil {
		t.Fatal(err)
	}
	if want := golden(t); r.StateHash != want {
		t.Errorf("state %s after %d views, want %s", r.StateHash, len(r.Views), want)
	}
	return len(r.Views) == 2
}
