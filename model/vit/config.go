package vit

import (
	"cmp"
	"fmt"

	"shoal/model/internal/nn"
)

// Config is the shape of a vision transformer. Every field must be given.
type Config struct {
	Image    int // height and width of an image in pixels, a multiple of Patch; at most 65536
	Patch    int // height and width of a patch in pixels
	Channels int // values per pixel; at most 1024
	Dim      int // width of a token, a multiple of Heads; at most 65536
	Depth    int // blocks; at most 1024
	Heads    int // attention heads per block
	Classes  int // outputs; at most 2^24
}

func (c Config) grid() int   { return c.Image / c.Patch }
func (c Config) tokens() int { return c.grid() * c.grid() }            // T
func (c Config) patch() int  { return c.Channels * c.Patch * c.Patch } // P
func (c Config) hidden() int { return nn.HiddenRatio * c.Dim }

// validate returns an error that names the first invalid setting and its allowed values. hidden is the MLP's width.
func (c Config) validate(hidden, classTokens int) error {
	if err := cmp.Or(
		nn.InRange("image", c.Image, 1, 1<<16),
		nn.InRange("patch", c.Patch, 1, 1<<16),
		nn.InRange("channels", c.Channels, 1, 1<<10),
		nn.InRange("dim", c.Dim, 1, 1<<16),
		nn.InRange("depth", c.Depth, 1, 1<<10),
		nn.InRange("heads", c.Heads, 1, 1<<16),
		nn.InRange("classes", c.Classes, 1, 1<<24),
		nn.InRange("hidden", hidden, 1, 1<<20),
	); err != nil {
		return err
	}
	return cmp.Or(nn.Divides("patch", c.Patch, "image", c.Image), nn.Divides("heads", c.Heads, "dim", c.Dim),
		c.checkSize(int64(hidden), int64(classTokens)))
}

// checkSize checks the tensors' sizes against model.MaxElements. The ranges above rule out an overflow.
func (c Config) checkSize(hidden, classTokens int64) error {
	ch, img, pat := int64(c.Channels), int64(c.Image), int64(c.Patch)
	dim, tok := int64(c.Dim), int64(c.tokens())+classTokens
	return cmp.Or(
		nn.Fits("channels x image x image is %d", ch*img*img),
		nn.Fits("dim, patch, image and classes give a root unit of %d parameters",
			dim*(ch*pat*pat+tok+classTokens+int64(c.Classes)+4)),
		nn.Fits(fmt.Sprintf("dim is %d: a block would have %%d parameters", dim), dim*(4*dim+2*hidden+9)+hidden),
		nn.Fits("dim and image/patch give %d activations in a block for one sample", tok*max(4*dim, hidden)),
	)
}

// String lists all settings, for model.Describe.
func (c Config) String() string {
	return fmt.Sprintf("image %d patch %d channels %d dim %d depth %d heads %d classes %d",
		c.Image, c.Patch, c.Channels, c.Dim, c.Depth, c.Heads, c.Classes)
}
