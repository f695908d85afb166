package integration

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"shoal"
	"shoal/internal/dataserve"
	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/tier"
	"shoal/runfile"
	"shoal/swarm"
)

// tuning returns a run of two steps that starts from the model in dir.
func tuning(t *testing.T, dir string) *shoal.RunFile {
	t.Helper()
	run, err := shoal.ParseRunFile(fmt.Appendf(nil, "model: {from: '%s', context: 16}\n"+
		"data: {source: text, path: ../examples/harbour.txt, eval: 4}\n"+
		"train: {steps: 2, batch: 4, microbatch: 1, eval_every: 0}\nmesh: {backups: 0, standby: never}", dir))
	if err != nil {
		t.Fatal(err)
	}
	return &run
}

// cutOff is a transport whose streams of the parent to the first peer break once admitted is set.
type cutOff struct {
	swarm.Transport
	first    *atomic.Value
	admitted *atomic.Bool
}

func (c cutOff) Open(ctx context.Context, peer string, addrs []string, protocol string) (net.Conn, error) {
	conn, err := c.Transport.Open(ctx, peer, addrs, protocol)
	if err == nil && protocol == dataserve.ModelProtocol && peer == c.first.Load() {
		conn = cutStream{conn, c.admitted}
	}
	return conn, err
}

type cutStream struct {
	net.Conn
	cut *atomic.Bool
}

func (c cutStream) Write(p []byte) (int, error) {
	if c.cut.Load() {
		return 0, errors.New("cut off")
	}
	return c.Conn.Write(p)
}

// Of three peers, the second has a copy of the parent. The third gets no weights from the first, so it fetches its part
// from the second.
func TestParentIsFetched(t *testing.T) {
	tier.NeedFull(t)
	const size = 6 << 20 // nearly all in the position table, which costs no computing
	dir := tasktest.Parent(t, runfile.Model{Type: "gpt", Vocab: 320, Context: size / 4 / 32, Dim: 32, Depth: 1, Heads: 2},
		task.BuildModel)
	run := tuning(t, dir)
	want := runTogether(t, shoal.Config{RunFile: run, Cores: 1})[0]
	planning := shoal.PlanConfig{RunFile: run, Peers: 3, Cores: 1, Link: 8e6}
	measureFor(&planning, time.Nanosecond)
	plan, err := shoal.MakePlan(t.Context(), planning)
	if err != nil {
		t.Fatal(err)
	}
	if plan.Parent != "tiny" || plan.DownloadBytes >= size || plan.DownloadSeconds < 2*float64(plan.DownloadBytes)/1e6 {
		t.Errorf("the plan is %+v", plan)
	}

	var first atomic.Value
	var admitted atomic.Bool
	var said notices
	cfgs := peers(3, func(_ int, c *shoal.Config) { c.Cache = "none" })
	cfgs[0].RunFile, cfgs[0].OnSelf = run, func(id string) { first.Store(id) }
	cfgs[1].From = dir
	cfgs[2].OnNotice, cfgs[2].OnLive = said.add, func(*shoal.Live) { admitted.Store(true) }
	hooksOf(&cfgs[2]).WrapTransport = func(t swarm.Transport) swarm.Transport { return cutOff{t, &first, &admitted} }
	got := runTogether(t, cfgs...)[2]
	sameRun(t, want, got)
	const headers = 10_000
	if n := fetched(got); n[1] != 0 || n[2] < size/3 || n[2] > plan.DownloadBytes+headers {
		t.Errorf("the peers fetched %v bytes, the plan says %d", n, plan.DownloadBytes)
	}
	if *got.Parent != *want.Parent || said.count("starting from tiny") != 1 || said.count("fetching this peer's") == 0 {
		t.Errorf("the parent is %v, want %v; notices: %q", got.Parent, want.Parent, said.lines)
	}
}

// fetched returns what each peer fetched of the parent, in ascending order.
func fetched(r *shoal.Report) (bytes []int64) {
	for _, p := range r.Peers {
		bytes = append(bytes, p.ParentBytes)
	}
	slices.Sort(bytes)
	return bytes
}

// otherWeights changes one weight of the model in dir.
func otherWeights(t *testing.T, dir string) string {
	t.Helper()
	path := filepath.Join(dir, "model.safetensors")
	b, err := os.ReadFile(path)
	if err == nil {
		b[len(b)-4] ^= 1
		err = os.WriteFile(path, b, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestJoinerWithAnotherParent(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cfgs := peers(2, nil)
	cfgs[0].RunFile = tuning(t, tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel))
	cfgs[1].From = otherWeights(t, tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel))
	_, errs := runAll(ctx, cancel, cfgs)
	if !strings.Contains(fmt.Sprint(errs[1]), "model.safetensors has different contents") {
		t.Errorf("the joiner ends with %v", errs[1])
	}
}

// A run resumes with its parent or without it, but not with another one.
func TestResumeWithParent(t *testing.T) {
	tier.NeedFull(t)
	dir, kept := tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel), t.TempDir()
	run := tuning(t, dir)
	run.Train.Steps, run.Checkpoint.Every = 3, 2
	cfg := shoal.Config{RunFile: run, Cores: 1, Checkpoint: kept, Resume: true, Listen: loopback}
	want := runTogether(t, cfg)[0]
	sameRun(t, want, runTogether(t, cfg)[0])

	otherWeights(t, dir)
	if _, err := shoal.Run(t.Context(), cfg); !strings.Contains(fmt.Sprint(err), "theirs started from tiny") {
		t.Errorf("with another parent: %v", err)
	}

	run.Model.From = ""
	out := t.TempDir()
	got := runTogether(t, cfg, shoal.Config{Cores: 1, Checkpoint: kept, Cache: "none", Out: out})[1]
	sameRun(t, want, got)
	if _, err := os.Stat(filepath.Join(out, "tokenizer.json")); err != nil || got.ResumedStep != 2 ||
		*got.Parent != *want.Parent {
		t.Errorf("without the parent: resumed from step %d, parent %v, %v", got.ResumedStep, got.Parent, err)
	}

	if err := os.WriteFile(filepath.Join(kept, "parent", "tokenizer_config.json"), []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := shoal.Run(t.Context(), cfg); !strings.Contains(fmt.Sprint(err), "is damaged: tokenizer_config.json") {
		t.Errorf("with a changed tokenizer: %v", err)
	}
}
