package fsdp

import "shoal/kernel/ref"

// LearningRate returns the learning rate of a step (from 0). It warms up linearly from LR/Warmup. Then it stays
// constant or follows a half cosine, which would reach MinLR one step after the last.
func (h *Hyper) LearningRate(step int) float64 {
	if step < h.Warmup {
		return float64(h.LR * float64(float64(step+1)/float64(h.Warmup)))
	}
	if h.Schedule == "constant" || h.Steps <= h.Warmup {
		return h.LR
	}
	x := float64(step-h.Warmup) / float64(h.Steps-h.Warmup)
	half := float64(0.5 * float64(1+ref.Cos64(float64(x*pi))))
	return float64(h.MinLR + float64(float64(h.LR-h.MinLR)*half))
}

const pi = 3.141592653589793
