package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"shoal"
	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/speed"
	"shoal/internal/testing/tier"
	"shoal/runfile"
)

// near reports whether got equals want within a relative tolerance.
func near(got, want, tolerance float64) bool { return math.Abs(got-want) <= tolerance*want }

// TestPlanOfBytes compares predicted memory and traffic with real runs. A busy machine makes peers seem unequal, so the
// cases with more than two peers use formats in which work is dealt evenly, regardless of speed.
func TestPlanOfBytes(t *testing.T) {
	tier.NeedFull(t)
	for _, c := range []struct {
		strategy string
		peers    int
		packing  string
		reduce   string
	}{
		{"fsdp", 1, "off", "fixed32"}, {"fsdp", 2, "off", "fixed32"}, {"fsdp", 3, "on", "fp32"}, {"fsdp", 4, "off", "fp32"},
		{"zero2", 2, "off", "fixed32"}, {"zero2", 4, "on", "fp32"},
		{"zero1", 2, "off", "fixed32"}, {"zero1", 3, "off", "bf16"},
		{"ddp", 1, "off", "fixed32"}, {"ddp", 2, "on", "fixed16"}, {"ddp", 4, "off", "fp32"},
	} {
		t.Run(fmt.Sprintf("%s, %d peers, packing %s, %s", c.strategy, c.peers, c.packing, c.reduce), func(t *testing.T) {
			run := runfile.Default()
			run.Model.Depth, run.Train.Steps, run.Train.Microbatch, run.Train.Warmup, run.Data.Eval = 6, 4, 4, 1, 64
			run.Mesh.Strategy, run.Wire.Packing, run.Precision.Reduce = c.strategy, c.packing, c.reduce
			tk, err := task.New(t.Context(), run, task.Inputs{})
			if err != nil {
				t.Fatal(err)
			}
			planned := tk.Forecast(tk.EqualViews(c.peers))
			r := runTogether(t, peers(c.peers, func(i int, cfg *shoal.Config) {
				if i == 0 {
					cfg.RunFile = &run
				}
			})...)[0]
			rest, received := r.Measured()
			if !near(rest, float64(planned.Rest), 0.05) {
				t.Errorf("a peer held %.0f bytes at rest, planned %d", rest, planned.Rest)
			}
			if want := planned.Run / float64(r.Steps); !near(received, want, 0.05) {
				t.Errorf("a peer received %.0f bytes a step before packing, planned %.0f: %+.1f%%",
					received, want, 100*(received/want-1))
			}
			if r.Plan == nil || r.Plan.Step != nil || int64(r.Plan.Rest.Planned) != planned.Rest ||
				!near(r.Plan.Received.Planned, planned.Run/float64(r.Steps), 0.001) {
				t.Errorf("the report compares with %+v, want %+v", r.Plan, planned)
			}
		})
	}
}

// smallPlan returns the settings for a quick plan of the small run.
func smallPlan(change func(*shoal.PlanConfig)) shoal.PlanConfig {
	c := shoal.PlanConfig{RunFile: tasktest.Small(), Peers: 2, Cores: 1, Memory: 1 << 30}
	measureFor(&c, 50*time.Millisecond)
	if change != nil {
		change(&c)
	}
	return c
}

func TestMakePlan(t *testing.T) {
	even := tasktest.Small()
	even.Precision.Reduce = "fp32" // so that work is dealt evenly
	run := runTogether(t, peers(2, func(i int, c *shoal.Config) {
		if i == 0 {
			c.RunFile = even
		}
	})...)[0]
	p, err := shoal.MakePlan(t.Context(), smallPlan(func(c *shoal.PlanConfig) { c.RunFile, c.Here = even, 2 }))
	if err != nil {
		t.Fatal(err)
	}
	if p.ModelParameters != run.ModelParameters || p.Microbatches != 4 || p.Share != 2 || p.Backups != 1 ||
		p.Backend != run.Peers[0].Backend {
		t.Errorf("planned %+v", p)
	}
	if p.NetworkSeconds != nil || p.StepSeconds != p.ComputeSeconds ||
		!near(p.SamplesPerSecond*p.StepSeconds, 16, 1e-9) || p.StepSeconds <= 0 {
		t.Errorf("times without a network: %+v", p)
	}
	for _, r := range run.Peers {
		rest := float64(r.ParameterBytes + r.GradientBytes + r.OptimizerBytes + r.BackupBytes)
		most := rest + float64(r.GatheredPeakBytes+r.GradientPeakBytes-r.GradientBytes+r.ActivationPeakBytes)
		if !near(rest, float64(p.RestBytes), 0.05) || float64(p.PeakBytes) < 0.7*most || float64(p.PeakBytes) > 1.5*most {
			t.Errorf("rank %d held %.0f bytes at rest and %.0f at most, planned %d and %d",
				r.Rank, rest, most, p.RestBytes, p.PeakBytes)
		}
	}
	text, err := json.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}
	back := new(shoal.Plan)
	if err := json.Unmarshal(text, back); err != nil || *back != *p {
		t.Errorf("the plan comes back as %+v, %v", back, err)
	}
	for name, spoil := range map[string]func(*shoal.Plan){
		"no time":  func(p *shoal.Plan) { p.StepSeconds = 0 },
		"ages":     func(p *shoal.Plan) { p.StepSeconds = 1e300 },
		"nothing":  func(p *shoal.Plan) { p.RestBytes = 0 },
		"negative": func(p *shoal.Plan) { p.RunTraffic = -5 },
	} {
		if spoil(back); back.Check(even, 2) == nil {
			t.Errorf("a damaged plan was accepted: %s", name)
		}
		*back = *p
	}
	other := *even
	other.Train.Batch++
	for why, err := range map[string]error{
		"run": p.Check(&other, 2), "peers": p.Check(even, 3), "version": new(shoal.Plan).Check(even, 2),
	} {
		if err == nil {
			t.Errorf("a plan with the wrong %s was accepted", why)
		}
	}
	if err := p.Check(even, 2); err != nil {
		t.Errorf("the run's own plan was refused: %v", err)
	}
}

