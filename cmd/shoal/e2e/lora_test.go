//go:build unix

package e2e

import (
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"shoal"
	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/speed"
	"shoal/internal/testing/tier"
	"shoal/runfile"
)

func TestInitLoRA(t *testing.T) {
	dir := tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel)
	for flag, base := range map[string]string{"--lora": "fp32", "--qlora": "nf4"} {
		run := initFrom(t, dir, "--data", logChats, flag)
		want := runfile.LoRA{Rank: 8, Alpha: 16, Targets: runfile.AllLinear, Base: base}
		if train := run.Train; run.LoRA != want || train.LR != 1e-3 || train.Warmup != 9 || train.Batch != 4 {
			t.Errorf("%s: got %+v", flag, run)
		}
	}
}

func TestLoRAHasOneHash(t *testing.T) {
	speed.Mark(t)
	tier.NeedFull(t)
	for _, flag := range []string{"--qlora", "--lora"} {
		t.Run(flag, func(t *testing.T) {
			if flag == "--lora" {
				tier.NeedLong(t)
			}
			oneHashFrom(t, tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel), 200, flag)
		})
	}
}

// adapterRun returns a run that teaches a tiny model one answer.
func adapterRun(t *testing.T, from, base string, steps int) *shoal.RunFile {
	chats := "chat:" + saveAs(t, t.TempDir(), "a.jsonl", strings.Repeat(chatLine("hi", "Ahoy there."), 20))
	run := tuningRun(t, from, chats, steps, 2e-2)
	run.LoRA, run.Precision.Params = runfile.LoRA{Rank: 4, Alpha: 8, Targets: runfile.AllLinear, Base: base}, "fp32"
	return run
}

// evalLoss returns the loss that `shoal eval` prints.
func evalLoss(t *testing.T, args ...string) float64 {
	t.Helper()
	loss := math.NaN()
	_, number, _ := strings.Cut(shoalOut(t, append([]string{"eval"}, args...)...), ", loss ")
	fmt.Sscan(number, &loss)
	return loss
}

// The run, `eval --adapter`, the merged model and the exported checkpoint all agree.
func TestAdapterFolder(t *testing.T) {
	for name, base := range map[string]string{"llama": "bf16", "gpt2": "nf4", "qwen2": "fp32"} {
		t.Run(name, func(t *testing.T) {
			parent, tuned, whole, kept := downloaded(t, name), t.TempDir(), t.TempDir(), t.TempDir()
			run := adapterRun(t, parent, base, 10)
			run.Checkpoint.Every = 10
			r := upAlone(t, run, "--out", tuned, "--checkpoint", kept)
			if page, _ := r.HTML(); r.LoRA == nil || r.LoRA.Base != base || !strings.Contains(string(page), "LoRA of rank 4") {
				t.Errorf("the report describes the adapter as %+v, or its page doesn't", r.LoRA)
			}
			data := "chat:" + run.Data.Path
			shoalOut(t, "merge", parent, tuned, "--out", whole)
			before := evalLoss(t, parent, "--data", data, "--other-data")
			for _, args := range [][]string{{parent, "--adapter", tuned}, {whole}} {
				loss := evalLoss(t, append(args, "--data", data, "--other-data")...)
				if !(math.Abs(loss-float64(r.Eval.Loss)) < 2e-4) || !(loss < 0.95*before) {
					t.Errorf("%v: loss %v; the run had %v, and the base %v", args, loss, r.Eval.Loss, before)
				}
			}
			_, with, _ := chatWith(t, "hi", parent, "--adapter", tuned, "--tokens", "8")
			if _, merged, _ := chatWith(t, "hi", whole, "--tokens", "8"); with != merged || with == "" {
				t.Errorf("the adapter answers %q, and the merged model %q", with, merged)
			}
			half := t.TempDir()
			shoalOut(t, "merge", parent, tuned, "--out", half, "--dtype", "bf16")
			files, loss := folderContents(t, half), evalLoss(t, half, "--data", data, "--other-data")
			ratio := float64(len(files["model.safetensors"])) / float64(len(folderContents(t, whole)["model.safetensors"]))
			if ratio > 0.55 || !strings.Contains(files["config.json"], `"dtype": "bfloat16"`) ||
				!(math.Abs(loss-float64(r.Eval.Loss)) < 0.02) {
				t.Errorf("in bf16, the weights have %.2f of the size, and the loss is %v:\n%s", ratio, loss, files["config.json"])
			}
			exported := t.TempDir()
			shoalOut(t, "checkpoint", "export", kept, "--out", exported)
			if !maps.Equal(folderContents(t, exported), folderContents(t, tuned)) {
				t.Error("the exported checkpoint differs from the run's folder")
			}
		})
	}
}

