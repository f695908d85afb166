package llama

import (
	"fmt"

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

var _ model.LanguageModel = (*Model)(nil)

// New returns a language model of shape c. An error names the invalid setting.
func New(c Config) (*Model, error) {
	c = c.withDefaults()
	if err := c.validate(); err != nil {
		return nil, fmt.Errorf("llama: %w", err)
	}
	m := &Model{cfg: c}
	m.units, m.stages = nn.Stack{Embed: c.embed, Block: c.blocks(), Head: c.head, Depth: c.Depth,
		BlockName: "model.layers"}.Build()
	return m, nil
}

// Config returns the Config passed to New, with its defaults filled in.
func (m *Model) Config() Config { return m.cfg }

// Units implements model.Model.
func (m *Model) Units() []model.Unit { return m.units }

// Stages implements model.Model.
func (m *Model) Stages() []model.Stage { return m.stages }

// Sample implements model.Model: Context tokens, and for each the token that follows it. A label < 0 is padding.
func (m *Model) Sample() model.Spec {
	return model.Spec{Tokens: m.cfg.Context, Labels: m.cfg.Context}
}

// Vocab implements model.LanguageModel.
func (m *Model) Vocab() int { return m.cfg.Vocab }

// Positions implements model.LanguageModel.
func (m *Model) Positions() int {
	if s := m.cfg.RopeScaling; s.Type == "longrope" {
		return min(m.cfg.Positions, s.OriginalPositions)
	}
	return m.cfg.Positions
}

// Logits implements model.LanguageModel. p and x are the last stage's parameters and input.
func (m *Model) Logits(c *model.Ctx, p []kernel.Buffer, x kernel.Buffer) kernel.Buffer {
	return m.stages[len(m.stages)-1].Layer.(nn.Output).Logits(c, p, x)
}