// On a slow link, the transfer time determines the step time.
func TestPlanOfSlowLink(t *testing.T) {
	speed.Mark(t)
	p, err := shoal.MakePlan(t.Context(), smallPlan(func(c *shoal.PlanConfig) {
		c.RunFile.Mesh.Backups = 0 // otherwise both peers would hold everything
		c.Link, c.Latency = 1e5, 10*time.Millisecond
	}))
	if err != nil {
		t.Fatal(err)
	}
	bytes := float64(8*p.StepTraffic) / 1e5
	if !near(*p.NetworkSeconds, bytes, 1e-3) {
		t.Errorf("%d bytes at 100 kbit a second take %v s, want %v", p.StepTraffic, *p.NetworkSeconds, bytes)
	}
	// Add headers, the first unit's latency, and four messages at the end. The link also idles during the update and a
	// part of the computing. Those are measured, and each takes at most the compute time.
	least := 1.05*bytes + 0.05
	if most := 1.001*least + 2*p.ComputeSeconds; p.StepSeconds < least || p.StepSeconds > most {
		t.Errorf("a step takes %v s, want %v to %v", p.StepSeconds, least, most)
	}
	speed.Limit(t, near(p.StepSeconds, least, 0.01), "a step takes %v s, want within 1%% of %v", p.StepSeconds, least)
}

// Planning works with fewer microbatches than peers, and with too many peers to give each its own streams.
func TestPlanOfMany(t *testing.T) {
	tier.NeedFull(t)
	for _, c := range []struct{ peers, here, batch int }{{2, 1, 4}, {3, 2, 4}, {5, 5, 8}, {32, 1, 16}, {20, 20, 100}} {
		p, err := shoal.MakePlan(t.Context(), smallPlan(func(cfg *shoal.PlanConfig) {
			cfg.Peers, cfg.Here, cfg.RunFile.Train.Batch, cfg.Memory = c.peers, c.here, c.batch, 0
		}))
		if err != nil {
			t.Errorf("%+v: %v", c, err)
			continue
		}
		m := (c.batch + 3) / 4
		want := (m + c.peers - 1) / c.peers
		if p.Microbatches != m || p.Share != want || p.LimitBytes != task.SpareMemory(c.here) {
			t.Errorf("%+v: planned %+v, want %d of %d microbatches and %d bytes", c, p, want, m, task.SpareMemory(c.here))
		}
	}
}

func TestPlanRefuses(t *testing.T) {
	for field, change := range map[string]func(*shoal.PlanConfig){
		"peers":   func(c *shoal.PlanConfig) { c.Peers = 99 },
		"here":    func(c *shoal.PlanConfig) { c.Here = 3 },
		"here ":   func(c *shoal.PlanConfig) { c.Here = -1 },
		"cores":   func(c *shoal.PlanConfig) { c.Cores = -1 },
		"cores ":  func(c *shoal.PlanConfig) { c.Cores = task.AllCores() + 1 },
		"memory":  func(c *shoal.PlanConfig) { c.Memory = -1 },
		"kernel":  func(c *shoal.PlanConfig) { c.Kernel = "abacus" },
		"link":    func(c *shoal.PlanConfig) { c.Link = -1 },
		"latency": func(c *shoal.PlanConfig) { c.Link, c.Latency = 1e6, -1 },
		"":        func(c *shoal.PlanConfig) { c.RunFile.Model.Type, c.RunFile.Data.Source = "custom", "custom" },
	} {
		_, err := shoal.MakePlan(t.Context(), smallPlan(change))
		var wrong *shoal.ConfigError
		if !errors.As(err, &wrong) || wrong.Field != strings.TrimSpace(field) {
			t.Errorf("%s: error %v", field, err)
		}
	}
}

