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
	if err := c.validate(c.hidden(), 0); err != nil {
		return nil, fmt.Errorf("vit: %w", err)
	}
	m := &Model{cfg: c}
	m.units, m.stages = nn.Stack{Embed: c.embed, Block: c.block, Head: c.head, Depth: c.Depth,
		BlockName: "blocks"}.Build()
	return m, nil
}

// Config returns the Config passed to New.
func (m *Model) Config() Config { return m.cfg }

// Units implements model.Model.
func (m *Model) Units() []model.Unit { return m.units }

// Stages implements model.Model.
func (m *Model) Stages() []model.Stage { return m.stages }

// Sample implements model.Model: an image as (Channels, Image, Image) floats, one label.
func (m *Model) Sample() model.Spec { return m.cfg.sample() }

func (c Config) sample() model.Spec {
	return model.Spec{Floats: c.Channels * c.Image * c.Image, Labels: 1}
}

// Encode implements model.Encoder: it turns an image (Channels, Image, Image) into its patches (T, P), which the patch
// embedding multiplies. Patches are in reading order; inside a patch the order is channel, row, column.
func (m *Model) Encode(dst, src []float32) { m.cfg.cutPatches(dst, src) }

func (c Config) cutPatches(dst, src []float32) {
	side, p := c.Image, c.Patch
	for gy := range c.grid() {
		for gx := range c.grid() {
			for ch := range c.Channels {
				for y := range p {
					row := (ch*side+gy*p+y)*side + gx*p
					copy(dst[:p], src[row:row+p])
					dst = dst[p:]
				}
			}
		}
	}
}
