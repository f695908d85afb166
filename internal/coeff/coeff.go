// Package coeff holds the constants shared by the plain Go loops of kernel/cpu and the generators of its assembly.
package coeff

// Constants of the exponential and of GELU. See ref.Exp, ref.GELU and ref.GELUErf for their meaning.
const (
	ExpMax   = 89
	ExpMin   = -104
	RoundBit = 12582912.0
	Log2e    = 1.44269504
	Ln2Hi    = 0.693359375
	Ln2Lo    = -2.12194440e-4
	Exp2     = 0x1.fffffcp-2
	Exp3     = 0x1.55549p-3
	Exp4     = 0x1.5558fcp-5
	Exp5     = 0x1.123b9ap-7
	Exp6     = 0x1.6a2124p-10

	GeluA = 1.5957691216057308
	GeluB = 0.044715 * GeluA
	GeluC = 3 * GeluB
	GeluX = 10

	InvSqrt2Pi = 0.3989422804014327
)

// NormalTail holds the coefficients of t^9 down to t in ref.GELUErf.
var NormalTail = [...]float32{
	0x1.b9a4e6p-6, -0x1.44153p-3, 0x1.396ccap-2, -0x1.b97de6p-3, 0x1.a890c2p-3,
	0x1.fdfb5ep-6, 0x1.aa32b2p-4, 0x1.9371c6p-4, 0x1.98c4f6p-4,
}
