//go:build !js

package modeldir

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/unicode/norm"

	"shoal/internal/family"
	"shoal/internal/gguf"
	"shoal/internal/pretrained"
	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/need"
	"shoal/internal/testing/reftest"
	"shoal/internal/tokenizer"
)

var withLlamaCpp = flag.Bool("llama", false, "compare exported models with llama.cpp")

// llamaCpp runs one of llama.cpp's programs on a text, and returns its output.
func llamaCpp(t *testing.T, program, path, text string, args ...string) []byte {
	t.Helper()
	file := filepath.Join(t.TempDir(), "prompt")
	check(t, os.WriteFile(file, []byte(text), 0o600))
	cmd := exec.CommandContext(t.Context(), program, append(args, "-m", path, "-f", file, "--no-escape")...)
	var log bytes.Buffer
	cmd.Stderr = &log
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", program, err, log.Bytes()[max(0, log.Len()-2000):])
	}
	return out
}

func needLlamaCpp(t *testing.T) {
	if !*withLlamaCpp {
		t.Skip("run make long-gguf")
	}
	need.Program(t, "llama-tokenize")
}

// exported returns a model, and the path and layout of its GGUF file.
func exported(t *testing.T, dir string, matrices gguf.Type) (m *Model, path string, file *gguf.File) {
	t.Helper()
	m, err := Open(dir)
	check(t, err)
	t.Cleanup(func() { m.Close() })
	e, err := m.newExport("", matrices)
	check(t, err)
	f, err := os.Create(filepath.Join(t.TempDir(), ggufName))
	check(t, err)
	check(t, errors.Join(e.file.Write(f, m.reader(t.Context())), f.Close()))
	return m, f.Name(), e.file
}

// languageFolders returns a copy of each tiny language model that transformers made, with a tokenizer.
func languageFolders(t *testing.T) map[string]string {
	folders := map[string]string{}
	configs, _ := filepath.Glob("../../testdata/hf/*/config.json")
	for _, config := range configs {
		from, dir := filepath.Dir(config), t.TempDir()
		m, err := pretrained.Architecture(os.DirFS(from))
		check(t, err)
		switch m.Context = 64; {
		case m.Type == "smollm3": // llama.cpp has only the usual values of these settings
			m.Depth, m.NoRopeEvery = 5, 4
			folders[filepath.Base(from)] = tasktest.Parent(t, m, task.BuildModel)
		case m.RopeScaling == "yarn":
			m.RopeHighFreq = 32
			folders[filepath.Base(from)] = tasktest.Parent(t, m, task.BuildModel)
			m.RopeGain = 1.5
			folders[filepath.Base(from)+" with attention_factor"] = tasktest.Parent(t, m, task.BuildModel)
		case m.Language():
			check(t, os.CopyFS(dir, os.DirFS(from)))
			check(t, os.CopyFS(dir, os.DirFS("../../testdata/hf/tokenizer")))
			folders[filepath.Base(from)] = dir
		}
	}
	return folders
}

// A new family fails here until package gguf knows it.
func TestEveryFamilyExports(t *testing.T) {
	for _, name := range family.Types() {
		if family.TraitsOf(name).Language {
			run, _ := tinyRun(t, name)
			run.Model.Vocab = 320
			exported(t, tasktest.Parent(t, run.Model.Resolved(), task.BuildModel), gguf.BF16)
		}
	}
}

func TestInLlamaCpp(t *testing.T) {
	needLlamaCpp(t)
	for name, dir := range languageFolders(t) {
		t.Run(name, func(t *testing.T) {
			compareLogits(t, dir, gguf.F32, 0.002) // rounding would hide a slightly wrong RoPE
			compareLogits(t, dir, gguf.BF16, 0.05)
		})
	}
	t.Run("q8_0", func(t *testing.T) {
		shape := tasktest.TinyLlama
		shape.Dim, shape.Hidden = 64, 48 // the rows of one matrix don't fit the blocks
		compareLogits(t, tasktest.Parent(t, shape, task.BuildModel), gguf.Q8, 0.05)
	})
	t.Run("bytes", func(t *testing.T) {
		run, in := tinyRun(t, "gpt")
		dir, _ := trainAndSave(t, run, in)
		compareLogits(t, dir, gguf.BF16, 0.05)
	})
}

// compareLogits compares the predictions after texts of several lengths. tolerance is relative to the logits' spread.
func compareLogits(t *testing.T, dir string, matrices gguf.Type, tolerance float64) {
	m, path, file := exported(t, dir, matrices)
	c, err := m.codec()
	check(t, err)
	check(t, m.load(t.Context()))
	context := cmp.Or(file.Context, m.run.Model.Positions, m.run.Model.Context)
	worst, text := 0.0, strings.Join(strings.Fields(string(tasktest.Text(t))), " ")
	for i, length := range []int{1, 5, 30, 120, 250} {
		prompt := text[100*i:][:length]
		for len(c.encode(prompt)) > context {
			prompt = prompt[1:]
		}
		want, err := m.generator.Scores(t.Context(), c.encode(prompt))
		check(t, err)
		out := t.TempDir()
		llamaCpp(t, "llama-debug", path, prompt, "--save-logits", "--logits-output-dir", out, "--threads", "1",
			"--ctx-size", "256", "--no-warmup", "--tensor-filter", "none",
			"--flash-attn", "off", "-ctk", "f32", "-ctv", "f32")
		raw, err := os.ReadFile(filepath.Join(out, "llamacpp-model.bin"))
		check(t, err)
		got := make([]float32, len(want))
		_, err = binary.Decode(raw, binary.LittleEndian, got)
		check(t, err)
		var off, size float64
		for id, w := range want {
			off, size = off+float64((got[id]-w)*(got[id]-w)), size+float64(w*w)
		}
		worst = max(worst, math.Sqrt(off/size))
		// Rounding may swap two tokens that are about as likely.
		best := slices.Index(got, slices.Max(got))
		if lead := slices.Max(want) - want[best]; float64(lead) > tolerance*math.Sqrt(size/float64(len(want))) {
			t.Errorf("after %q, llama.cpp picks token %d, which is %v behind", prompt, best, lead)
		} else if lead > 0 {
			t.Logf("after %q, llama.cpp picks a token that is %v behind", prompt, lead)
		}
	}
	if t.Logf("%s: the logits differ by %.5f of their norm", matrices, worst); !(worst <= tolerance) {
		t.Fail()
	}
}

