//go:build unix

package e2e

import (
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"

	"shoal"
	"shoal/internal/task"
	"shoal/internal/testing/need"
	"shoal/internal/testing/reftest"
	"shoal/internal/testing/speed"
	"shoal/model"
)

var keepTuned = flag.String("tuned", "", "`folder` in which TestReferenceFineTune keeps its model")

func TestReferenceOneHash(t *testing.T) {
	speed.Mark(t)
	oneHashFrom(t, reftest.Model(t, "SmolLM2-135M-Instruct"), 2)
}

// With the same batches, Shoal and PyTorch reach the same held-out loss, and the model learns its task.
func TestReferenceFineTune(t *testing.T) {
	parent, tuned := reftest.Model(t, "SmolLM2-135M-Instruct"), cmp.Or(*keepTuned, t.TempDir())
	run := initFrom(t, parent, "--data", logChats, "--steps", "20")
	r := upAlone(t, run, "--out", tuned)
	besidePyTorch(t, run, r, tuned)
	before, after := rightAnswers(t, parent, 3), rightAnswers(t, tuned, 12)
	t.Logf("right answers: %d of 3 before, %d of 12 after", before, after)
	if before > 0 || after < 8 {
		t.Error("want none before and at least 8 after")
	}
}

// With the values that `shoal train` chooses for uneven chats, the held-out loss falls as it does with peft.
func TestSpeechesBesidePeft(t *testing.T) {
	parent := reftest.Model(t, "SmolLM2-135M-Instruct")
	play, err := os.ReadFile(tinyShakespeare(t))
	if err != nil {
		t.Fatal(err)
	}
	var chats bytes.Buffer
	said := strings.Split(string(play), "\n\n")
	for i := 0; i+1 < min(len(said), 1000); i += 2 {
		messages := []map[string]string{{"role": "user", "content": strings.TrimSpace(said[i])},
			{"role": "assistant", "content": strings.TrimSpace(said[i+1])}}
		_ = json.NewEncoder(&chats).Encode(map[string]any{"messages": messages}) // strings always encode
	}
	dir := t.TempDir()
	file, tuned := filepath.Join(dir, "speeches.jsonl"), filepath.Join(dir, "tuned")
	if err := os.WriteFile(file, chats.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	var r shoal.Report
	var run shoal.RunFile
	t.Run("train", func(t *testing.T) {
		t.Chdir(dir)
		out := shoalOut(t, "train", file, "--from", parent, "--lora", "--out", tuned, "--json", "--page", "none",
			"--listen", "127.0.0.1:0")
		files, _ := filepath.Glob("*.yaml") // the pattern is valid
		text, unread := os.ReadFile(cmp.Or(files...))
		run, err = shoal.ParseRunFile(text)
		if err = cmp.Or(unread, err, json.Unmarshal([]byte(out), &r)); err != nil || r.Steps < 100 {
			t.Fatalf("%d steps, %v: %s", r.Steps, err, out)
		}
	})
	if run.Train.Steps = r.Steps; !t.Failed() {
		besidePyTorch(t, &run, &r, tuned)
	}
}

// besidePyTorch repeats a run in PyTorch, and compares the held-out losses. tuned has the run's result.
func besidePyTorch(t *testing.T, run *shoal.RunFile, r *shoal.Report, tuned string) {
	t.Helper()
	debug.FreeOSMemory() // PyTorch needs as much again
	var torch struct {
		Losses                    []float64
		Before, HeldOut, Exported float64
	}
	if err := json.Unmarshal(reftest.Python(t, "finetune.py", torchJob(t, run, tuned)), &torch); err != nil {
		t.Fatal(err)
	}
	loss := float64(r.Eval.Loss)
	t.Logf("Shoal:   %.4f, held out %.6f; its folder in transformers %.6f", r.Loss, loss, torch.Exported)
	t.Logf("PyTorch: %.4f, held out %.6f; before training %.6f", torch.Losses, torch.HeldOut, torch.Before)
	if !(math.Abs(loss/torch.HeldOut-1) <= 0.02) || !(math.Abs(loss/torch.Exported-1) <= 0.001) {
		t.Error("the held-out losses differ")
	}
	if !(loss < torch.Before) {
		t.Error("the held-out loss has not fallen")
	}
}

// torchJob writes the input of finetune.py and returns its path.
func torchJob(t *testing.T, run *shoal.RunFile, tuned string) string {
	t.Helper()
	data, err := task.New(t.Context(), *run, task.Inputs{DataOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	defer data.Close()
	batches := make([][]tokenSample, run.Train.Steps)
	for step := range batches {
		for _, i := range data.Order(step) {
			batches[step] = append(batches[step], readSample(t, data.Data, i))
		}
	}
	var held []tokenSample
	for i := range data.Eval.Len() {
		held = append(held, readSample(t, data.Eval, i))
	}
	job, err := json.Marshal(map[string]any{"Parent": run.Model.From, "Tuned": tuned, "Chats": run.Data.Path,
		"Train": run.Train, "LoRA": run.LoRA, "Batches": batches, "HeldOut": held})
	path := filepath.Join(t.TempDir(), "job.json")
	if err := cmp.Or(err, os.WriteFile(path, job, 0o600)); err != nil {
		t.Fatal(err)
	}
	return path
}

type tokenSample struct{ Tokens, Labels []int32 }

func readSample(t *testing.T, set shoal.Dataset, i int) tokenSample {
	t.Helper()
	var b model.Batch
	if err := set.Read([]int{i}, &b); err != nil {
		t.Fatal(err)
	}
	return tokenSample{b.Tokens[:b.Lengths[0]], b.Labels[:b.Lengths[0]]}
}

// rightAnswers asks a model n questions about ships and ports that are not in the training data.
func rightAnswers(t *testing.T, dir string, n int, flags ...string) (right int) {
	t.Helper()
	lines, err := os.ReadFile("../../../examples/log-held.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range strings.Split(string(lines), "\n")[:n] {
		var chat struct{ Messages [3]struct{ Content string } }
		if err := json.Unmarshal([]byte(line), &chat); err != nil {
			t.Fatal(err)
		}
		m := chat.Messages
		code, answer, stderr := command(t, append([]string{"chat", dir, "--system", m[0].Content,
			"--prompt", m[1].Content, "--temperature", "0", "--tokens", "64"}, flags...)...)
		if code != exitOK {
			t.Fatalf("exit code %d, %s", code, stderr)
		}
		if strings.TrimSpace(answer) == m[2].Content {
			right++
		} else {
			t.Logf("%s: %q", m[1].Content, answer)
		}
	}
	return right
}

func tinyShakespeare(t *testing.T) (path string) {
	path, _ = filepath.Abs(os.Getenv("SHOAL_SHAKESPEARE"))
	if info, _ := os.Stat(path); info == nil || info.IsDir() {
		need.Skip(t, "Tiny Shakespeare", "SHOAL_SHAKESPEARE names no file")
	}
	return path
}
