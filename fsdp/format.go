package fsdp

import (
	"fmt"
	"math/big"

	"shoal/kernel"
)

// Format selects the number format in which gradients are summed and sent.
type Format string

const (
	Fixed32  Format = "fixed32" // 32-bit integers; the default
	Fixed16  Format = "fixed16" // 16-bit integers, rounded stochastically
	Float32  Format = "fp32"    // in float32, members in rank order
	BFloat16 Format = "bf16"    // the same, each member's sum rounded to bf16
)

// Exact reports whether a sum depends only on its summands, not on their order or on who computed them. The inexact
// formats exist for comparison. With them, the state hash depends on the number of members.
func (f Format) Exact() bool { return f == Fixed32 || f == Fixed16 || f == "" }

// Warning returns a message for the user if the format is inexact, and "" otherwise.
func (f Format) Warning() string {
	if f.Exact() {
		return ""
	}
	return fmt.Sprintf("precision.reduce %s: the result depends on the peers; other peers give a different state hash",
		string(f))
}

// valid returns an error unless f is a known format or empty.
func (f Format) valid() error {
	if f.Exact() || f == Float32 || f == BFloat16 {
		return nil
	}
	return fmt.Errorf("fsdp: gradients summed as %q: want fixed32, fixed16, fp32 or bf16", f)
}

// wire returns the bytes per element on the wire for a member's local sum and for the total.
func (f Format) wire() (own, all int64) {
	switch f {
	case Fixed16:
		return 2, 2
	case BFloat16:
		return 2, 4
	}
	return 4, 4
}

// format implements a Format; see fixed and float. A "local sum" covers one member's microbatches, and the "total"
// covers all members. Elements of sums have 4 bytes and are stored as int32 on the host, whatever their real type.
type format interface {
	// dtype returns the type of sums on a device.
	dtype() kernel.DType
	// collect adds g, one microbatch's gradient of one tensor, to the local sum.
	collect(dev kernel.Device, sum, g kernel.Buffer, s summand)
	// encode rounds a local sum to the wire format.
	encode(dev kernel.Device, sum kernel.Buffer)
	// alone returns u's total as a device buffer, so that the only member that computes can collect gradients directly
	// into it. It returns the zero Buffer if that is not possible.
	alone(e *Engine, u *unit) kernel.Buffer
	// addHere adds this member's own part of the local sum to the total without a download. It reports whether it
	// could.
	addHere(e *Engine, u *unit, sum kernel.Buffer) bool
	// add adds a piece of a member's local sum to the total, at own[offset:]. The caller holds u.mu.
	add(u *unit, own []int32, source, offset int, data []byte)
	// finish completes the total once every local sum has arrived. The caller holds u.mu.
	finish(u *unit, own []int32)
	// forget drops the data that add has buffered.
	forget(u *unit)
	// measure adds the squares of the given parts to the report.
	measure(e *Engine, report *ready, parts []part)

	// outgrown reports whether the gradients seen overflowed their range, which requires a retry.
	outgrown(exps, seen []int16) bool
	// norm returns the Euclidean norm of the mean gradient.
	norm(sum *ready, exps []int16) *big.Float
	// factor returns the multiplier that turns a tensor's total into its clipped mean gradient.
	factor(o *Outcome, tensor int) float32
}

// summand identifies one gradient by its tensor, step, stage and microbatch in the global batch.
type summand struct {
	tensor                  string
	exp                     int16
	step, stage, microbatch int
	off                     int // of a slice, in the tensor
}

// part is a part of a tensor's sum.
type part struct {
	tensor int
	sum    []int32
}

// newFormat returns the implementation of h.Reduce for layout l. meter counts its temporary memory.
func newFormat(h *Hyper, l *Layout, meter *kernel.Meter) format {
	m := len(microbatches(h.Batch, h.Microbatch))
	switch h.Reduce {
	case Fixed16:
		return &fixed{fraction: fractionBits(11, m, l.uses), random: true, seed: h.Seed, first: h.firstMicrobatch()}
	case Float32, BFloat16:
		return &float{half: h.Reduce == BFloat16, meter: meter}
	}
	return &fixed{fraction: fractionBits(24, m, l.uses)}
}
