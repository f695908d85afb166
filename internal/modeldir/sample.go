package modeldir

import (
	"cmp"
	"context"
	"errors"
	"io"

	"shoal/internal/device"
	"shoal/internal/generate"
	"shoal/model"
)

// Sampling has the same fields as shoal.Sampling, which documents them.
type Sampling struct {
	Prompt      string
	Tokens      int
	Temperature float64
	TopK        int
	Seed        uint64
	TopP        float64
}

func (s Sampling) options() generate.Options {
	return generate.Options{MaxTokens: s.Tokens, Temperature: s.Temperature, TopK: s.TopK, TopP: s.TopP, Seed: s.Seed}
}

// Check returns an error if a setting is out of range.
func (s Sampling) Check() error { return s.options().Check() }

// A codec converts between plain text and tokens.
type codec struct {
	encode  func(text string) []int32 // returns at least one token
	decoder func() decoder
	ends    []int32 // the tokens that end a text
	vocab   int     // if not 0, only ids below it have a text
}

// A decoder turns tokens into text as they are generated.
type decoder interface {
	Next(id int32) string
	Flush() string
}

// Continues reports whether this is a language model whose tokens are known, which Sample requires.
func (m *Model) Continues() bool {
	return m.run.Model.Language() && (m.byteTokens() || m.hasTokenizer())
}

func (m *Model) loadCodec() (*codec, error) {
	switch {
	case !m.run.Model.Language():
		return nil, errors.New("this model classifies images: only a language model can write text")
	case m.byteTokens():
		return &byteCodec, nil
	case !m.hasTokenizer():
		return nil, errors.New("this is not a byte-level language model: to write text, it needs its tokenizer.json")
	}
	return m.loadTokenizer()
}

// Sample verifies the model, then writes the prompt and its continuation to w.
func (m *Model) Sample(ctx context.Context, w io.Writer, s Sampling) error {
	c, err := m.codec()
	if err := cmp.Or(err, s.Check()); err != nil {
		return err
	}
	o := s.options()
	o.Stop, o.Vocab, o.Slide = c.ends, c.vocab, true
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.load(ctx); err != nil {
		return err
	}
	if _, err := io.WriteString(w, s.Prompt); err != nil {
		return err
	}
	_, err = m.stream(ctx, w, c.encode(s.Prompt), o, c.decoder())
	return err
}

// stream writes the text that follows a prompt, and reports whether it reached an end token.
func (m *Model) stream(ctx context.Context, w io.Writer, prompt []int32, o generate.Options, d decoder) (bool, error) {
	reason, err := m.generator.Generate(ctx, prompt, o, func(id int32) error {
		_, err := io.WriteString(w, d.Next(id))
		return err
	})
	if err != nil {
		return false, err
	}
	_, err = io.WriteString(w, d.Flush())
	return reason == generate.Stopped, err
}

// load verifies the model and prepares it for generating, rounded as it was during training. It does so only once.
func (m *Model) load(ctx context.Context) (err error) {
	if m.generator != nil {
		return nil
	}
	defer func() {
		if err != nil {
			m.unload()
		}
	}()
	var computed model.LanguageModel
	if computed, m.store, err = m.computed(); err != nil {
		return err
	}
	open := m.store.OnGPU(nil, 0).OpenBytes()
	if m.device, err = m.Host.Hardware.Open(device.Config{Need: 2 * open}); err != nil {
		return err
	}
	if err := m.loadBase(ctx, m.store, m.Host); err != nil {
		return err
	}
	loader := m.store.On(m.device.Device)
	if card := m.device.Card; card > 0 { // a quarter is left for the KV cache
		loader = m.store.OnGPU(m.device.Device, card-card/4-open)
	}
	m.generator, err = generate.New(m.device.Device, computed, func(name string, first int, v []float32) error {
		err := m.readAdapter(name, first, v)
		if m.run.Precision.Params == "bf16" {
			roundToBF16(v)
		}
		return err
	}, loader.Open)
	return err
}

// unload frees what load has taken.
func (m *Model) unload() {
	if m.generator != nil {
		m.generator.Close()
	}
	m.device.Close()
	m.store.Close()
	m.generator, m.device, m.store = nil, nil, nil
}
