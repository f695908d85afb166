//go:build unix

package main

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"

	"shoal"
	"shoal/internal/testing/need"
	"shoal/internal/testing/speed"
	"shoal/runfile"
	"shoal/testnet"
)

func TestBitRate(t *testing.T) {
	for _, tc := range []struct {
		text string
		want float64 // 0 means refused
		back string
	}{
		{"100Mbit", 1e8, "100Mbit"}, {"1Gbit/s", 1e9, "1Gbit"}, {"1.5 Mbit", 1.5e6, "1.5Mbit"}, {"10MB", 8e7, "80Mbit"},
		{"56kbit", 56e3, "56kbit"}, {"300bit", 300, "300bit"}, {"2GB/s", 16e9, "16Gbit"}, {"1e3kbit", 1e6, "1Mbit"},
		{"100B", 800, "800bit"},
		{"fast", 0, ""}, {"", 0, ""}, {"100", 0, ""}, {"100Mb", 0, ""}, {"-1Mbit", 0, ""}, {"0Mbit", 0, ""},
		{"nanMbit", 0, ""}, {"infGbit", 0, ""}, {"1e300Gbit", 0, ""},
		{"Mbit", 0, ""}, {"0x1pMbit", 0, ""}, {"1_0Mbit", 0, ""},
	} {
		var r bitRate
		err := r.Set(tc.text)
		if tc.want == 0 {
			if err == nil || r != 0 {
				t.Errorf("%q was read as %v", tc.text, float64(r))
			}
			continue
		}
		if err != nil || float64(r) != tc.want || r.String() != tc.back {
			t.Errorf("%q was read as %v (%s, %v), want %v (%s)", tc.text, float64(r), r.String(), err, tc.want, tc.back)
		}
	}
}

// shoalOut runs the program in this process and returns its standard output.
func shoalOut(t *testing.T, args ...string) string {
	t.Helper()
	var stdout, stderr bytes.Buffer
	if code := run(t.Context(), withoutModel(args), strings.NewReader(""), &stdout, &stderr); code != exitOK {
		t.Fatalf("%q: exit code %d, stderr %q", args, code, stderr.String())
	}
	return stdout.String()
}

// inPowerShell encodes text as Windows PowerShell 5 does for redirected output: UTF-16 with a byte order mark.
func inPowerShell(text string) []byte {
	b := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(strings.ReplaceAll(text, "\n", "\r\n"))) {
		b = binary.LittleEndian.AppendUint16(b, unit)
	}
	return b
}

// TestPlan plans a run, trains it, and checks that the report compares the two.
func TestPlan(t *testing.T) {
	skipShort(t)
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
		code := run(t.Context(), args, strings.NewReader("name: other"), &stdout, &stderr)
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
			comparePlan(r, p)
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

func TestPrintPlan(t *testing.T) {
	network := 123.4
	for _, p := range []shoal.Plan{
		{Name: "digits", Model: "vision transformer, 12 blocks of width 64, images of 28 x 28", Strategy: "fsdp",
			Backups: 1, Peers: 4,
			Here: 1, Microbatches: 8, Share: 2, Fits: true, Backend: "cpu/avx512", Cores: 2, StepSeconds: 0.0012},
		{Name: strings.Repeat("n", 30), Model: "GPT, 1024 blocks of width 16384, context 65536", Strategy: "zero2",
			Backups: 8, Peers: 32, Here: 32,
			ModelParameters: 3e12, RestBytes: 1 << 50, PeakBytes: 1 << 50, NeedBytes: 1 << 50, LimitBytes: 1 << 50,
			StepTraffic: 1 << 50, RunTraffic: 1 << 50, Microbatches: 65536, Share: 65536,
			Backend: "cpu/generic", Cores: 4096, LinkBits: 1e15,
			NetworkSeconds: &network, StepSeconds: 1234.5, SamplesPerSecond: 1e9},
	} {
		var b strings.Builder
		if err := printPlan(&b, &p); err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(b.String()) {
			if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > 80 {
				t.Errorf("a line of %d columns: %q", n, line)
			}
		}
		if strings.Contains(b.String(), "TOO LITTLE") == p.Fits ||
			strings.Contains(b.String(), "--link") != (p.NetworkSeconds == nil) {
			t.Errorf("printed %s", b.String())
		}
	}
}

func TestPlanSaysSlowerThanOne(t *testing.T) {
	skipShort(t)
	has(t, shoalOut(t, "plan", "../../examples/small.yaml", "--peers", "4", "--link", "1Mbit", "--latency", "1s"),
		"4 peers are slower than one: ")
	for alone, want := range map[float64]bool{0: false, 1100: false, 1300: true} {
		var b strings.Builder
		err := printPlan(&b, &shoal.Plan{Peers: 2, SamplesPerSecond: 1200, AloneSamplesPerSecond: alone})
		if err != nil || strings.Contains(b.String(), "slower than one: 1200 samples a second, and ") != want {
			t.Errorf("%v: %s", err, &b)
		}
	}
}

func TestPlanCountsTheDownload(t *testing.T) {
	p := &shoal.Plan{Peers: 3, Steps: 12, PassSteps: 12, StepSeconds: 10, DownloadBytes: 1 << 28, DownloadSeconds: 240}
	p.Options.Alone = shoal.PlanOption{Mode: "alone", Steps: 12, Seconds: 180}
	p.Options.Sharded = shoal.PlanOption{Mode: "sharded", Steps: 12, Seconds: 360, DownloadSeconds: 240}
	var b strings.Builder
	if err := printPlan(&b, p); err != nil {
		t.Fatal(err)
	}
	has(t, b.String(), "6.0 minutes  12 steps, and the download")
	has(t, b.String(), "Start without --peers")
}

// A tiny model needs less memory than a peer is allowed to offer.
func TestPlanAdvisesAValidOffer(t *testing.T) {
	skipShort(t)
	out := shoalOut(t, "plan", "../../examples/small.yaml", "--peers", "2")
	if want := "offer at least 1.00 MiB"; !strings.Contains(out, want) {
		t.Errorf("want %q in\n%s", want, out)
	}
}

// Qwen2.5-72B can be set up and planned before its weights are downloaded. Only adapters can be trained.
func TestPlanWithoutWeights(t *testing.T) {
	skipShort(t)
	dir := filepath.Join(t.TempDir(), "qwen")
	if err := os.CopyFS(dir, os.DirFS("../../testdata/hf/tokenizer")); err != nil {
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
		text := shoalOut(t, "init", "--from", dir, "--data", "chat:../../examples/log.jsonl", c.flag)
		has(t, text, c.file)
		file := write("run.yaml", text)
		out := shoalOut(t, "plan", file, "--memory", "16GiB", "--device", "cpu")
		for _, want := range c.plan {
			has(t, out, want)
		}
		var stdout, stderr bytes.Buffer
		code := run(t.Context(), withoutModel([]string{"up", file}), strings.NewReader(""), &stdout, &stderr)
		if said := stderr.String(); code != exitWrongInput || !strings.Contains(said, c.refusal) ||
			strings.Count(said, "\n") != 1 {
			t.Errorf("up with %s: exit code %d, stderr %q", c.flag, code, said)
		}
	}
}