// With lora.layers, the folder names the last blocks as peft does, and holds only their adapters.
func TestAdapterOfTheLastBlocks(t *testing.T) {
	parent, tuned := tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel), t.TempDir()
	run := adapterRun(t, parent, "fp32", 3)
	run.LoRA.Blocks = 1
	r := upAlone(t, run, "--out", tuned)
	files := folderContents(t, tuned)
	config := strings.Join(strings.Fields(files["adapter_config.json"]), "")
	if weights := files["adapter_model.safetensors"]; !strings.Contains(config, `"layers_to_transform":[1]`) ||
		strings.Contains(weights, "layers.0.") || !strings.Contains(weights, "layers.1.") {
		t.Errorf("the weights are not those of block 1, or the config is wrong: %s", config)
	}
	eval := []string{parent, "--adapter", tuned, "--data", "chat:" + run.Data.Path, "--other-data"}
	if loss := evalLoss(t, eval...); !(math.Abs(loss-float64(r.Eval.Loss)) < 2e-4) {
		t.Errorf("loss %v, but the run had %v", loss, r.Eval.Loss)
	}
	saveAs(t, tuned, "adapter_config.json", strings.Replace(config, "[1]", "0", 1))
	if code, _, stderr := command(t, append([]string{"eval"}, eval...)...); code == exitOK ||
		!strings.Contains(stderr, "layers_to_transform") {
		t.Errorf("exit code %d, %s", code, stderr)
	}
}

func TestAdapterMistakes(t *testing.T) {
	parent, tuned := downloaded(t, "llama"), t.TempDir()
	upAlone(t, adapterRun(t, parent, "fp32", 1), "--out", tuned)
	changed := func(dir, name, old, with string) string {
		copied := filepath.Join(t.TempDir(), "copy")
		if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		text := folderContents(t, dir)[name]
		if old == "" { // the last value
			old = text[len(text)-8:]
			with = strings.Repeat("\x00", 8)
		}
		at := strings.LastIndex(text, old)
		saveAs(t, copied, name, text[:at]+with+text[at+len(old):])
		return copied
	}
	config := func(old, with string) string { return changed(tuned, "adapter_config.json", old, with) }
	out, frozen := t.TempDir(), adapterRun(t, parent, "fp32", 1)
	frozen.Train.Frozen = "q_proj"
	for want, args := range map[string][]string{
		"swap the two":                {"merge", tuned, parent, "--out", out},
		"adapter_config.json":         {"chat", parent, "--adapter", parent},
		"made for this model":         {"chat", downloaded(t, "gpt2"), "--adapter", tuned},
		"in its weights":              {"merge", changed(parent, "model.safetensors", "", ""), tuned, "--out", out},
		"hash":                        {"merge", parent, changed(tuned, "adapter_model.safetensors", "", ""), "--out", out},
		"use_dora=true is not":        {"chat", parent, "--adapter", config(`"bias"`, `"use_dora": true, "bias"`)},
		"with shape [2 ":              {"chat", parent, "--adapter", config(`"r": 4`, `"r": 2`)},
		"choose another":              {"merge", parent, tuned, "--out", parent},
		"--dtype: \"int8\" is not":    {"merge", parent, tuned, "--out", out, "--dtype", "int8"},
		"--out: give a folder":        {"merge", parent, tuned},
		"shoal merge":                 {"train", logChats, "--from", tuned, "--full"},
		"--from":                      {"init", "--lora", "--data", logChats},
		"only a language model":       {"chat", downloaded(t, "vit"), "--adapter", tuned},
		"leave out --lora":            {"init", "--lora", "--from", downloaded(t, "vit")},
		"the first one is base_model": {"plan", writeRun(t, frozen)},
		"name is empty":               {"chat", parent, "--adapter", ""},
	} {
		if code, _, stderr := command(t, args...); code == exitOK || !strings.Contains(stderr, want) {
			t.Errorf("%q: exit code %d, %s\nwant %s", args, code, stderr, want)
		}
	}
}

