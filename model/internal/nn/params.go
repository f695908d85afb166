package nn

import (
	"math"

	"shoal/model"
)

// Params collects the parameters of one stage, in the order in which its layer gets them.
type Params struct {
	Prefix string // starts every name
	List   []model.Param
}

// Add declares p and returns its index.
func (ps *Params) Add(p model.Param) int {
	p.Name = ps.Prefix + p.Name
	ps.List = append(ps.List, p)
	return len(ps.List) - 1
}

// Matrix returns a matrix with weight decay, initialized with standard deviation std.
func Matrix(name string, rows, cols int, std float32) model.Param {
	return model.Param{Name: name, Shape: []int{rows, cols}, Init: model.Init{Kind: model.Normal, A: std}, Decay: true}
}

// Learned returns learned vectors that don't decay, such as position embeddings.
func Learned(name string, std float32, shape ...int) model.Param {
	return model.Param{Name: name, Shape: shape, Init: model.Init{Kind: model.Normal, A: std}}
}

// bias returns a vector of zeros that does not decay.
func bias(name string, n int) model.Param {
	return model.Param{Name: name, Shape: []int{n}, Init: model.Init{Kind: model.Zeros}}
}

// gain returns a norm's weight: a vector of ones that does not decay.
func gain(name string, n int) model.Param {
	return model.Param{Name: name, Shape: []int{n}, Init: model.Init{Kind: model.Ones}}
}

// Embeddings returns a vector for each token, scaled so that a head's first scores have unit variance. Small models
// learn faster this way than with GPT-2's standard deviation of 0.02. At width 128, 250 steps of 1,024 bytes reach 2.56
// nats per byte with 0.02 and 2.36 with 0.05; 150 steps reach 2.48 with 0.05 and 2.43 with 0.088.
func Embeddings(name string, vocab, dim int) model.Param {
	return Matrix(name, vocab, dim, float32(1/math.Sqrt(float64(dim))))
}

// Xavier returns sqrt(2/(in+out)), the standard deviation that preserves the scale of activations and gradients (Glorot
// and Bengio 2010). IEEE square root and division give the same result on every machine.
func Xavier(in, out int) float32 { return float32(math.Sqrt(2 / float64(in+out))) }

// Residual replaces Xavier for a matrix whose product is added to the residual stream. Each block has two. As in GPT-2,
// they are scaled down so that the stream does not grow with depth.
func Residual(in, out, depth int) float32 {
	return float32(math.Sqrt(2 / float64(in+out) / float64(2*depth)))
}
