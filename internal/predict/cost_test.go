package predict

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"shoal/fsdp"
	"shoal/internal/pretrained"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/kernel"
	"shoal/report"
	"shoal/runfile"
)

var update = flag.Bool("update", false, "rewrite the table in docs/plan.md")

// withoutWeights opens the run that `shoal init` writes for a folder that has only this model's config.json.
func withoutWeights(t *testing.T, m runfile.Model, text string) *task.Task {
	t.Helper()
	dir, config := t.TempDir(), pretrained.Describe(m)
	config["dtype"] = "bfloat16"
	b, err := json.Marshal(config)
	if err := cmp.Or(err, os.WriteFile(filepath.Join(dir, pretrained.ConfigFile), b, 0o600)); err != nil {
		t.Fatal(err)
	}
	d := runfile.Read([]byte(text))
	d.Set("model.from", dir)
	if _, err := task.Choose(t.Context(), d, 1, false); err != nil {
		t.Fatal(err)
	}
	run, err := d.Run()
	if err != nil {
		t.Fatal(err)
	}
	tk, err := Open(t.Context(), run, task.Inputs{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(tk.Close)
	return tk
}

func llama(dim, depth, heads, hidden int, untied bool) runfile.Model {
	return runfile.Model{Type: "llama", Vocab: 128256, Context: 8192, Dim: dim, Depth: depth, Heads: heads, KVHeads: 8,
		Hidden: hidden, Untied: untied, NormEps: 1e-5, RopeTheta: 5e5}
}

// counting counts the multiply-adds of matrix products.
type counting struct {
	kernel.Device
	work *float64
}

func (c counting) MatMul(t kernel.Trans, y, a, b kernel.Buffer, m, n, k int, accumulate bool) {
	*c.work += float64(m) * float64(n) * float64(k)
	c.Device.MatMul(t, y, a, b, m, n, k, accumulate)
}

// The formulas agree with the engine on the bytes of activations, and on the arithmetic of the products.
func TestFormulas(t *testing.T) {
	const tokens = 192
	small := runfile.Model{Type: "llama", Vocab: 320, Context: tokens, Dim: 64, Depth: 4, Heads: 4, KVHeads: 2,
		Hidden: 160, NormEps: 1e-5, RopeTheta: 1e4}
	qwen, wordy := small, small
	qwen.Type, qwen.HeadDim, wordy.Vocab = "qwen3", 32, 4000
	as := func(kind string) runfile.Model {
		m := small
		m.Type = kind
		return m
	}
	gpt := runfile.Model{Type: "gpt", Vocab: 320, Context: tokens, Dim: 64, Depth: 4, Heads: 4}
	for name, c := range map[string]struct {
		model  runfile.Model
		text   string
		budget int64
	}{
		"kept":       {small, "", 1 << 30},
		"half kept":  {small, "", 1200 << 10},
		"recomputed": {small, "mesh: {recompute: always}", 1 << 30},
		"all kept":   {small, "mesh: {recompute: never}", 1},
		"large head": {wordy, "", 1},
		"qwen3":      {qwen, "", 1 << 30},
		"gemma3":     {as("gemma3"), "", 1 << 30},
		"phi3":       {as("phi3"), "", 1 << 30},
		"granite":    {as("granite"), "", 1 << 30},
		"gpt":        {gpt, "", 1},
		"last block": {small, "lora: {rank: 2, layers: 1}", 1 << 30},
		"qlora":      {small, "lora: {rank: 2, base: nf4}", 1},
	} {
		t.Run(name, func(t *testing.T) {
			tk := withoutWeights(t, c.model, "train: {batch: 1}\n"+c.text)
			if tk.Base != nil {
				if err := loadMadeUp(t.Context(), tk.Base); err != nil {
					t.Fatal(err)
				}
			}
			d, err := task.Hardware{Device: "cpu", Cores: 1}.Open(tk.DeviceConfig(1))
			if err != nil {
				t.Fatal(err)
			}
			defer d.Close()
			var products, attempts float64
			e := tk.EngineConfigFor(&tk.EqualViews(1)[0])
			tk.UseDevice(&e, d, counting{d.Device, &products}, 1<<30)
			e.ActivationBudget, e.Trace = c.budget, func(ev fsdp.Event) {
				if ev.Kind == fsdp.TraceLoad {
					attempts++
				}
			}
			if _, err := fsdp.Rehearse(t.Context(), e, 0, nil, nil); err != nil {
				t.Fatal(err)
			}
			w, err := newWorkload(tk, 1, 1)
			if err != nil {
				t.Fatal(err)
			}
			got, want := w.activations(c.budget), d.Meter().Peak(kernel.Activations)
			if math.Abs(float64(got)/float64(want)-1) > 0.1 {
				t.Errorf("%d bytes of activations, but the engine has %d", got, want)
			}
			// Without attention, and without the cost of a pass, the products are left.
			work, _ := w.cost(share{{rows: tokens - task.PassTokens}}, c.budget*(tokens-task.PassTokens)/tokens)
			if want := products / attempts; math.Abs(work/want-1) > 0.05 {
				t.Errorf("%.0f multiply-adds, but the engine has %.0f", work, want)
			}
		})
	}
}

// A part is small whatever the model's shape, and scaling it up gives the time of the whole.
func TestPart(t *testing.T) {
	for name, m := range map[string]runfile.Model{
		"70B": llama(8192, 80, 64, 28672, true), "thin": llama(256, 100, 8, 512, false),
		"two heads": {Type: "gpt", Vocab: 50257, Context: 1024, Dim: 8192, Depth: 200, Heads: 2},
	} {
		tk, cfg := withoutWeights(t, m, "{}"), &Config{Hardware: task.Hardware{Cores: 1}, Peers: 2, Here: 1}
		w, err := newWorkload(tk, 2, 1)
		if err != nil {
			t.Fatal(err)
		}
		part, err := w.part(t.Context(), tk, cfg)
		if err != nil {
			t.Fatal(err)
		}
		small, err := newWorkload(part, 2, 1)
		if err != nil {
			t.Fatal(err)
		}
		work := small.microbatch(1 << 30)
		if need := task.Need(part, part.EqualViews(2)); need > mostBytes/2 || work > 1.5*mostWork {
			t.Errorf("%s: the part needs %d bytes and %g multiply-adds", name, need, work)
		}
		// On a machine that takes a nanosecond for a multiply-add, and a microsecond for each parameter:
		seconds := func(t *task.Task, w *workload) float64 {
			return 1e-9*w.step(1<<30) + 1e-6*float64(t.Layout().Parameters())
		}
		r := Rehearsal{Share: 2, Step: seconds(part, small), microbatch: 1e-9 * work}
		if r.scale(tk, part, w.step(1<<30), work); math.Abs(r.Step/seconds(tk, w)-1) > 1e-6 {
			t.Errorf("%s: a step takes %v s, want %v", name, r.Step, seconds(tk, w))
		}
	}
}

// The table in docs/plan.md has the figures that `shoal plan` prints.
func TestWhatFitsWhere(t *testing.T) {
	const header = "| model | QLoRA or LoRA, least | QLoRA, base in memory | LoRA, base in memory | " +
		"all, 1 peer | all, 4 | all, 8 | all, 32 |\n| --- | ---: | ---: | ---: | ---: | ---: | ---: | ---: |\n"
	table := ""
	for _, c := range []struct {
		name  string
		model runfile.Model
	}{
		{"Llama 3.2 1B", llama(2048, 16, 32, 8192, false)}, {"Llama 3.2 3B", llama(3072, 28, 24, 8192, false)},
		{"Llama 3 8B", llama(4096, 32, 32, 14336, true)}, {"Llama 3 70B", llama(8192, 80, 64, 28672, true)},
	} {
		plan := func(lora string, peers int) Memory {
			tk := withoutWeights(t, c.model, "model: {context: 512}\n"+lora)
			w, err := newWorkload(tk, peers, 1)
			if err != nil {
				t.Fatal(err)
			}
			return w.memory(tk, task.Need(tk, tk.EqualViews(peers)), 1<<30, tk.Base.Size())
		}
		qlora, lora := plan("lora: {base: nf4}", 4), plan("lora: {rank: 8}", 4)
		table += "| " + c.name
		for _, offer := range []int64{max(qlora.Least, lora.Least), qlora.BaseOffer, lora.BaseOffer,
			plan("", 1).Least, plan("", 4).Least, plan("", 8).Least, plan("", 32).Least} {
			table += fmt.Sprintf(" | %s", report.Bytes(setting.RoundUp(offer)))
		}
		table += " |\n"
	}
	path := tasktest.Path(t, "docs/plan.md")
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, found := strings.Cut(string(page), header)
	old, after, _ := strings.Cut(rest, "\n\n")
	if found && *update {
		if err := os.WriteFile(path, []byte(before+header+table+"\n"+after), 0o600); err != nil {
			t.Fatal(err)
		}
	} else if old+"\n" != table {
		t.Errorf("docs/plan.md is out of date: run `go test ./internal/predict -run WhatFitsWhere -update`\n%s", table)
	}
}

func TestRoundUp(t *testing.T) {
	for bytes, want := range map[int64]string{1 << 20: "1.00 MiB", 1<<20 + 1: "1.01 MiB", 218 << 20: "218 MiB",
		1001 << 20: "0.98 GiB", 1004 << 20: "0.99 GiB", 10<<30 + 1: "10.1 GiB", 141<<30 + 1<<20: "142 GiB"} {
		if got := report.Bytes(setting.RoundUp(bytes)); got != want {
			t.Errorf("%d bytes are shown as %s, want %s", bytes, got, want)
		}
	}
}
