package vit

import (
	"fmt"

	"shoal/model"
	"shoal/model/internal/nn"
)

// Model is a vision transformer. It is immutable.
type Model struct {
	cfg    Config
	units  []model.Unit
	stages []model.Stage
}

var (
	_ model.Model   = (*Model)(nil)
	_ model.Encoder = (*Model)(nil)
)

// New returns a vision transformer of shape c. An error names the invalid setting.
func New(c Config) (*Model, error) {
	if err := c.validate(); err != nil {
		return nil, err
	}
	m := &Model{cfg: c}
	m.units = append(m.units, rootUnit(c))
	for i := range c.Depth {
		m.units = append(m.units, blockUnit(c, i))
	}
	root := nn.Names(m.units[0])
	m.stages = append(m.stages, model.Stage{Unit: 0, Params: root[:embedParams], Layer: embed{c}})
	for i := range c.Depth {
		m.stages = append(m.stages, model.Stage{Unit: 1 + i, Params: nn.Names(m.units[1+i]), Layer: c.block()})
	}
	m.stages = append(m.stages, model.Stage{Unit: 0, Params: root[embedParams:], Layer: head{c}})
	return m, nil
}

// Config returns the Config passed to New.
func (m *Model) Config() Config { return m.cfg }

// Units implements model.Model.
func (m *Model) Units() []model.Unit { return m.units }

// Stages implements model.Model.
func (m *Model) Stages() []model.Stage { return m.stages }

// Sample implements model.Model: an image as (Channels, Image, Image) floats, one label.
func (m *Model) Sample() model.Spec {
	return model.Spec{Floats: m.cfg.Channels * m.cfg.Image * m.cfg.Image, Labels: 1}
}

// Encode implements model.Encoder: it turns an image (Channels, Image, Image) into its patches (T, P), which the patch
// embedding multiplies. Patches are in reading order; inside a patch the order is channel, row, column.
func (m *Model) Encode(dst, src []float32) {
	side, p := m.cfg.Image, m.cfg.Patch
	for gy := range m.cfg.grid() {
		for gx := range m.cfg.grid() {
			for ch := range m.cfg.Channels {
				for y := range p {
					row := (ch*side+gy*p+y)*side + gx*p
					copy(dst[:p], src[row:row+p])
					dst = dst[p:]
				}
			}
		}
	}
}

func (c Config) block() nn.Block { return nn.Block{Tokens: c.tokens(), Dim: c.Dim, Heads: c.Heads} }

// rootUnit lists the parameters of the embed stage (the first embedParams) and of the head stage.
func rootUnit(c Config) model.Unit {
	return model.Unit{Name: "root", Params: []model.Param{
		weight("patch_embed.weight", c.Dim, c.patch()),
		nn.Bias("patch_embed.bias", c.Dim),
		nn.Positions("pos_embed", c.tokens(), c.Dim, posStd),
		nn.Gain("norm.weight", c.Dim),
		nn.Bias("norm.bias", c.Dim),
		weight("head.weight", c.Classes, c.Dim),
		nn.Bias("head.bias", c.Classes),
	}}
}

func blockUnit(c Config, i int) model.Unit {
	name := fmt.Sprintf("blocks.%d", i)
	p := name + "."
	return model.Unit{Name: name, Params: []model.Param{
		nn.Gain(p+"norm1.weight", c.Dim),
		nn.Bias(p+"norm1.bias", c.Dim),
		weight(p+"attn.qkv.weight", 3*c.Dim, c.Dim),
		nn.Bias(p+"attn.qkv.bias", 3*c.Dim),
		weight(p+"attn.proj.weight", c.Dim, c.Dim),
		nn.Bias(p+"attn.proj.bias", c.Dim),
		nn.Gain(p+"norm2.weight", c.Dim),
		nn.Bias(p+"norm2.bias", c.Dim),
		weight(p+"mlp.fc1.weight", c.hidden(), c.Dim),
		nn.Bias(p+"mlp.fc1.bias", c.hidden()),
		weight(p+"mlp.fc2.weight", c.Dim, c.hidden()),
		nn.Bias(p+"mlp.fc2.bias", c.Dim),
	}}
}

// posStd is the standard deviation of the initial position embeddings.
const posStd = 0.02

// weight returns a matrix (out, in) with Xavier initialization. Narrow models need it: the default run on digits
// reaches 99.6% accuracy with it, but only 86% with a standard deviation of 0.02.
func weight(name string, out, in int) model.Param {
	return nn.Matrix(name, out, in, nn.Xavier(in, out))
}
