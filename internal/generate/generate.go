package generate

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"shoal/internal/setting"
)

// ErrNotFinite means that a score is NaN or infinite, as happens after training has diverged.
var ErrNotFinite = errors.New("the model's scores are not finite")

// Options say how tokens are chosen, and when to stop.
type Options struct {
	MaxTokens   int     // the most tokens to add
	Temperature float64 // 0 always takes the likeliest token
	TopK        int     // choose among this many of the likeliest tokens; 0 means all
	TopP        float64 // of those, keep the fewest whose probabilities add up to TopP; 0 means all
	Seed        uint64  // different seeds give different texts
	Stop        []int32 // tokens that end the text; they are not emitted
	Vocab       int     // only ids below this are chosen; 0 means all

	// Slide lets the text grow beyond the model's maximum length, by showing the model only the end of the text. Each
	// further token then costs as much as a prompt of the maximum length.
	Slide bool

	// Drafts are texts that the new tokens may repeat. They save time if they do, and never change the result.
	Drafts [][]int32
}

// Check returns a setting.ConfigError for the first option that is out of range.
func (o Options) Check() error {
	switch {
	case o.MaxTokens < 0:
		return setting.Invalid("tokens", fmt.Errorf("%d is not allowed here, use 0 or more", o.MaxTokens))
	case o.TopK < 0:
		return setting.Invalid("top-k", fmt.Errorf("%d is not allowed here, use 1 or more, or 0 for all", o.TopK))
	case !(o.TopP >= 0 && o.TopP <= 1):
		return setting.Invalid("top-p", fmt.Errorf("%v is not allowed here, use 0 to 1", o.TopP))
	case !(o.Temperature >= 0 && o.Temperature <= 100):
		return setting.Invalid("temperature", fmt.Errorf("%v is not allowed here, use 0 to 100", o.Temperature))
	}
	return nil
}

// Reason says why Generate ended. It is 0 after an error.
type Reason int

const (
	Stopped   Reason = iota + 1 // the model chose one of Options.Stop
	MaxTokens                   // it added Options.MaxTokens tokens
	Full                        // the text has outgrown the model's positions
)

// Generate continues prompt, and calls emit with each new token. If emit fails, Generate returns its error.
//
// For a chat, pass the whole conversation in each turn: what the previous call computed is reused.
func (g *Generator) Generate(ctx context.Context, prompt []int32, o Options, emit func(int32) error) (Reason, error) {
	if err := o.Check(); err != nil {
		return 0, err
	}
	defer g.dev.Trim() // the next prompt will need buffers of other lengths
	text := slices.Clone(prompt)
	for i := 0; i < o.MaxTokens; {
		if extra := len(text) - g.model.Positions(); extra > 0 && o.Slide {
			text = text[extra:]
		} else if extra > 0 && i > 0 {
			return Full, nil
		}
		guessed := guess(o.Drafts, text, min(o.MaxTokens-i-1, g.model.Positions()-len(text)))
		rows, err := g.lastScores(ctx, append(text, guessed...), len(guessed)+1)
		if err != nil {
			return 0, err
		}
		for k, scores := range slices.Collect(slices.Chunk(rows, g.model.Vocab())) {
			if slices.ContainsFunc(scores, func(v float32) bool { return v-v != 0 }) {
				return 0, ErrNotFinite
			}
			next := o.pick(scores, o.draw(i))
			if slices.Contains(o.Stop, next) {
				return Stopped, nil
			}
			if err := emit(next); err != nil {
				return 0, err
			}
			if text, i = append(text, next), i+1; k < len(guessed) && next != guessed[k] {
				break
			}
		}
	}
	return MaxTokens, nil
}
