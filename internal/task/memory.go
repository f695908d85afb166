package task

import (
	"errors"
	"fmt"

	"shoal/fsdp"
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

// ActivationBudget returns a quarter of a device's memory, or what remains after need bytes if that is less.
func ActivationBudget(memory, need int64) int64 { return max(1, min(memory/4, memory-need)) }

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
	c := t.EngineConfigFor(&fsdp.View{Size: 2, Standby: true})
	held := c.Hyper.StateBytes() + 4 // with its gradient
	_, borrowed := fsdp.Need(&c)
	return func(mebibytes, elements int64) bool { return (borrowed+held*elements)>>20 < mebibytes-mebibytes/4 }
}
