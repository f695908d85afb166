package nn

import (
	"shoal/kernel"
	"shoal/model"
)

// Alloc returns a buffer of n values, like Ctx.Keep and Ctx.Temp.
type Alloc func(n int) kernel.Buffer

// Kept returns an Alloc for the backward pass. Instead of allocating, it returns the buffers that Forward got from
// c.Keep, in the same order. This lets one function lay out a layer's activations for both passes.
func Kept(c *model.Ctx) Alloc {
	i := -1
	return func(int) kernel.Buffer {
		i++
		return c.Kept(i)
	}
}
