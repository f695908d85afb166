//go:build unix

package e2e

import (
	"bytes"
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"shoal"
	"shoal/cmd/shoal/internal/cli"
	"shoal/internal/testing/need"
	"shoal/internal/testing/speed"
	"shoal/internal/testing/tier"
	"shoal/runfile"
	"shoal/testnet"
)

// TestPlan plans a run, trains it, and checks that the report compares the two.
func TestPlan(t *testing.T) {
	tier.NeedFull(t)
	dir := t.TempDir()
	file, plan := filepath.Join(dir, "run.yaml"), filepath.Join(dir, "plan.json")
	if err := os.WriteFile(file, runfile.Marshal(*smallRun(12)), 0o600); err != nil {
		t.Fatal(err)
	}
	text := shoalOut(t, "plan", file, "--peers", "2", "--here", "2", "--cores", "1", "--json")
	p := new(shoal.Plan)
	if err := json.Unmarshal([]byte(text), p); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(plan, inPowerShell(text), 0o600); err != nil {
		t.Fatal(err)
	}
	out := shoalOut(t, "testnet", "--run", file, "--peers", "2", "--plan", plan, "--report", filepath.Join(dir, "report"))
	if !strings.Contains(out, "\nplan        a step took ") {
		t.Errorf("the plan is not in %q", out)
	}
	text = shoalOut(t, "testnet", "--run", file, "--peers", "2", "--plan", plan,
		"--report", filepath.Join(dir, "report"), "--json")
	r := new(shoal.Report)
	if err := json.Unmarshal([]byte(text), r); err != nil {
		t.Fatal(err)
	}
	if r.Plan == nil || r.Plan.Step == nil || r.Plan.Step.Planned != p.StepSeconds ||
		r.Plan.Step.Measured != r.StepSeconds() || int64(r.Plan.Rest.Planned) != p.RestBytes {
		t.Errorf("the report compares %+v, the plan is %+v", r.Plan, p)
	}
	page, err := os.ReadFile(filepath.Join(dir, "report", "report.html"))
	if err != nil || !strings.Contains(string(page), "Time of a step") {
		t.Errorf("report.html lacks the plan (%v)", err)
	}
	r.Planned(float64(p.RestBytes)/2, 1, 1)
	if got := *r.Plan; got.Rest.Off() != 1 || got.Received.Planned != 1 || got.Step.Planned != 1 {
		t.Errorf("another plan is compared as %+v", got)
	}
	for want, args := range map[string][]string{
		"--plan: " + plan + ": it was made for 2 peers, but this run starts with 3": {"testnet", "--run", file,
			"--peers", "3", "--plan", plan},
		"--plan: " + plan + ": it was made for another run file": {"up", "-", "--peers", "2", "--plan", plan},
		"--plan: " + file + " is not a plan":                     {"up", file, "--plan", file},
	} {
		var stdout, stderr bytes.Buffer
		code := cli.Run(t.Context(), args, strings.NewReader("name: other"), &stdout, &stderr)
		if code != exitWrongInput || !strings.Contains(stderr.String(), want) {
			t.Errorf("%q: exit code %d, stderr %q, want %q", args, code, stderr.String(), want)
		}
	}
}

// For peers that share this machine, the median step time of three runs is within 25% of the plan. Two peers have one
// core each, and four have half a core each.
func TestPlanSpeed(t *testing.T) {
	speed.Only(t)
	if runtime.GOMAXPROCS(0) < 2 {
		need.Skip(t, "two cores", "GOMAXPROCS is 1")
	}
	file := filepath.Join(t.TempDir(), "run.yaml")
	run := runfile.Default()
	run.Train.Steps, run.Data.Eval = 60, 0
	if err := os.WriteFile(file, runfile.Marshal(run), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, peers := range []int{2, 4} {
		p := new(shoal.Plan)
		n := strconv.Itoa(peers)
		text := shoalOut(t, "plan", file, "--peers", n, "--here", n, "--cores", "1", "--json")
		if err := json.Unmarshal([]byte(text), p); err != nil {
			t.Fatal(err)
		}
		var took []float64
		for range 3 {
			r := runTestnet(t, testnet.Config{RunFile: &run, Peers: peers, Cores: 2})
			r.Planned(0, 0, p.StepSeconds)
			took = append(took, r.Plan.Step.Measured)
		}
		slices.Sort(took)
		off := took[1]/p.StepSeconds - 1
		t.Logf("%d peers: planned %s, measured %s, %s and %s: %+.0f%%",
			peers, seconds(p.StepSeconds), seconds(took[0]), seconds(took[1]), seconds(took[2]), 100*off)
		if math.Abs(off) > 0.25 {
			t.Errorf("%d peers: a step took %s, planned %s", peers, seconds(took[1]), seconds(p.StepSeconds))
		}
	}
}

func TestPlanSaysSlowerThanOne(t *testing.T) {
	tier.NeedFull(t)
	has(t, shoalOut(t, "plan", "../../../examples/small.yaml", "--peers", "4", "--link", "1Mbit", "--latency", "1s"),
		"4 peers are slower than one: ")
}

// A tiny model needs less memory than a peer is allowed to offer.
func TestPlanAdvisesAValidOffer(t *testing.T) {
	tier.NeedFull(t)
	out := shoalOut(t, "plan", "../../../examples/small.yaml", "--peers", "2")
	if want := "offer at least 1.00 MiB"; !strings.Contains(out, want) {
		t.Errorf("want %q in\n%s", want, out)
	}
}

// Qwen2.5-72B can be set up and planned before its weights are downloaded. Only adapters can be trained.
func TestPlanWithoutWeights(t *testing.T) {
	tier.NeedFull(t)
	dir := filepath.Join(t.TempDir(), "qwen")
	if err := os.CopyFS(dir, os.DirFS("../../../testdata/hf/tokenizer")); err != nil {
		t.Fatal(err)
	}
	write := func(name, text string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	write("config.json", `{"model_type": "qwen2", "hidden_size": 8192, "intermediate_size": 29568, "vocab_size": 152064,
		"num_attention_heads": 64, "num_key_value_heads": 8, "num_hidden_layers": 80, "max_position_embeddings": 32768,
		"tie_word_embeddings": false, "torch_dtype": "bfloat16"}`)
	write("model.safetensors.index.json", `{"weight_map": {"lm_head.weight": "model-00037-of-00037.safetensors"}}`)
	for _, c := range []struct {
		flag, file, refusal string
		plan                []string
	}{
		{"--lora", "base: bf16", "the weights are missing: download",
			[]string{" 135 GiB  read from disk", "this is enough", "one pass over", "start yet: the weights are missing"}},
		{"--lora=false", "untied: true", "the weights are missing: download",
			[]string{" 72.7G", "TOO LITTLE", "plan more peers", "start yet: the weights are missing"}},
	} {
		text := shoalOut(t, "init", "--from", dir, "--data", "chat:../../../examples/log.jsonl", c.flag)
		has(t, text, c.file)
		file := write("run.yaml", text)
		out := shoalOut(t, "plan", file, "--memory", "16GiB", "--device", "cpu")
		for _, want := range c.plan {
			has(t, out, want)
		}
		var stdout, stderr bytes.Buffer
		code := cli.Run(t.Context(), withoutModel([]string{"up", file}), strings.NewReader(""), &stdout, &stderr)
		if said := stderr.String(); code != exitWrongInput || !strings.Contains(said, c.refusal) ||
			strings.Count(said, "\n") != 1 {
			t.Errorf("up with %s: exit code %d, stderr %q", c.flag, code, said)
		}
	}
}
