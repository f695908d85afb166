package nn

import (
	"shoal/kernel"
	"shoal/model"
)

// Alloc returns a buffer of n values, like Ctx.Keep and Ctx.Temp.
type Alloc func(n int) kernel.Buffer

// Kept returns an Alloc that yields the buffers that Forward got from c.Keep, in order. So a single function can lay
// out a layer's activations for both passes.
func Kept(c *model.Ctx) Alloc {
	i := -1
	return func(int) kernel.Buffer {
		i++
		return c.Kept(i)
	}
}