// A model that is larger than any machine gets an answer too.
func TestPlanOfHugeModel(t *testing.T) {
	tier.NeedFull(t)
	p, err := shoal.MakePlan(t.Context(), smallPlan(func(c *shoal.PlanConfig) {
		c.RunFile.Model.Dim, c.RunFile.Model.Depth = 8192, 1024
	}))
	if err != nil {
		t.Fatal(err)
	}
	if p.Fits || !p.Scaled || p.OfferBytes < 12*p.ModelParameters || p.PeakBytes <= p.NeedBytes || p.StepSeconds <= 0 {
		t.Errorf("planned %+v", p)
	}
}

// The plan of uneven chats has the peak of the step with the longest, wherever that is. Its ranking counts downloads.
func TestPlanOfChats(t *testing.T) {
	tier.NeedFull(t)
	var chats strings.Builder
	for i := range 20 {
		words := map[bool]int{true: 480, false: 3}[i == 7]
		fmt.Fprintf(&chats, `{"messages": [{"role": "user", "content": "%d?"}, {"role": "assistant", "content": "a%s"}]}`+
			"\n", i, strings.Repeat(" a", words))
	}
	path := filepath.Join(t.TempDir(), "chats.jsonl")
	if err := os.WriteFile(path, []byte(chats.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	run, err := shoal.ParseRunFile(fmt.Appendf(nil, "model: {from: %q}\nlora: {rank: 2}\n"+
		"data: {source: chat, path: %q, eval: 0}\ntrain: {steps: 9, batch: 2}",
		tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel), path))
	if err != nil {
		t.Fatal(err)
	}
	want := runTogether(t, shoal.Config{RunFile: &run, Cores: 1})[0].Peers[0].ActivationPeakBytes
	plan := func(peers int, link float64) *shoal.Plan {
		p, err := shoal.MakePlan(t.Context(), smallPlan(func(c *shoal.PlanConfig) {
			c.RunFile, c.Peers, c.Link = &run, peers, link
		}))
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	p := plan(1, 0)
	if got := p.PeakBytes - p.NeedBytes - p.BaseHeldBytes; !near(float64(got), float64(want), 0.1) ||
		p.PassSteps != 9 || p.LongestSample < 480 {
		t.Errorf("%d bytes of activations, but the run had %d; planned %+v", got, want, p)
	}
	p = plan(3, 1e6)
	if o := p.Options.Sharded; p.DownloadBytes <= p.BaseBytes || o.DownloadSeconds != p.DownloadSeconds ||
		!near(o.Seconds, 9*p.StepSeconds+p.DownloadSeconds, 1e-9) || p.Options.Alone.DownloadSeconds != 0 {
		t.Errorf("with three peers: %+v", p)
	}
}

// A plan fits only if the offered memory covers the peak.
func TestPlanFits(t *testing.T) {
	for _, memory := range []int64{1 << 20, 1 << 30} {
		p, err := shoal.MakePlan(t.Context(), smallPlan(func(c *shoal.PlanConfig) {
			c.RunFile.Model.Dim, c.Memory = 64, memory
		}))
		if err != nil {
			t.Fatal(err)
		}
		want := memory >= max(p.PeakBytes, p.NeedBytes)
		if p.Fits != want || p.Fits != (memory > 1<<20) || p.LimitBytes != memory {
			t.Errorf("%d bytes offered, %d at most, %d needed: fits %v", memory, p.PeakBytes, p.NeedBytes, p.Fits)
		}
	}
}

// TestPlanOfPacking compares the predicted compression with a real run.
func TestPlanOfPacking(t *testing.T) {
	tier.NeedFull(t)
	run := tasktest.Small()
	run.Wire.Packing = "on"
	sent, packed := int64(0), int64(0)
	for _, p := range runTogether(t, peers(2, func(i int, c *shoal.Config) {
		if i == 0 {
			c.RunFile = run
		}
	})...)[0].Peers {
		sent, packed = sent+p.PayloadRawBytes, packed+p.PayloadWireBytes
	}
	p, err := shoal.MakePlan(t.Context(), smallPlan(func(c *shoal.PlanConfig) { c.RunFile = run }))
	if err != nil {
		t.Fatal(err)
	}
	if want := float64(packed) / float64(sent); !near(p.Packed, want, 0.1) || p.Packed > 0.95 {
		t.Errorf("packed to %.3f, planned %.3f", want, p.Packed)
	}
	// With packing: auto, parts under 64 KiB are never packed. Larger parts are packed on a slow link.
	for link, want := range map[float64]bool{0: false, 1e6: true, 1e13: false} {
		large := *tasktest.Small()
		large.Model.Dim, large.Mesh.Backups = 128, 0
		p, err := shoal.MakePlan(t.Context(), smallPlan(func(c *shoal.PlanConfig) { c.RunFile, c.Link = &large, link }))
		if err != nil {
			t.Fatal(err)
		}
		if got := p.Packed < 1; got != want {
			t.Errorf("at %g bits a second it is packed to %.3f", link, p.Packed)
		}
	}
}
