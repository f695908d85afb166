package modeldir

import (
	"cmp"
	"context"
	"errors"
	"io"

	"shoal/internal/generate"
	"shoal/kernel/cpu"
	"shoal/kernel/ref"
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

// load verifies the parameters and puts them into memory, rounded as they were during training. It does so only once.
func (m *Model) load(ctx context.Context) error {
	if m.generator != nil {
		return nil
	}
	if err := m.verify(ctx); err != nil {
		return err
	}
	dev, err := cpu.New(cpu.Config{})
	if err != nil {
		return err
	}
	read := m.reader(ctx)
	m.generator, err = generate.New(dev, m.network.(model.LanguageModel), func(name string, first int, v []float32) error {
		err := read(name, first, v)
		if m.run.Precision.Params == "bf16" {
			for i := range v {
				v[i] = ref.FromBF16(ref.ToBF16(v[i]))
			}
		}
		return err
	})
	if err != nil {
		dev.Close()
		return err
	}
	m.device = dev
	return nil
}
