package model

import "shoal/kernel"

// Ctx gives a Layer what it needs to compute one stage for one microbatch: the device's ops, the batch, and memory with
// the right lifetime. Layers only read its fields and call the methods that give them memory, Predict and
// Remember. The other methods are for the code that runs the model.
type Ctx struct {
	kernel.Ops

	N      int           // samples in this microbatch
	Input  kernel.Buffer // (N, Spec.Floats) F32, or zero
	Tokens kernel.Buffer // (N, Spec.Tokens) I32, or zero
	Labels kernel.Buffer // (N, Spec.Labels) I32

	// Lengths is Batch.Lengths. If it is set, Tokens and Labels hold the samples back to back, without their padding.
	Lengths []int32
	// Labeled lists the labels that are not ignored, so that a layer can skip the others. It is nil without Lengths.
	Labeled []Rows

	// Cache is set while a LanguageModel generates text. The batch is then one sample, which continues the Past tokens
	// before it. There are no labels and no backward pass.
	Cache *Cache
	Past  int

	// KeepAll asks Forward to save time by also keeping activations that are cheap to recompute. Backward sees the same
	// value.
	KeepAll bool
	// Again says that Forward runs only for what it keeps. It may skip the rest, and return the zero Buffer.
	Again bool

	dev   kernel.Device
	temps []kernel.Buffer
	kept  []kernel.Buffer
	pred  kernel.Buffer

	frozen frozenOps
}

// NewCtx returns a context for one stage and one microbatch. The batch must be on dev.
func NewCtx(dev kernel.Device, in DeviceBatch) *Ctx {
	c := &Ctx{dev: dev}
	c.Reset(in)
	return c
}

// Reset prepares c for another stage or microbatch. Call Drop first.
func (c *Ctx) Reset(in DeviceBatch) {
	*c = Ctx{Ops: c.dev, N: in.N, Input: in.Input, Tokens: in.Tokens, Labels: in.Labels,
		dev: c.dev, temps: c.temps, kept: c.kept}
	if in.packed != nil {
		c.Lengths, c.Labeled = in.packed.lengths, in.packed.labeled
	}
}

// On switches c to dev, which must share its memory with the previous device.
func (c *Ctx) On(dev kernel.Device) { c.dev, c.Ops = dev, dev }

// AllowFrozen allows zero Buffers in Backward's dp, for parameters that need no gradient.
func (c *Ctx) AllowFrozen() {
	c.frozen = frozenOps{c.dev, c}
	c.Ops = &c.frozen
}

// Temp returns a buffer of n float32 values. It is freed when this call of Forward or Backward returns.
func (c *Ctx) Temp(n int) kernel.Buffer { return c.TempOf(kernel.F32, n) }

// TempOf is like Temp for values of any type.
func (c *Ctx) TempOf(t kernel.DType, n int) kernel.Buffer {
	b := c.dev.Alloc(kernel.Activations, t, n)
	c.temps = append(c.temps, b)
	return b
}

// Constant is like Temp, but fills the buffer with values from the host.
func (c *Ctx) Constant(values []float32) kernel.Buffer {
	b := c.Temp(len(values))
	c.dev.Upload(b, kernel.Bytes(values))
	return b
}

// Indices is like Constant for I32 values.
func (c *Ctx) Indices(values []int32) kernel.Buffer {
	b := c.TempOf(kernel.I32, len(values))
	c.dev.Upload(b, kernel.Bytes(values))
	return b
}

// Keep returns a buffer of n float32 values for Forward to fill. Backward gets the i-th such buffer from Kept(i).
func (c *Ctx) Keep(n int) kernel.Buffer {
	b := c.dev.Alloc(kernel.Activations, kernel.F32, n)
	c.kept = append(c.kept, b)
	return b
}

// Kept returns the i-th buffer (from 0) that Forward got from Keep.
func (c *Ctx) Kept(i int) kernel.Buffer { return c.kept[i] }

// Out returns a buffer of n float32 values for the layer's result. The layer's caller frees it.
func (c *Ctx) Out(n int) kernel.Buffer { return c.dev.Alloc(kernel.Activations, kernel.F32, n) }

// Discard frees a buffer from Out that the layer does not return after all.
func (c *Ctx) Discard(b kernel.Buffer) { c.dev.Free(b) }

// Predict records the model's answer for each label, from logits (rows, cols). The last stage of a classifier or
// language model calls it in Forward, so that accuracy can be measured.
func (c *Ctx) Predict(logits kernel.Buffer, rows, cols int) {
	c.dev.Argmax(c.NewPredictions(rows), logits, rows, cols)
}

// NewPredictions replaces Predict in a layer that never has all logits at once. The layer fills the result (I32).
func (c *Ctx) NewPredictions(rows int) kernel.Buffer {
	c.dev.Free(c.pred)
	c.pred = c.dev.Alloc(kernel.Activations, kernel.I32, rows)
	return c.pred
}

// Predictions returns what Predict recorded (I32), or the zero Buffer.
func (c *Ctx) Predictions() kernel.Buffer { return c.pred }

// EndCall frees the temporary memory. The runner calls it after each Forward and Backward.
func (c *Ctx) EndCall() {
	for _, b := range c.temps {
		c.dev.Free(b)
	}
	c.temps = c.temps[:0]
}

// Drop frees what Forward kept. The runner calls it after Backward, or after a Forward that will be recomputed.
func (c *Ctx) Drop() {
	for _, b := range c.kept {
		c.dev.Free(b)
	}
	c.kept = c.kept[:0]
	c.dev.Free(c.pred)
	c.pred = kernel.Buffer{}
}
