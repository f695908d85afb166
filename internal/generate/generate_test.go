package generate

import (
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"strings"
	"testing"

	"shoal/internal/testing/golden"
	"shoal/kernel"
	"shoal/kernel/cpu"
	"shoal/kernel/ref"
	"shoal/model"
	"shoal/model/gpt"
	"shoal/model/llama"
	"shoal/model/modeltest"
)

const vocab = 23

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func random(name string, first int, dst []float32) error {
	for i := range dst {
		dst[i] = float32(ref.Counter(ref.Hash64(1, name), uint64(first+i))%2001)/1000 - 1
	}
	return nil
}

func tokens(seed uint64, n int) []int32 {
	ids := make([]int32, n)
	for i := range ids {
		ids[i] = int32(ref.Counter(seed, uint64(i)) % vocab)
	}
	return ids
}

func tinyGPT(context, positions int) model.LanguageModel {
	return must(gpt.New(gpt.Config{Vocab: vocab, Context: context, Positions: positions, Dim: 12, Depth: 2, Heads: 2}))
}

func tinyLlama(context, positions int) model.LanguageModel {
	return must(llama.New(llama.Config{Vocab: vocab, Context: context, Positions: positions, Dim: 12, Depth: 2, Heads: 4,
		KVHeads: 2, HeadDim: 6, QKVBias: true, QKNorm: true, Untied: true}))
}

// counter counts the tokens that a device computes.
type counter struct {
	kernel.Device
	tokens int
}

func (c *counter) Embedding(y, table, ids kernel.Buffer, rows, cols int) {
	c.tokens += rows
	c.Device.Embedding(y, table, ids, rows, cols)
}

// open returns a generator, which must have freed its memory when the test ends.
func open(t *testing.T, m model.LanguageModel, read Read) (*Generator, *counter) {
	dev := &counter{Device: must(cpu.New(cpu.Config{Threads: 2}))}
	g := must(New(dev, m, read, nil))
	t.Cleanup(func() {
		g.Close()
		if n := dev.Meter().Live(kernel.Activations) + dev.Meter().Live(kernel.Parameters); n != 0 {
			t.Errorf("%d bytes were not freed", n)
		}
		dev.Close()
	})
	return g, dev
}

// uncached returns the scores after each token of text, as training computes them in a padded sample.
func uncached(t *testing.T, m model.LanguageModel, text []int32) [][]float32 {
	dev := must(cpu.New(cpu.Config{Threads: 1}))
	defer dev.Close()
	r := modeltest.NewRunner(dev, m)
	for _, p := range golden.Params(m) {
		values := make([]float32, p.Len())
		random(p.Name, 0, values)
		dev.Upload(r.Param(p.Name), kernel.Bytes(values))
	}
	b := &model.Batch{N: 1, Tokens: make([]int32, m.Sample().Tokens)}
	copy(b.Tokens, text)
	return slices.Collect(slices.Chunk(golden.Floats(t, dev, golden.Logits(dev, m, r, b)), m.Vocab()))
}

func collect(ctx context.Context, g *Generator, prompt []int32, o Options) (ids []int32, reason Reason, err error) {
	reason, err = g.Generate(ctx, prompt, o, func(id int32) error {
		ids = append(ids, id)
		return nil
	})
	return ids, reason, err
}

func TestCacheSavesWorkAndKeepsBits(t *testing.T) {
	const n = passTokens + 40
	text := tokens(1, n)
	edited := slices.Clone(text)
	edited[10] = (edited[10] + 1) % vocab
	for _, build := range []func(int, int) model.LanguageModel{tinyGPT, tinyLlama} {
		g, dev := open(t, build(16, n), random)
		for _, step := range []struct {
			text     []int32
			computed int
		}{
			{text[:1], 1}, {text[:2], 1}, {text[:15], 13}, {text[:16], 1}, {text[:17], 1}, {text[:17], 1},
			{text[:n-1], n - 18}, {text, 1}, {edited[:70], 60}, {edited[:33], 1}, {text[:34], 24},
		} {
			dev.tokens = 0
			got, want := must(g.Scores(t.Context(), step.text)), uncached(t, build(n, n), step.text)[len(step.text)-1]
			if !slices.Equal(got, want) || dev.tokens != step.computed {
				t.Fatalf("%T, %d tokens: computed %d and got %v, want %d and %v",
					g.model, len(step.text), dev.tokens, got, step.computed, want)
			}
		}
	}
}

