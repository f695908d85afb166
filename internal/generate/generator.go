package generate

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"shoal/kernel"
	"shoal/model"
)

// ErrTooLong means that a text has more tokens than the model has positions.
var ErrTooLong = errors.New("the text is too long")

const (
	loadElements = 1 << 20 // parameters are loaded in pieces, to bound the host's memory
	passTokens   = 256     // a prompt is read in pieces, to bound activations and the time until it can be canceled
)

// Read fills dst with a parameter's values, starting at element first.
type Read func(name string, first int, dst []float32) error

// Base is fsdp.Base.Open.
type Base func(t model.BaseTensor) (kernel.Buffer, error)

// Generator holds a model's parameters and its KV cache. One goroutine at a time may use it.
type Generator struct {
	dev    kernel.Device
	model  model.LanguageModel
	params map[string]kernel.Buffer
	base   Base
	caches []model.Cache // by stage
	cached []int32       // the tokens that the caches hold
}

// New loads m's parameters onto dev, as float32. base is needed if m has base tensors.
func New(dev kernel.Device, m model.LanguageModel, read Read, base Base) (*Generator, error) {
	g := With(dev, m, map[string]kernel.Buffer{}, base)
	var room []float32
	for _, u := range m.Units() {
		for _, p := range u.Params {
			n := min(p.Len(), loadElements)
			room = slices.Grow(room, n)
			if err := g.load(p, read, room[:n]); err != nil {
				g.Close()
				return nil, err
			}
		}
	}
	return g, nil
}

// With returns a Generator that takes over parameters that are on dev already, as float32.
func With(dev kernel.Device, m model.LanguageModel, params map[string]kernel.Buffer, base Base) *Generator {
	return &Generator{dev: dev, model: m, params: params, base: base, caches: make([]model.Cache, len(m.Stages()))}
}

func (g *Generator) load(p model.Param, read Read, room []float32) error {
	b := g.dev.Alloc(kernel.Parameters, kernel.F32, p.Len())
	g.params[p.Name] = b
	for first := 0; first < b.Len; first += len(room) {
		piece := room[:min(len(room), b.Len-first)]
		if err := read(p.Name, first, piece); err != nil {
			return err
		}
		g.dev.Upload(b.Slice(first, len(piece)), kernel.Bytes(piece))
	}
	return g.dev.Sync()
}

// Close frees the generator's memory. The device stays open.
func (g *Generator) Close() {
	for _, b := range g.params {
		g.dev.Free(b)
	}
	for i := range g.caches {
		g.caches[i].Free(g.dev)
	}
	g.params, g.cached = nil, nil
}

// Scores returns the logits of the token that follows text. If text shares a prefix with the previous call's text, that
// prefix is not computed again.
func (g *Generator) Scores(ctx context.Context, text []int32) ([]float32, error) {
	return g.lastScores(ctx, text, 1)
}

// lastScores is Scores for each of the last rows tokens: (rows, V).
func (g *Generator) lastScores(ctx context.Context, text []int32, rows int) ([]float32, error) {
	if err := g.check(text); err != nil {
		return nil, err
	}
	// Those tokens are always computed, because scores are not cached.
	g.cached = g.cached[:commonPrefix(g.cached, text[:len(text)-rows])]
	for {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		piece := text[len(g.cached):]
		if len(piece) > passTokens {
			piece = piece[:min(passTokens, len(piece)-rows)]
		}
		x, err := g.advance(piece)
		if err != nil {
			return nil, err
		}
		if len(g.cached) == len(text) {
			defer g.dev.Free(x)
			dim := x.Len / len(piece)
			return g.logits(x.Slice(x.Len-rows*dim, rows*dim), rows)
		}
		g.dev.Free(x)
	}
}

func (g *Generator) check(text []int32) error {
	if len(text) == 0 {
		return errors.New("the prompt has no tokens: the model needs at least one to continue")
	}
	if most := g.model.Positions(); len(text) > most {
		return fmt.Errorf("%w: it has %d tokens, and the model reads at most %d", ErrTooLong, len(text), most)
	}
	for _, id := range text {
		if id < 0 || int(id) >= g.model.Vocab() {
			return fmt.Errorf("the prompt has token %d, but the model's vocabulary ends at %d", id, g.model.Vocab()-1)
		}
	}
	return nil
}

func commonPrefix(a, b []int32) int {
	n := 0
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// advance adds tokens to the caches. It returns the last stage's input, which the caller frees.
func (g *Generator) advance(tokens []int32) (x kernel.Buffer, err error) {
	in := model.UploadBatch(g.dev, &model.Batch{N: 1, Tokens: tokens})
	defer in.Free(g.dev)
	c, stages := model.NewCtx(g.dev, in), g.model.Stages()
	for i, stage := range stages[:len(stages)-1] {
		c.Cache, c.Past = &g.caches[i], len(g.cached)
		var y kernel.Buffer
		err := g.with(stage, func(p []kernel.Buffer) { y = stage.Layer.Forward(c, p, x) })
		c.EndCall()
		c.Drop()
		g.dev.Free(x)
		if x = y; err != nil {
			g.dev.Free(x)
			return kernel.Buffer{}, err
		}
	}
	g.cached = append(g.cached, tokens...)
	return x, nil
}

// logits runs the last stage on some rows.
func (g *Generator) logits(x kernel.Buffer, rows int) ([]float32, error) {
	c, stages := model.NewCtx(g.dev, model.DeviceBatch{N: 1}), g.model.Stages()
	var y kernel.Buffer
	err := g.with(stages[len(stages)-1], func(p []kernel.Buffer) { y = g.model.Logits(c, p, x) })
	defer g.dev.Free(y)
	if c.EndCall(); err != nil {
		return nil, err
	}
	scores := make([]float32, rows*g.model.Vocab())
	return scores, g.dev.Download(kernel.Bytes(scores), y)
}

// with calls f with a stage's base tensors and parameters.
func (g *Generator) with(stage model.Stage, f func(p []kernel.Buffer)) error {
	return model.WithBase(g.dev, stage, g.base, nil, func(p []kernel.Buffer) {
		for _, name := range stage.Params {
			p = append(p, g.params[name])
		}
		f(p)
	})
}
