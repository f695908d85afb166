package fsdp

import (
	"encoding/binary"
	"slices"

	"shoal/kernel"
)

// A member that receives a NaN parameter computes NaN through no fault of its own, so it records the sender. When the
// leader checks that member's report (see claim.go), each owner says whether it really has a non-finite parameter.

// inspect notes the ranks whose part of a gathered unit is not finite.
func (a *attempt) inspect(g *gathering) {
	width := a.e.cfg.ParamType.Size()
	for r, part := range g.parts {
		if r != a.e.rank && !slices.Contains(a.nanFrom, r) && !allFinite(part, width) {
			a.nanFrom = append(a.nanFrom, r)
		}
	}
}

// inspectVisit notes a visit whose data is not finite, by the tag that it has for the first microbatch.
func (a *attempt) inspectVisit(v visit, data []byte) {
	if tag := a.flow.tag(visit{0, v.leg, v.back}); !slices.Contains(a.nanFrom, tag) && !allFinite(data, 4) {
		a.nanFrom = append(a.nanFrom, tag)
	}
}

// allFinite reports whether all values in b are finite. width is 2 for bf16 and 4 for float32. It relies on a carry:
// adding 1 to an all-ones exponent sets the sign bit.
func allFinite(b []byte, width int) bool {
	ones := uint64(0x0080_0080_0080_0080)
	if width == 4 {
		ones = 0x0080_0000_0080_0000
	}
	le, exponents, carried := binary.LittleEndian, ones*0xff, uint64(0)
	var rest [32]byte
	copy(rest[:], b[len(b)&^31:])
	for _, b := range [][]byte{b, rest[:]} {
		for ; len(b) >= 32; b = b[32:] {
			carried |= (le.Uint64(b)&exponents + ones) | (le.Uint64(b[8:])&exponents + ones) |
				(le.Uint64(b[16:])&exponents + ones) | (le.Uint64(b[24:])&exponents + ones)
		}
	}
	return carried&(ones<<8) == 0
}

// diverged reports whether this member owns a parameter that is not finite or could overflow when rounded to bf16.
func (e *Engine) diverged() bool {
	largest, values := e.dev.Alloc(kernel.GradientWork, kernel.F32, len(e.units)), make([]float32, len(e.units))
	defer e.dev.Free(largest)
	e.dev.Zero(largest)
	for i, u := range e.units {
		if n := u.own.p.Len; n > 0 {
			p := e.dev.Alloc(kernel.Gathered, kernel.F32, n) // under Offload, ops can't use u.own.p directly
			e.dev.Copy(p, u.own.p)
			e.dev.MaxAbs(largest.Slice(i, 1), p)
			e.dev.Free(p)
		}
	}
	_ = e.dev.Download(kernel.Bytes(values), largest) // Sync reports the error
	return slices.Max(values) > 0x1p127
}