func readGzipJSON(t *testing.T, path string, v any) {
	f, err := os.Open(path)
	check(t, err)
	defer f.Close()
	r, err := gzip.NewReader(f)
	check(t, err)
	check(t, json.NewDecoder(r).Decode(v))
}

func TestTokensInLlamaCpp(t *testing.T) {
	needLlamaCpp(t)
	folders := map[string]string{}
	dirs, _ := filepath.Glob("../../testdata/tokenizers/*")
	for _, dir := range dirs {
		folders[filepath.Base(dir)] = dir
	}
	var cases struct {
		Kinds map[string]struct{ Tokenizer object }
	}
	readGzipJSON(t, "../tokenizer/testdata/kinds.json.gz", &cases)
	var everyByte struct {
		Model struct{ Vocab map[string]int }
	}
	check(t, json.Unmarshal(byteTokenizer(0)[pretrained.TokenizerFile], &everyByte))
	for _, kind := range []string{"gpt2", "smollm2", "llama3", "qwen"} {
		// These tokenizers are stranger than real ones: they lack bytes, and some of their tokens swallow spaces.
		file := cases.Kinds[kind].Tokenizer
		vocab := file["model"].(map[string]any)["vocab"].(map[string]any)
		for symbol, b := range everyByte.Model.Vocab {
			vocab[symbol] = cmp.Or(vocab[symbol], any(740+b))
		}
		for _, token := range file["added_tokens"].([]any) {
			maps.Copy(token.(map[string]any), object{"lstrip": false, "rstrip": false})
		}
		folders[kind] = t.TempDir()
		check(t, os.WriteFile(filepath.Join(folders[kind], pretrained.TokenizerFile), file.encode(), 0o600))
	}
	for name, from := range folders {
		t.Run(name, func(t *testing.T) {
			shape := tasktest.TinyLlama
			shape.Vocab = 1000
			dir := tasktest.Parent(t, shape, task.BuildModel)
			check(t, os.Remove(filepath.Join(dir, pretrained.TokenizerFile)))
			check(t, os.Remove(filepath.Join(dir, pretrained.TokenizerConfigFile)))
			check(t, os.CopyFS(dir, os.DirFS(from)))
			compareTokens(t, dir)
		})
	}
}

func TestReferenceInLlamaCpp(t *testing.T) {
	for _, name := range []string{"SmolLM2-135M-Instruct", "distilgpt2"} {
		t.Run(name, func(t *testing.T) {
			dir := reftest.Model(t, name)
			need.Program(t, "llama-tokenize")
			compareTokens(t, dir)
			compareLogits(t, dir, gguf.BF16, 0.05)
			compareLogits(t, dir, gguf.Q8, 0.2)
		})
	}
}

// compareTokens compares the ids of the strings in token-cases.json.gz. llama.cpp composes no characters.
func compareTokens(t *testing.T, dir string) {
	_, path, _ := exported(t, dir, gguf.BF16)
	tok, err := tokenizer.Load(os.DirFS(dir))
	check(t, err)
	var cases []struct{ S string }
	readGzipJSON(t, "../../testdata/token-cases.json.gz", &cases)
	var texts []string
	for _, c := range cases {
		texts = append(texts, norm.NFC.String(c.S))
	}
	// One call takes them all, with a control token in between.
	added := tok.Added()
	between := added[slices.IndexFunc(added, func(a tokenizer.Added) bool { return a.Special && !a.RStrip })]
	var ids []int32
	all := between.Content + strings.Join(texts, between.Content)
	check(t, json.Unmarshal(llamaCpp(t, "llama-tokenize", path, all, "--ids", "--no-bos"), &ids))
	cut := func(ids []int32) (pieces [][]int32) {
		for _, id := range ids {
			if id == between.ID {
				pieces = append(pieces, nil)
			} else if len(pieces) > 0 {
				pieces[len(pieces)-1] = append(pieces[len(pieces)-1], id)
			}
		}
		return pieces
	}
	got, want, wrong := cut(ids), cut(tok.Encode(all)), 0
	pieces := strings.Split(all, between.Content)[1:]
	for i := range min(len(got), len(want)) {
		if !slices.Equal(got[i], want[i]) {
			if wrong++; wrong <= 4 {
				t.Errorf("%+.150q:\n got %v\nwant %v", pieces[i], got[i], want[i])
			}
		}
	}
	if wrong > 0 || len(got) != len(want) {
		t.Errorf("%d of %d texts differ, and llama.cpp has %d", wrong, len(want), len(got))
	}
}
