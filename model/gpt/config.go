package gpt

import (
	"cmp"
	"fmt"

	"shoal/model/internal/nn"
)

// Config is the shape of a language model. Every field except Positions must be given.
type Config struct {
	Vocab   int // size of the vocabulary: 256 for bytes; at most 2^24
	Context int // tokens per sample; at most 65536
	Dim     int // width of a token's vector, a multiple of Heads; at most 65536
	Depth   int // blocks; at most 1024
	Heads   int // attention heads per block

	// Positions is the number of position embeddings, from Context (the default) to 65536. A pretrained model often has
	// more of them than the samples that it is fine-tuned on have tokens.
	Positions int
}

func (c Config) hidden() int    { return nn.HiddenRatio * c.Dim }
func (c Config) positions() int { return cmp.Or(c.Positions, c.Context) }

// validate returns an error that names the first invalid setting and its allowed values.
func (c Config) validate() error {
	if err := cmp.Or(
		nn.InRange("vocab", c.Vocab, 1, 1<<24),
		nn.InRange("context", c.Context, 1, 1<<16),
		nn.InRange("dim", c.Dim, 1, 1<<16),
		nn.InRange("depth", c.Depth, 1, 1<<10),
		nn.InRange("heads", c.Heads, 1, 1<<16),
		nn.InRange("positions", c.positions(), c.Context, 1<<16),
	); err != nil {
		return err
	}
	dim, ctx, vocab := int64(c.Dim), int64(c.Context), int64(c.Vocab)
	return cmp.Or(
		nn.Divides("heads", c.Heads, "dim", c.Dim),
		nn.Fits("dim, vocab and positions give a root unit of %d parameters", dim*(vocab+int64(c.positions())+2)),
		nn.Fits(fmt.Sprintf("dim is %d: a block would have %%d parameters", dim), dim*(12*dim+13)),
		nn.Fits("dim and context give %d activations in a block for one sample", ctx*dim*nn.HiddenRatio),
		nn.Fits("context and vocab give %d logits for one sample", ctx*vocab),
	)
}

// String lists all settings.
func (c Config) String() string {
	s := fmt.Sprintf("vocab %d context %d dim %d depth %d heads %d", c.Vocab, c.Context, c.Dim, c.Depth, c.Heads)
	if c.positions() != c.Context {
		s += fmt.Sprintf(" positions %d", c.Positions)
	}
	return s
}