func TestLoadsInPieces(t *testing.T) {
	m := must(gpt.New(gpt.Config{Vocab: loadElements/16 + 3, Context: 1, Dim: 16, Depth: 1, Heads: 1}))
	g, _ := open(t, m, random)
	if text := []int32{1}; !slices.Equal(must(g.Scores(t.Context(), text)), uncached(t, m, text)[0]) {
		t.Error("the scores differ from those of a model that was loaded whole")
	}
}

func TestSlideReadsTheEndOfTheText(t *testing.T) {
	m, o := tinyGPT(8, 8), Options{MaxTokens: 20, Temperature: 2, Seed: 3, Slide: true}
	g, _ := open(t, m, random)
	for _, text := range [][]int32{tokens(1, 3), tokens(2, 11)} {
		ids, _, err := collect(t.Context(), g, text, o)
		if err != nil || len(ids) != o.MaxTokens {
			t.Fatal(ids, err)
		}
		for i, id := range ids {
			end := text[max(0, len(text)-8):]
			if want := o.pick(uncached(t, m, end)[len(end)-1], o.draw(i)); id != want {
				t.Fatalf("token %d is %d, want %d", i, id, want)
			}
			text = append(text, id)
		}
	}
}

func TestReasons(t *testing.T) {
	g, _ := open(t, tinyLlama(4, 12), random)
	prompt := tokens(1, 3)
	all, reason, err := collect(t.Context(), g, prompt, Options{MaxTokens: 99, Temperature: 5})
	if len(all) != 10 || reason != Full || err != nil {
		t.Fatalf("got %v, reason %d, %v: want the 10 tokens that 12 positions allow", all, reason, err)
	}
	for _, c := range []struct {
		o      Options
		n      int
		reason Reason
	}{
		{Options{}, 0, MaxTokens},
		{Options{MaxTokens: 4, Temperature: 5}, 4, MaxTokens},
		{Options{MaxTokens: 99, Temperature: 5, Stop: []int32{99, all[5]}}, slices.Index(all, all[5]), Stopped},
	} {
		if got, reason, err := collect(t.Context(), g, prompt, c.o); !slices.Equal(got, all[:c.n]) || reason != c.reason {
			t.Errorf("%+v: got %v, reason %d, %v: want %v, reason %d", c.o, got, reason, err, all[:c.n], c.reason)
		}
	}
	other, _, _ := collect(t.Context(), g, prompt, Options{MaxTokens: 99, Temperature: 5, Seed: 1})
	if slices.Equal(other, all) {
		t.Error("two seeds give the same text")
	}
}

