package vit

import (
	"cmp"
	"fmt"

	"shoal/model/internal/nn"
)

// HFConfig is the shape of a Hugging Face vision transformer. In the fields that it adds to Config, zero means the
// default.
type HFConfig struct {
	Config
	Hidden  int     // width of the MLP; default 4*Dim
	NormEps float64 // added to the variance in every norm; default 1e-12
}

func (c HFConfig) withDefaults() HFConfig {
	c.Hidden = cmp.Or(c.Hidden, c.hidden())
	c.NormEps = cmp.Or(c.NormEps, 1e-12)
	return c
}

// validate returns an error that names the first invalid setting and its allowed values.
func (c HFConfig) validate() error {
	return cmp.Or(c.Config.validate(c.Hidden, 1), nn.InRange("norm_eps", c.NormEps, 1e-30, 1))
}

// String lists all settings, for model.Describe.
func (c HFConfig) String() string {
	return fmt.Sprintf("%v hidden %d norm_eps %v", c.Config, c.Hidden, c.NormEps)
}
