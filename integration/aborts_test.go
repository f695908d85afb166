package integration

import (
	"context"
	"flag"
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
	"time"

	"shoal"
	"shoal/fsdp"
	"shoal/internal/sysinfo"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/tier"
	"shoal/peer"
)

var aborts = flag.Int("aborts", 30, "number of peers that die during a step in TestAbortedAttempts")

// use is the resource usage of this process.
type use struct {
	heap, rss  int64
	goroutines int
}

// used measures the usage once the goroutine count has dropped to the given number, or after a timeout. The wait is
// needed because libp2p closes hosts in the background. The count is the lowest of at least ten looks, since a step
// under way has a dozen goroutines of its own.
func used(goroutines int) use {
	deadline, tick := time.After(30*time.Second), time.NewTicker(100*time.Millisecond)
	defer tick.Stop()
	least := runtime.NumGoroutine()
	for looks, late := 1, false; !late && (looks < 10 || least > goroutines); looks++ {
		select {
		case <-tick.C:
			least = min(least, runtime.NumGoroutine())
		case <-deadline:
			late = true
		}
	}
	debug.FreeOSMemory()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return use{int64(m.HeapAlloc), sysinfo.RSS(), least}
}

// A third peer repeatedly joins two others and dies during a step, at a different point each time. The process must not
// leak. libp2p keeps some memory for every host ever opened, because it creates types for each, so the test measures
// that with idle hosts and subtracts it.
func TestAbortedAttempts(t *testing.T) {
	tier.NeedFull(t)
	hostBytes(t, 5)
	hosts := hostBytes(t, 20)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	run := tasktest.Small()
	run.Train.Steps, run.Data.Eval = 1<<20, 0
	link := make(chan string, 1)
	views := make(chan int, 1)
	listen := []string{"127.0.0.1:0"}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	lost := 0
	wg.Go(func() {
		defer close(views)
		shoal.Run(ctx, shoal.Config{RunFile: run, Peers: 2, Memory: 1 << 30, Cores: 1, Listen: listen,
			OnLink: func(l string) { link <- l },
			Progress: func(p shoal.Progress) {
				select {
				case <-views:
				default:
				}
				views <- p.Peers
			}})
	})
	by := <-link
	wg.Go(func() { shoal.Run(ctx, shoal.Config{Link: by, Memory: 1 << 30, Cores: 1, Listen: listen}) })

	phases := []string{fsdp.PhaseGather, fsdp.PhaseForward, fsdp.PhaseBackward, fsdp.PhaseReduce, fsdp.PhaseReady}
	warm := *aborts / 5
	for n := range views { // the run has begun
		if n == 2 {
			break
		}
	}
	idle := runtime.NumGoroutine()
	var before, after use
	for i := range *aborts {
		if i == warm {
			before = used(idle + 20)
		}
		if die(ctx, by, phases[i%len(phases)], i/len(phases)%4) {
			lost++
		}
		for n := range views { // the other two continue
			if n == 2 {
				break
			}
		}
		if ctx.Err() != nil {
			t.Fatal(context.Cause(ctx))
		}
	}
	n := *aborts - warm
	after = used(before.goroutines + n/2)
	if lost != *aborts {
		t.Errorf("%d of %d peers died in a step", lost, *aborts)
	}
	grown := (after.heap - before.heap) / int64(n)
	t.Logf("after %d aborted attempts %+v, after %d %+v: the heap grew by %d bytes per attempt, %d per idle host",
		warm, before, *aborts, after, grown, hosts)
	if slack := 16 << 20 / int64(n); grown-hosts > slack {
		t.Errorf("an aborted attempt leaves %d bytes behind, want at most %d", grown-hosts, slack)
	}
	if after.goroutines-before.goroutines > n/2 {
		t.Errorf("%d goroutines after %d aborted attempts, %d after %d, %d before the first",
			after.goroutines, *aborts, before.goroutines, warm, idle)
	}
}

// die joins a run, passes a phase the given number of times, and dies the next time. It reports whether it died.
func die(ctx context.Context, link, phase string, times int) (died bool) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		cfg := shoal.Config{Link: link, Memory: 1 << 30, Cores: 1, Listen: []string{"127.0.0.1:0"}}
		cfg.At = func(p fsdp.Point) {
			if p.Phase != phase {
				return
			}
			if times--; times < 0 || ctx.Err() != nil {
				died = true
				runtime.Goexit()
			}
		}
		shoal.Run(context.WithoutCancel(ctx), cfg)
	}()
	<-done
	return died
}

// hostBytes returns how much the heap grows for each host that is opened and closed.
func hostBytes(t *testing.T, n int64) int64 {
	t.Helper()
	before := used(runtime.NumGoroutine())
	for range n {
		h, err := peer.New(t.Context(), peer.Config{Listen: []string{"127.0.0.1:0"}})
		if err != nil {
			t.Fatal(err)
		}
		if err := h.Close(); err != nil {
			t.Fatal(err)
		}
	}
	return max(0, used(before.goroutines).heap-before.heap) / n
}
