package nn

import (
	"math"

	"shoal/model"
)

// Matrix returns a matrix with weight decay, initialized with standard deviation std.
func Matrix(name string, rows, cols int, std float32) model.Param {
	return model.Param{Name: name, Shape: []int{rows, cols}, Init: model.Init{Kind: model.Normal, A: std}, Decay: true}
}

// Xavier returns sqrt(2/(in+out)), the standard deviation that preserves the scale of activations and gradients (Glorot
// and Bengio 2010). IEEE square root and division give the same result on every machine.
func Xavier(in, out int) float32 { return float32(math.Sqrt(2 / float64(in+out))) }

// Bias returns a vector of zeros that does not decay.
func Bias(name string, n int) model.Param {
	return model.Param{Name: name, Shape: []int{n}, Init: model.Init{Kind: model.Zeros}}
}

// Gain returns a norm's weight: a vector of ones that does not decay.
func Gain(name string, n int) model.Param {
	return model.Param{Name: name, Shape: []int{n}, Init: model.Init{Kind: model.Ones}}
}

// Positions returns learned embeddings for n positions. They don't decay.
func Positions(name string, n, dim int, std float32) model.Param {
	return model.Param{Name: name, Shape: []int{n, dim}, Init: model.Init{Kind: model.Normal, A: std}}
}

// Names returns the names of a unit's parameters, for Stage.Params.
func Names(u model.Unit) []string {
	s := make([]string, len(u.Params))
	for i, p := range u.Params {
		s[i] = p.Name
	}
	return s
}
