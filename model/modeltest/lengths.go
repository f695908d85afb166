package modeltest

import (
	"fmt"
	"math"
	"slices"

	"shoal/model"
	"shoal/model/modeltest/f64"
)

// checkLengths shortens the samples of a language model's batch in two ways, by padding them and by setting Lengths. It
// checks that the results agree.
func checkLengths(m model.Model, params map[string][]float32, full *model.Batch) error {
	if _, ok := m.(model.LanguageModel); !ok {
		return nil
	}
	width := m.Sample().Labels
	b := shorten(full, width)
	packed, err := evaluate(f64.New(), m, params, b)
	if err != nil {
		return fmt.Errorf("modeltest: with Lengths %v: %w", b.Lengths, err)
	}
	padded, err := evaluate(f64.New(), m, params, &model.Batch{N: b.N, Tokens: b.Tokens, Labels: b.Labels})
	if err != nil {
		return fmt.Errorf("modeltest: with padding: %w", err)
	}
	var losses []float64
	for i, n := range b.Lengths {
		losses = append(losses, padded.losses[i*width:][:n]...)
	}
	if !slices.EqualFunc(packed.losses, losses, almostEqual) {
		return fmt.Errorf("modeltest: Lengths %v give other losses than padding does", b.Lengths)
	}
	for name, want := range padded.grads {
		if !slices.EqualFunc(packed.grads[name], want, almostEqual) {
			return fmt.Errorf("modeltest: Lengths %v give another gradient of %q than padding does", b.Lengths, name)
		}
	}
	return nil
}

// shorten returns a copy of b in which every third sample is cut in half.
func shorten(b *model.Batch, width int) *model.Batch {
	short := &model.Batch{N: b.N, Tokens: b.Tokens, Labels: slices.Clone(b.Labels),
		Lengths: slices.Repeat([]int32{int32(width)}, b.N)}
	half := (width + 1) / 2
	for i := 0; i < b.N; i += 3 {
		short.Lengths[i] = int32(half)
		for t := half; t < width; t++ {
			short.Labels[i*width+t] = -1
		}
	}
	return short
}

func almostEqual(got, want float64) bool { return math.Abs(got-want) <= 1e-9*max(1, math.Abs(want)) }
