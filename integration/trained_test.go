package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"shoal"
	"shoal/internal/task/tasktest"
)

// A text of ten bytes can be learned, but there is nothing to evaluate on.
func TestEvaluateTinyText(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tiny")
	if err := os.WriteFile(file, []byte("ten bytes."), 0o600); err != nil {
		t.Fatal(err)
	}
	run := tasktest.OnFiles("text")
	run.Model.Context, run.Train.Steps, run.Train.Batch, run.Train.Microbatch = 8, 1, 1, 1
	run.Train.Warmup = 0
	cfg := shoal.Config{RunFile: run, Files: "text:" + file, Out: t.TempDir(), Memory: 1 << 30, Cores: 1,
		Listen: loopback}
	if _, err := shoal.Run(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	m, err := shoal.OpenTrained(cfg.Out)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	_, err = m.Evaluate(t.Context(), shoal.Config{Files: cfg.Files})
	if err == nil || !strings.Contains(err.Error(), "text is too short to hold anything out") {
		t.Errorf("evaluated with %v", err)
	}
}

// A text model with more than 256 tokens can still be sampled. Before training, the user is told that 256 would do.
func TestSampleOfALargeVocabulary(t *testing.T) {
	run := tasktest.OnFiles("text")
	run.Model.Vocab, run.Train.Steps, run.Train.Warmup = 300, 1, 0
	var said notices
	cfg := shoal.Config{RunFile: run, Files: tasktest.WriteFiles(t, "text"), Out: t.TempDir(), Memory: 1 << 30, Cores: 1,
		Listen: loopback, OnNotice: said.add}
	if _, err := shoal.Run(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	if said.count("model.vocab is 300, but text has only 256 byte values") != 1 {
		t.Errorf("said %q", said.lines)
	}
	m, err := shoal.OpenTrained(cfg.Out)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	var text strings.Builder
	err = m.Sample(t.Context(), &text, shoal.Sampling{Prompt: "The ", Tokens: 50, Temperature: 1})
	if err != nil || text.Len() != 54 {
		t.Errorf("sampled %d bytes, %v", text.Len(), err)
	}
}
