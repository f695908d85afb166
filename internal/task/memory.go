package task

import (
	"errors"
	"fmt"

	"shoal/fsdp"
	"shoal/internal/device"
	"shoal/internal/place"
	"shoal/kernel"
	"shoal/report"
)

// BytesPerParameter is the state stored for each parameter: its value and AdamW's two moments, all float32.
const BytesPerParameter = 12

// GPUBytes returns the number of bytes that must fit in a GPU's memory, not counting activations.
func GPUBytes(c *fsdp.Config, offload bool) int64 {
	rest, need := fsdp.Need(c)
	if offload {
		return need - rest
	}
	return need
}

// UseDevice completes c for a peer that offers this much memory and computes on dev, which is or wraps opened.
// Activations get a quarter of the memory, or what the rest leaves if that is less.
func (t *Task) UseDevice(c *fsdp.Config, opened *device.Device, dev kernel.Device, memory int64) {
	c.Device, c.Offload = dev, opened.Offload
	if opened.Card > 0 {
		memory = min(memory, opened.Card)
	}
	var kept int64
	switch {
	case t.Base == nil:
	case opened.Card > 0:
		pinned := min(max(0, t.baseRoom(memory)-t.Base.OnGPU(dev, 0).OpenBytes()), t.Base.Size())
		c.Base, kept = t.Base.OnGPU(dev, pinned), pinned+t.reserve(memory)/2
	default: // half of the reserve is for the activations that are needed beyond the budget
		c.Base, kept = t.Base.On(dev), t.Base.Kept(t.baseRoom(memory))+t.reserve(memory)/2
	}
	c.ActivationBudget = activationBudget(memory, GPUBytes(c, opened.Offload)+kept)
}

func activationBudget(memory, taken int64) int64 { return max(1, min(memory/4, memory-taken)) }

// ExplainMemory adds advice to the error of a step that hit the container's memory limit. Other errors pass through.
func ExplainMemory(err error) error {
	if most := memoryLimit(); most > 0 && errors.Is(err, kernel.ErrMemory) {
		return fmt.Errorf("memory: a step needs more than the %s available for tensors in this container: "+
			"use a smaller train.microbatch, or more peers", report.Bytes(most))
	}
	return err
}

// room returns a function that reports whether a peer can hold a given number of elements. It reserves space for a
// step's temporary buffers, and a quarter of the memory for activations.
func (t *Task) room() place.Room {
	held, borrowed := t.MemoryCosts()
	return func(mebibytes, elements int64) bool { return (borrowed+held*elements)>>20 < mebibytes-mebibytes/4 }
}

// MemoryCosts returns the bytes that a peer needs for each element that it holds, and for a step's temporary buffers.
func (t *Task) MemoryCosts() (perElement, borrowed int64) {
	c := t.EngineConfigFor(&fsdp.View{Size: 2, Standby: true})
	_, borrowed = fsdp.Need(&c)
	return c.Hyper.StateBytes() + 4, borrowed
}
