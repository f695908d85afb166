package vit

import (
	"fmt"

	"shoal/model"
	"shoal/model/internal/nn"
)

// HF is a vision transformer with a class token. Its parameters have the same names and shapes as in Hugging Face's
// files. It is immutable.
type HF struct {
	cfg    HFConfig
	units  []model.Unit
	stages []model.Stage
}

var (
	_ model.Model   = (*HF)(nil)
	_ model.Encoder = (*HF)(nil)
)

// NewHF returns a vision transformer of shape c. An error names the invalid setting.
func NewHF(c HFConfig) (*HF, error) {
	c = c.withDefaults()
	if err := c.validate(); err != nil {
		return nil, fmt.Errorf("vit: %w", err)
	}
	m := &HF{cfg: c}
	m.units, m.stages = nn.Stack{Embed: c.embed, Block: c.block, Head: c.head, Depth: c.Depth,
		BlockName: "vit.encoder.layer"}.Build()
	return m, nil
}

// Config returns the HFConfig passed to NewHF, with its defaults filled in.
func (m *HF) Config() HFConfig { return m.cfg }

// Units implements model.Model.
func (m *HF) Units() []model.Unit { return m.units }

// Stages implements model.Model.
func (m *HF) Stages() []model.Stage { return m.stages }

// Sample implements model.Model: an image as (Channels, Image, Image) floats, one label.
func (m *HF) Sample() model.Spec { return m.cfg.sample() }

// Encode implements model.Encoder, like Model.Encode.
func (m *HF) Encode(dst, src []float32) { m.cfg.cutPatches(dst, src) }
