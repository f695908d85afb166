package gpt

import (
	"fmt"
	"math"

	"shoal/kernel"
	"shoal/model"
	"shoal/model/internal/nn"
)

// Model is a language model. It is immutable.
type Model struct {
	cfg    Config
	units  []model.Unit
	stages []model.Stage
}

var _ model.Model = (*Model)(nil)

// New returns a language model of shape c. An error names the invalid setting.
func New(c Config) (*Model, error) {
	if err := c.validate(); err != nil {
		return nil, err
	}
	m := &Model{cfg: c}
	m.units = append(m.units, rootUnit(c))
	m.stages = append(m.stages, model.Stage{Unit: 0, Params: []string{wte, wpe}, Layer: embed{c}})
	for i := range c.Depth {
		u := blockUnit(c, i)
		m.units = append(m.units, u)
		m.stages = append(m.stages, model.Stage{Unit: 1 + i, Params: nn.Names(u), Layer: c.block()})
	}
	m.stages = append(m.stages,
		model.Stage{Unit: 0, Params: []string{wte, lnF + ".weight", lnF + ".bias"}, Layer: head{c}})
	return m, nil
}

// Config returns the Config passed to New.
func (m *Model) Config() Config { return m.cfg }

// Units implements model.Model.
func (m *Model) Units() []model.Unit { return m.units }

// Stages implements model.Model.
func (m *Model) Stages() []model.Stage { return m.stages }

// Sample implements model.Model: Context tokens, and for each the token that follows it. A label < 0 is padding.
func (m *Model) Sample() model.Spec {
	return model.Spec{Tokens: m.cfg.Context, Labels: m.cfg.Context}
}

// Logits returns the next-token scores (B, T, V) at each position, for sampling. p and x are the last stage's
// parameters and input. The caller frees the result.
func (m *Model) Logits(c *model.Ctx, p []kernel.Buffer, x kernel.Buffer) kernel.Buffer {
	rows := c.N * m.cfg.Context
	y := c.Out(rows * m.cfg.Vocab)
	head{m.cfg}.logits(c, y, c.Temp(rows), c.Temp(rows), p, x)
	return y
}

// Names of the root unit's parameters.
const (
	wte = "wte.weight"
	wpe = "wpe.weight"
	lnF = "ln_f"
)

func rootUnit(c Config) model.Unit {
	return model.Unit{Name: "root", Params: []model.Param{
		nn.Matrix(wte, c.Vocab, c.Dim, c.embedding()),
		nn.Positions(wpe, c.Context, c.Dim, c.embedding()),
		nn.Gain(lnF+".weight", c.Dim),
		nn.Bias(lnF+".bias", c.Dim),
	}}
}

// blockUnit lists a block's parameters in nn.Block's order. Matrices are (in, out).
func blockUnit(c Config, i int) model.Unit {
	name := fmt.Sprintf("h.%d", i)
	p := name + "."
	return model.Unit{Name: name, Params: []model.Param{
		nn.Gain(p+"ln_1.weight", c.Dim),
		nn.Bias(p+"ln_1.bias", c.Dim),
		inner(p+"attn.c_attn.weight", c.Dim, 3*c.Dim),
		nn.Bias(p+"attn.c_attn.bias", 3*c.Dim),
		residual(p+"attn.c_proj.weight", c.Dim, c.Dim, c.Depth),
		nn.Bias(p+"attn.c_proj.bias", c.Dim),
		nn.Gain(p+"ln_2.weight", c.Dim),
		nn.Bias(p+"ln_2.bias", c.Dim),
		inner(p+"mlp.c_fc.weight", c.Dim, c.hidden()),
		nn.Bias(p+"mlp.c_fc.bias", c.hidden()),
		residual(p+"mlp.c_proj.weight", c.hidden(), c.Dim, c.Depth),
		nn.Bias(p+"mlp.c_proj.bias", c.Dim),
	}}
}

// embedding returns the standard deviation of the initial embeddings, which gives the tied head's first scores unit
// variance. Small models learn faster with it than with GPT-2's 0.02. At width 128, 250 steps of 1,024 bytes reach 2.56
// nats per byte with 0.02 and 2.36 with 0.05; 150 steps reach 2.48 with 0.05 and 2.43 with 0.088.
func (c Config) embedding() float32 { return float32(1 / math.Sqrt(float64(c.Dim))) }

// inner returns a matrix inside a block, with Xavier's variance.
func inner(name string, in, out int) model.Param {
	return nn.Matrix(name, in, out, nn.Xavier(in, out))
}

// residual returns a matrix whose product is added to the residual stream. Each block has two. As in GPT-2, they are
// scaled down so that the stream does not grow with depth.
func residual(name string, in, out, depth int) model.Param {
	return nn.Matrix(name, in, out, float32(math.Sqrt(2/float64(in+out)/float64(2*depth))))
}
