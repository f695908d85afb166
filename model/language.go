package model

import "shoal/kernel"

// LanguageModel is a Model that predicts the token after each token. Its layers honor Ctx.Lengths and Ctx.Cache.
type LanguageModel interface {
	Model
	// Vocab returns the number of token ids.
	Vocab() int
	// Positions returns the length of the longest text that the model can read. It is at least Spec.Tokens.
	Positions() int
	// Logits replaces the last stage's Forward when generating. It returns Vocab scores for each row of x, from c.Out.
	// x may be any number of rows of that stage's input.
	Logits(c *Ctx, p []kernel.Buffer, x kernel.Buffer) kernel.Buffer
}

// Cache is one stage's KV cache: the keys and values of the tokens that its attention has seen. The zero Cache is
// empty.
type Cache struct{ keys, values kernel.Buffer }

// Free empties the cache.
func (c *Cache) Free(dev kernel.Device) {
	dev.Free(c.keys)
	dev.Free(c.values)
	*c = Cache{}
}

// Remember stores the rows of k and v in c.Cache, after its first c.Past rows. It returns all rows up to the new end.
func (c *Ctx) Remember(k, v kernel.Buffer, cols int) (keys, values kernel.Buffer) {
	return c.extend(&c.Cache.keys, c.Past*cols, k), c.extend(&c.Cache.values, c.Past*cols, v)
}

// extend is like append((*b)[:used], more...).
func (c *Ctx) extend(b *kernel.Buffer, used int, more kernel.Buffer) kernel.Buffer {
	end := used + more.Len
	if end > b.Len {
		grown := c.Out(max(end, 2*b.Len))
		if used > 0 {
			c.Copy(grown.Slice(0, used), b.Slice(0, used))
		}
		c.dev.Free(*b)
		*b = grown
	}
	c.Copy(b.Slice(used, more.Len), more)
	return b.Slice(0, end)
}
