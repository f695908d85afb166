//go:build unix

package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"shoal"
	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/speed"
	"shoal/internal/testing/tier"
	"shoal/runfile"
	"shoal/testnet"
)

const logChats = "chat:../../../examples/log.jsonl"

// initFrom returns the run that `shoal init --from` prints.
func initFrom(t *testing.T, parent string, flags ...string) *shoal.RunFile {
	t.Helper()
	code, stdout, stderr := command(t, append([]string{"init", "--from", parent}, flags...)...)
	run, err := runfile.Parse([]byte(stdout))
	if code != exitOK || err != nil {
		t.Fatalf("exit code %d, %v, stderr %s", code, err, stderr)
	}
	return &run
}

// upAlone trains a run on one peer and returns its report.
func upAlone(t *testing.T, run *shoal.RunFile, flags ...string) *shoal.Report {
	t.Helper()
	code, stdout, stderr := command(t, append([]string{"up", writeRun(t, run), "--json", "--cores", "1",
		"--page", "none", "--listen", "127.0.0.1:0"}, flags...)...)
	r := new(shoal.Report)
	if err := json.Unmarshal([]byte(stdout), r); code != exitOK || err != nil {
		t.Fatalf("exit code %d, %v, stderr %s", code, err, stderr)
	}
	return r
}

func TestInitFrom(t *testing.T) {
	dir := tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel)
	got := initFrom(t, dir, "--data", logChats)
	want, err := runfile.Parse(fmt.Appendf(nil, `
name: log
model: {type: llama, from: %q, dim: 16, depth: 2, heads: 2, kv_heads: 1, head_dim: 8, hidden: 32, vocab: 320,
  positions: 512, context: 144}
data: {source: chat, path: %q, eval: 16}
train: {steps: 90, batch: 4, microbatch: 1, lr: 1e-3, warmup: 9, weight_decay: 0, eval_every: 10}
precision: {params: fp32}`, dir, tasktest.Path(t, "examples/log.jsonl")))
	if err != nil || *got != want {
		t.Errorf("got %+v\nwant %+v, %v", *got, want, err)
	}
}

// The flags set the length of the run and of its samples, and init says how long that takes.
func TestInitLength(t *testing.T) {
	dir := tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel)
	code, stdout, stderr := command(t, "init", "--from", dir, "--data", logChats, "--peers", "3", "--epochs", "2",
		"--context", "200")
	run, err := runfile.Parse([]byte(stdout))
	if train := run.Train; code != exitOK || err != nil || train.Batch != 6 || train.Steps != 120 || train.Epochs != 0 ||
		run.Model.Context != 200 || !regexp.MustCompile(`120 steps in about \d.* on 3 machines`).MatchString(stderr) {
		t.Errorf("exit code %d, %v, %+v, stderr %s", code, err, train, stderr)
	}
	if out := shoalOut(t, "init", "--epochs", "0.5", "--batch", "100"); !strings.Contains(out, " steps: 300 ") {
		t.Errorf("half of 60,000 digits:\n%s", out)
	}
	if code, _, stderr := command(t, "init", "--epochs", "1", "--steps", "1"); code != exitWrongInput ||
		!strings.Contains(stderr, "leave one out") {
		t.Errorf("exit code %d, %s", code, stderr)
	}
}

func TestInitFromWithLittleText(t *testing.T) {
	run := initFrom(t, tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel), "--data", tasktest.WriteFiles(t, "text"))
	if train := run.Train; run.Model.Context != 256 || train.Steps != 10 || train.Warmup != 1 || train.Batch != 4 {
		t.Errorf("got %+v", run)
	}
}

// A run file needs only the parent model's path, which is relative to the file.
func TestFromInRunFile(t *testing.T) {
	dir := tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel)
	file := filepath.Join(dir, "..", "run.yaml")
	for keys, want := range map[string]string{
		"from: tiny, dim: 16, head_dim: 0": "",
		"from: tiny, dim: 32":              "line 1: model.dim: is 32, but the model to start from has 16",
		"from: tiny, type: gpt":            "line 1: model.type: is gpt, but the model to start from has llama",
		"from: tiny, untied: true":         "line 1: model.untied: is true",
		"from: tiny, rope_factor: 2":       "line 1: model.rope_factor: has no meaning",
		"from: tiny, context: 513":         "line 1: model.context: 513 is more than the model's 512 positions",
		"from: huge":                       "there is no folder",
		"from: .":                          "config.json is missing",
	} {
		text := "model: {" + keys + "}\ndata: {eval: 0}\ntrain: {steps: 1, batch: 1}"
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		code, stdout, stderr := command(t, "up", file, "--data", "text:../../../examples/harbour.txt",
			"--page", "none", "--listen", "127.0.0.1:0")
		if want == "" && (code != exitOK || !strings.Contains(stdout, "parent      tiny (hash ")) ||
			want != "" && (code != exitWrongInput || !strings.Contains(stderr, want)) {
			t.Errorf("%s: exit code %d, %s%s\nwant %s", keys, code, stdout, stderr, want)
		}
	}
}

func TestParentIsNotOverwritten(t *testing.T) {
	dir := tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel)
	code, _, stderr := command(t, "up", "--from", dir, "--data", "text:../../../examples/harbour.txt", "--out", dir+"/.",
		"--page", "none", "--listen", "127.0.0.1:0")
	if code != exitWrongInput || !strings.Contains(stderr, "is the model that the run starts from") {
		t.Errorf("exit code %d, %s", code, stderr)
	}
}

