package integration

import (
	"context"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"shoal"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/usercache"
)

func TestMain(m *testing.M) { usercache.Run(m) }

// loopback is a Config.Listen that keeps a test on this machine.
var loopback = []string{"/ip4/127.0.0.1/tcp/0"}

// runTogether runs cfgs in this process, over real streams on loopback: the first starts the run, the others join it.
func runTogether(t testing.TB, cfgs ...shoal.Config) []*shoal.Report {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	reports, errs := runAll(ctx, cancel, cfgs)
	for i, err := range errs {
		if err != nil && !strings.Contains(err.Error(), "cancel") {
			t.Fatalf("peer %d: %v", i, err)
		}
	}
	return reports
}

// runAll runs cfgs until all have ended. The first starts the run and the others join. Any error calls cancel.
func runAll(ctx context.Context, cancel func(), cfgs []shoal.Config) ([]*shoal.Report, []error) {
	reports := make([]*shoal.Report, len(cfgs))
	errs := make([]error, len(cfgs))
	link := make(chan string, 1)
	var wg sync.WaitGroup
	for i, cfg := range cfgs {
		cfg.Listen = loopback
		wg.Go(func() {
			if i == 0 {
				cfg.Peers = len(cfgs)
				cfg.OnLink = func(l string) { link <- l }
			} else {
				select {
				case cfg.Link = <-link:
					link <- cfg.Link
				case <-ctx.Done():
				}
			}
			if reports[i], errs[i] = shoal.Run(ctx, cfg); errs[i] != nil {
				cancel()
			}
		})
	}
	wg.Wait()
	return reports, errs
}

// peers returns n configurations of the small run with equal memory. Nobody stands by, so what a peer holds doesn't
// depend on how fast it happens to be.
func peers(n int, change func(i int, c *shoal.Config)) []shoal.Config {
	var list []shoal.Config
	for i := range n {
		c := shoal.Config{Memory: 1 << 30, Cores: 1}
		if i == 0 {
			c.RunFile = tasktest.Small()
			c.RunFile.Mesh.Standby = "never"
		}
		if change != nil {
			change(i, &c)
		}
		list = append(list, c)
	}
	return list
}

func sameRun(t *testing.T, want, got *shoal.Report) {
	t.Helper()
	if got.StateHash != want.StateHash {
		t.Errorf("state hash %s, want %s", got.StateHash, want.StateHash)
	}
	if !slices.Equal(got.Loss, want.Loss) {
		t.Errorf("losses %v, want %v", got.Loss, want.Loss)
	}
	if *got.Eval != *want.Eval {
		t.Errorf("evaluation %+v, want %+v", got.Eval, want.Eval)
	}
}

// golden returns the committed state hash of the small run.
func golden(t testing.TB) string {
	t.Helper()
	text, err := os.ReadFile("../testdata/small.hash")
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}

// notices collects the lines passed to Config.OnNotice.
type notices struct {
	mu    sync.Mutex
	lines []string
}

func (n *notices) add(text string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lines = append(n.lines, text)
}

func (n *notices) count(part string) (c int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.lines {
		if strings.Contains(l, part) {
			c++
		}
	}
	return c
}