// Other programs would load a stale adapter on top of a whole model, or a stale model instead of an adapter.
func TestAdapterAndModelReplaceEachOther(t *testing.T) {
	run, out := adapterRun(t, downloaded(t, "llama"), "fp32", 1), t.TempDir()
	full := *run
	full.LoRA = runfile.LoRA{}
	for _, r := range []*shoal.RunFile{run, &full, run} {
		upAlone(t, r, "--out", out)
		weights, _ := filepath.Glob(filepath.Join(out, "*.safetensors"))
		want := map[bool]string{true: "adapter_model.safetensors", false: "model.safetensors"}[r.LoRA.On()]
		if _, whole := folderContents(t, out)["config.json"]; whole == r.LoRA.On() ||
			!slices.Equal(weights, []string{filepath.Join(out, want)}) {
			t.Errorf("the folder has %v, want only %s", slices.Collect(maps.Keys(folderContents(t, out))), want)
		}
	}
}

// Every command that reads the cache can be told where it is.
func TestCacheFlag(t *testing.T) {
	for _, name := range strings.Fields("train init show plan up join chat sample eval merge") {
		has(t, shoalOut(t, name, "--help"), "--cache folder")
	}
	parent, dir := tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel), t.TempDir()
	run := initFrom(t, parent, "--data", logChats, "--qlora", "--steps", "1", "--cache", dir)
	out := filepath.Join(t.TempDir(), "out")
	upAlone(t, run, "--out", out, "--cache", "none")
	code, _, stderr := command(t, "chat", parent, "--adapter", out, "--prompt", "a", "--tokens", "1", "--cache", dir,
		"--top-k", "2")
	if has(t, stderr, "change nothing without --temperature"); code != exitOK {
		t.Errorf("exit code %d, stderr %s", code, stderr)
	}
	has(t, shoalOut(t, "cache", "--cache", dir), " as nf4")
}

// When it samples, chat follows the model's generation_config.json, unless a flag says otherwise.
func TestGenerationConfig(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "model")
	if err := os.CopyFS(dir, os.DirFS(downloaded(t, "llama"))); err != nil {
		t.Fatal(err)
	}
	say := func(command, config string, args ...string) string {
		saveAs(t, dir, "generation_config.json", config)
		return shoalOut(t, append([]string{command, dir, "--prompt", "hi", "--tokens", "12"}, args...)...)
	}
	greedy, free := say("chat", `{}`), say("chat", `{}`, "--temperature=5")
	for _, c := range [][2]string{
		{say("chat", `{"temperature": 5, "do_sample": true}`), greedy},
		{say("chat", `{"top_k": 1, "temperature": null}`, "--temperature=5"), greedy},
		{say("chat", `{"top_p": 1e-9}`, "--temperature=5"), greedy},
		{say("chat", `{"top_k": 1, "temperature": 0.01}`, "--temperature=5", "--top-k=0"), free},
		{say("sample", `{"temperature": 5}`), say("sample", `{}`, "--temperature=5")},
	} {
		if c[0] != c[1] || free == greedy {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
	saveAs(t, dir, "generation_config.json", `{"top_p": 7}`)
	code, _, stderr := command(t, "sample", dir)
	if code == exitOK || !strings.Contains(stderr, "generation_config.json") {
		t.Errorf("exit code %d, %s", code, stderr)
	}
}