// A run that starts from a folder or checkpoint of the first release has exactly its parameters. The step is clipped so
// hard that the update underflows.
func TestFromRelease1(t *testing.T) {
	tier.NeedFull(t)
	for kind, data := range map[string]string{"gpt": "text:" + filepath.Join(release1, "text.txt"), "vit": "digits"} {
		stored := storedReport(t, kind+".json")
		for parent, want := range map[string]string{
			"-model":                      stored.StateHash,
			"-checkpoints":                stored.StepHashes["20"],
			"-checkpoints/step-000000020": stored.StepHashes["20"],
		} {
			run := initFrom(t, filepath.Join(release1, kind+parent), "--data", data, "--steps", "1", "--batch", "1")
			run.Train.LR, run.Train.Eps, run.Train.Clip, run.Data.Eval = 1e-12, 1, 1e-40, 1
			if r := upAlone(t, run); r.StateHash != want {
				t.Errorf("%s: state hash %s, want %s", kind+parent, r.StateHash, want)
			}
		}
	}
}

// oneHashFrom fine-tunes a model on chats for four steps, with several meshes. Only the first peer has any file.
// Beside a tab, the daemons are slowed by the given factor, or they might take all four microbatches.
func oneHashFrom(t *testing.T, parent string, slow float64, flags ...string) {
	run := initFrom(t, parent, append(flags, "--data", logChats, "--steps", "4")...)
	run.Data.Eval, run.Mesh.Standby, run.Mesh.Timing = 3, "never", "wan"
	want := ""
	for _, c := range []struct {
		name string
		cfg  testnet.Config
	}{
		{"one peer", testnet.Config{Peers: 1}},
		{"three peers", testnet.Config{Peers: 3}},
		{"one killed", testnet.Config{Peers: 3, Faults: faultsOf(t, "kill 2@step:3:backward")}},
		{"with a tab", testnet.Config{Peers: 2, Browsers: 1, Slow: map[int]float64{1: slow, 2: slow}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.cfg.RunFile = run; c.cfg.Browsers > 0 {
				needBrowser(t)
				c.cfg.Dist = dist(t)
			}
			r, err := testnet.Run(t.Context(), c.cfg)
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("state hash %s, losses %.4f, %.0f s", r.StateHash, r.Loss, r.WallSeconds)
			if want = cmp.Or(want, r.StateHash); r.StateHash != want {
				t.Errorf("want the state hash %s", want)
			}
			if left := c.cfg.Peers + c.cfg.Browsers - len(c.cfg.Faults); len(r.Peers) != left {
				t.Errorf("%d peers are left, want %d", len(r.Peers), left)
			}
			checkTabs(t, r, c.cfg.Browsers)
			for _, p := range r.Peers {
				if p.BaseBytes != r.Peers[0].BaseBytes || run.LoRA.On() != (p.BaseBytes > 0) {
					t.Errorf("a %s keeps %d bytes of the base, and rank 0 %d", p.Kind, p.BaseBytes, r.Peers[0].BaseBytes)
				}
			}
		})
	}
}

func TestFineTuningHasOneHash(t *testing.T) {
	speed.Mark(t)
	tier.NeedFull(t)
	oneHashFrom(t, tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel), 200)
}

// The run file says chat, the data is a text, the rate is far too high, and the folder has the user's own file.
func TestCarelessFineTuning(t *testing.T) {
	run, out := initFrom(t, tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel), "--data", logChats), t.TempDir()
	run.Train.LR, run.Train.Steps, run.Train.Warmup, run.Train.EvalEvery, run.Data.Eval = 5, 3, 3, 3, 1
	if err := os.WriteFile(filepath.Join(out, "config.json"), []byte(`{"mine": 1}`), 0o600); err != nil {
		t.Fatal(err)
	}
	code, stdout, stderr := command(t, "up", writeRun(t, run), "--data", "../../../examples/harbour.txt", "--out", out,
		"--cores", "1", "--page", "none", "--listen", "127.0.0.1:0")
	for _, want := range []string{"training didn't help", "to config.json.bak"} {
		if code != exitOK || !strings.Contains(stdout+stderr, want) {
			t.Errorf("exit code %d, %s%s\nwant %s", code, stdout, stderr, want)
		}
	}
}

func TestEvalGuessesTheKind(t *testing.T) {
	tier.NeedFull(t)
	parent, tuned := tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel), t.TempDir()
	upAlone(t, initFrom(t, parent, "--data", logChats, "--steps", "1"), "--out", tuned)
	for _, dir := range []string{parent, tuned} {
		for _, data := range []string{"chat:../../../examples/log-held.jsonl", tasktest.WriteFiles(t, "text")} {
			_, path := runfile.CutSource(data)
			_, want, _ := command(t, "eval", dir, "--other-data", "--cores", "1", "--data", data)
			code, got, stderr := command(t, "eval", dir, "--other-data", "--cores", "1", "--data", path)
			if code != exitOK || got != want {
				t.Errorf("%s: exit code %d, %s%s\nwant %s", data, code, got, stderr, want)
			}
		}
	}
}
