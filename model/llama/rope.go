package llama

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"shoal/kernel/ref"
	"shoal/model/internal/nn"
)

// RopeScaling lowers the rotary frequencies, so that a model can read longer texts than it was first trained on.
type RopeScaling struct {
	Type   string  // "" for none, "linear", "llama3", "yarn" or "longrope"
	Factor float64 // divides the frequencies; at least 1

	// "llama3" divides only the frequencies that make fewer than LowFreqFactor turns in OriginalPositions. It keeps
	// those that make more than HighFreqFactor turns, and interpolates between the two. So does "yarn" (Peng et al.
	// 2023, arXiv 2309.00071), but by the frequencies' indices. Its names for the two limits are beta_slow and beta_fast.
	LowFreqFactor, HighFreqFactor float64
	OriginalPositions             int

	// Divisors has a number for each frequency of "longrope" (Ding et al. 2024, arXiv 2402.13753), which it uses
	// instead of Factor. They are its short factors, so a text may have at most OriginalPositions tokens.
	Divisors *[]float64
	// Gain multiplies the rotated values with "yarn" and "longrope". By default it follows from Factor.
	Gain float64
}

// String lists the settings that the type uses.
func (s RopeScaling) String() string {
	switch s.Type {
	case "":
		return "none"
	case "llama3":
		return fmt.Sprintf("llama3(%v, %v, %v, %d)", s.Factor, s.LowFreqFactor, s.HighFreqFactor, s.OriginalPositions)
	case "yarn":
		return fmt.Sprintf("yarn(%v, %v, %v, %d, %v)", s.Factor, s.LowFreqFactor, s.HighFreqFactor, s.OriginalPositions,
			s.gain())
	case "longrope":
		return fmt.Sprintf("longrope(%v, %v)", s.Divisors, s.gain())
	}
	return fmt.Sprintf("%s(%v)", s.Type, s.Factor)
}

func (s RopeScaling) validate() error {
	factor := nn.InRange("rope_scaling's factor", s.Factor, 1, 1e6)
	gain := nn.InRange("rope_scaling's gain", s.Gain, 0, 1e6)
	switch {
	case s == RopeScaling{}:
		return nil
	case s.Type == "linear":
		return factor
	case s.Type == "longrope":
		return cmp.Or(factor, gain, nn.InRange("rope_scaling's original_positions", s.OriginalPositions, 2, 1<<24))
	case s.Type != "llama3" && s.Type != "yarn":
		return fmt.Errorf("rope_scaling's type is %q: must be linear, llama3, yarn or longrope", s.Type)
	}
	return cmp.Or(factor, gain,
		nn.InRange("rope_scaling's low_freq_factor", s.LowFreqFactor, 1e-6, 1e6),
		nn.InRange("rope_scaling's high_freq_factor", s.HighFreqFactor, s.LowFreqFactor, 1e6),
		nn.InRange("rope_scaling's original_positions", s.OriginalPositions, 1, 1<<24))
}

// fits checks s against a head's number of frequencies and a sample's tokens.
func (s RopeScaling) fits(freqs, context int) error {
	switch {
	case s.Type != "longrope":
		return nil
	case s.Divisors == nil || len(*s.Divisors) != freqs || slices.ContainsFunc(*s.Divisors, notPositive):
		return fmt.Errorf("longrope needs %d positive factors, one for each frequency of a head", freqs)
	}
	return nn.InRange("with longrope, context", context, 1, s.OriginalPositions)
}

func notPositive(x float64) bool { return !(x > 0) }

// log gives the same bits on every machine, unlike math.Log.
func log(x float64) float64 { return float64(ref.Log(float32(x))) }

func (s RopeScaling) gain() float32 {
	switch s.Type {
	case "yarn":
		return float32(cmp.Or(s.Gain, 1+log(s.Factor)/10))
	case "longrope":
		return float32(cmp.Or(s.Gain, math.Sqrt(1+log(s.Factor)/log(float64(s.OriginalPositions)))))
	}
	return 1
}

// yarn returns the i-th frequency, scaled. A head rotates dim values.
func (s RopeScaling) yarn(freq float64, i, dim int, theta float64) float64 {
	index := func(turns float64) float64 { // of the frequency that makes that many turns
		return float64(dim) * log(float64(s.OriginalPositions)/(turns*2*math.Pi)) / (2 * log(theta))
	}
	first, last := max(0, math.Floor(index(s.HighFreqFactor))), min(float64(dim-1), math.Ceil(index(s.LowFreqFactor)))
	divided := min(1, max(0, (float64(i)-first)/cmp.Or(last-first, 0.001)))
	return float64((1-divided)*freq) + float64(divided*(freq/s.Factor))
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

func (c Config) rotary(theta float64, s RopeScaling) *nn.Rotary {
	dim := cmp.Or(c.RopeDim, c.HeadDim)
	freqs := ref.RoPEFrequencies(dim, theta)
	for i, f := range freqs {
		switch s.Type {
		case "yarn":
			freqs[i] = float32(s.yarn(float64(f), i, dim, theta))
		case "longrope":
			freqs[i] = float32(float64(f) / (*s.Divisors)[i])
		default:
			freqs[i] = float32(s.scale(float64(f)))
		}
	}
	return nn.NewRotary(freqs, c.HeadDim, c.Context, s.gain())
}
