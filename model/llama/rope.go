package llama

import (
	"cmp"
	"fmt"
	"math"

	"shoal/kernel/ref"
	"shoal/model/internal/nn"
)

// RopeScaling lowers the rotary frequencies, so that a model can read longer texts than it was first trained on.
type RopeScaling struct {
	Type   string  // "" for none, "linear" or "llama3"
	Factor float64 // divides the frequencies; at least 1

	// "llama3" divides only the frequencies that make fewer than LowFreqFactor turns in OriginalPositions. It keeps
	// those that make more than HighFreqFactor turns, and interpolates between the two.
	LowFreqFactor, HighFreqFactor float64
	OriginalPositions             int
}

// String lists the settings that the type uses.
func (s RopeScaling) String() string {
	switch s.Type {
	case "":
		return "none"
	case "llama3":
		return fmt.Sprintf("llama3(%v, %v, %v, %d)", s.Factor, s.LowFreqFactor, s.HighFreqFactor, s.OriginalPositions)
	}
	return fmt.Sprintf("%s(%v)", s.Type, s.Factor)
}

func (s RopeScaling) validate() error {
	factor := nn.InRange("rope_scaling's factor", s.Factor, 1, 1e6)
	switch {
	case s == RopeScaling{}:
		return nil
	case s.Type == "linear":
		return factor
	case s.Type != "llama3":
		return fmt.Errorf("rope_scaling's type is %q: must be linear or llama3", s.Type)
	}
	return cmp.Or(factor,
		nn.InRange("rope_scaling's low_freq_factor", s.LowFreqFactor, 1e-6, 1e6),
		nn.InRange("rope_scaling's high_freq_factor", s.HighFreqFactor, s.LowFreqFactor, 1e6),
		nn.InRange("rope_scaling's original_positions", s.OriginalPositions, 1, 1<<24))
}

// scale returns the scaled frequency. Each product is converted explicitly so that the compiler can't fuse it with an
// addition, which would give different bits on some machines.
func (s RopeScaling) scale(freq float64) float64 {
	turns := float64(s.OriginalPositions) * freq / (2 * math.Pi)
	switch {
	case s.Type == "":
		return freq
	case s.Type == "linear", turns <= s.LowFreqFactor:
		return freq / s.Factor
	case turns >= s.HighFreqFactor:
		return freq
	}
	kept := (turns - s.LowFreqFactor) / (s.HighFreqFactor - s.LowFreqFactor)
	return float64(kept*freq) + float64((1-kept)*(freq/s.Factor))
}

func (c Config) rotary() *nn.Rotary {
	freqs := ref.RoPEFrequencies(c.HeadDim, c.RopeTheta)
	for i, f := range freqs {
		freqs[i] = float32(c.RopeScaling.scale(float64(f)))
	}
	return nn.NewRotary(freqs, c.Context)
}