func TestRefusals(t *testing.T) {
	g, _ := open(t, tinyGPT(8, 8), random)
	for want, prompt := range map[string][]int32{
		"no tokens": nil, "token 23": {1, vocab}, "token -1": {-1}, "9 tokens, and the model reads at most 8": tokens(1, 9),
	} {
		_, _, err := collect(t.Context(), g, prompt, Options{MaxTokens: 1})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
	for _, o := range []Options{{MaxTokens: -1}, {TopK: -1}, {TopP: 1.5}, {TopP: math.NaN()}, {Temperature: -1}} {
		if _, _, err := collect(t.Context(), g, []int32{1}, o); err == nil {
			t.Errorf("%+v was accepted", o)
		}
	}
}

func TestInterruptions(t *testing.T) {
	g, dev := open(t, tinyGPT(8, 8), random)
	prompt, o := []int32{1}, Options{MaxTokens: 5}
	if _, err := g.Generate(t.Context(), prompt, o, func(int32) error { return io.EOF }); err != io.EOF {
		t.Errorf("emit failed, but got %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if _, err := g.Generate(ctx, prompt, o, func(int32) error { cancel(); return nil }); err != context.Canceled {
		t.Errorf("canceled, but got %v", err)
	}
	if _, err := New(dev, g.model, func(string, int, []float32) error { return io.EOF }, nil); err != io.EOF {
		t.Errorf("read failed, but got %v", err)
	}
	g, _ = open(t, g.model, func(_ string, _ int, dst []float32) error {
		dst[0] = float32(math.NaN())
		return nil
	})
	if _, _, err := collect(t.Context(), g, prompt, o); !errors.Is(err, ErrNotFinite) {
		t.Errorf("parameters are NaN, but got %v", err)
	}
}

func TestPick(t *testing.T) {
	var scores []float32
	for _, p := range []float64{0.1, 0.3, 0.1, 0.5} {
		scores = append(scores, float32(math.Log(p)))
	}
	for _, c := range []struct {
		o    Options
		want [4]int // out of 360
	}{
		{Options{}, [4]int{0, 0, 0, 360}},
		{Options{Vocab: 3}, [4]int{0, 360, 0, 0}},
		{Options{Temperature: 1}, [4]int{36, 108, 36, 180}},
		{Options{Temperature: 1, TopP: 1, TopK: 9, Vocab: 9}, [4]int{36, 108, 36, 180}},
		{Options{Temperature: 0.5}, [4]int{10, 90, 10, 250}},
		{Options{Temperature: 1e-300}, [4]int{0, 0, 0, 360}},
		{Options{Temperature: 1, TopK: 3}, [4]int{40, 120, 0, 200}},
		{Options{Temperature: 1, TopP: 0.6}, [4]int{0, 135, 0, 225}},
		{Options{Temperature: 1, TopP: 0.6, TopK: 2}, [4]int{0, 0, 0, 360}},
	} {
		var got [4]int
		for i := range 360 {
			got[c.o.pick(scores, (float64(i)+0.5)/360)]++
		}
		if got != c.want {
			t.Errorf("%+v: got %v, want %v", c.o, got, c.want)
		}
	}
}

// Drafts that are right, partly right or random all give the same text, and a right one saves most of the passes.
func TestDraftsChangeNothing(t *testing.T) {
	for seed := range uint64(12) {
		m := []model.LanguageModel{tinyGPT(8, 300), tinyLlama(8, 300)}[seed%2]
		dev := &passCounter{Device: must(cpu.New(cpu.Config{Threads: 1}))}
		g := must(New(dev, m, random, nil))
		prompt := tokens(seed, []int{3, 250, 280}[seed%3]) // the longer ones fill a pass, and the positions
		o := Options{MaxTokens: 40, Temperature: float64(seed / 6), Seed: seed}
		want, why, _ := collect(t.Context(), g, prompt, o)
		right, spoiled := slices.Concat(prompt, want), slices.Concat(prompt, want)
		spoiled[len(prompt)+5] = (spoiled[len(prompt)+5] + 1) % vocab
		for i, draft := range [][]int32{right, spoiled, tokens(seed+99, 500)} {
			must(g.Scores(t.Context(), []int32{(prompt[0] + 1) % vocab})) // empties the cache
			o.Drafts, dev.passes = [][]int32{draft}, 0
			got, reason, err := collect(t.Context(), g, prompt, o)
			if err != nil || reason != why || !slices.Equal(got, want) || i == 0 && o.Temperature > 0 && dev.passes > 5 {
				t.Errorf("seed %d, draft %d: got %v, %v, %v in %d passes, want %v", seed, i, got, reason, err, dev.passes, want)
			}
		}
		g.Close()
		dev.Close()
	}
}

// passCounter counts how often scores are fetched.
type passCounter struct {
	kernel.Device
	passes int
}

func (c *passCounter) Download(dst []byte, src kernel.Buffer) error {
	c.passes++
	return c.Device.Download(dst, src)
}
