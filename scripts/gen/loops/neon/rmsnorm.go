package main

import "shoal/scripts/gen/internal/a64"

// The passes of RMSNorm and RMSNormBackward over one row.

func rmsSquares(f *a64.File) {
	l := begin(f, "rmsSquares", "sums x*x in 16 lanes, which must divide n.", floats("lanes", "x")...)
	l.endSum("R2", "R0", func() vector {
		x := l.take("R1")
		return l.mul(x, x)
	})
}

func rmsScale(f *a64.File) {
	l := begin(f, "rmsScale", "sets y = (x*rstd) * gamma.", with(floats("y", "x", "gamma"), "rstd")...)
	l.store(l.mul(l.mul(l.take("R1"), all(0)), l.take("R2")), "R0")
	l.end("R3")
}

func rmsProducts(f *a64.File) {
	l := begin(f, "rmsProducts", "sums (dy*gamma) * (x*rstd) in 16 lanes, which must divide n.",
		with(floats("lanes", "dy", "gamma", "x"), "rstd")...)
	l.endSum("R4", "R0", func() vector { return l.mul(l.mul(l.take("R1"), l.take("R2")), l.mul(l.take("R3"), all(0))) })
}

func rmsGradient(f *a64.File) {
	l := begin(f, "rmsGradient", "sets dx = rstd * (dy*gamma - (x*rstd)*mean).",
		with(floats("dx", "dy", "gamma", "x"), "rstd", "mean")...)
	g, xhat := l.mul(l.take("R1"), l.take("R2")), l.mul(l.take("R3"), all(0))
	l.store(l.mul(all(0), l.sub(g, l.mul(xhat, all(1)))), "R0")
	l.end("R4")
}

func rmsColumns(f *a64.File) {
	l := begin(f, "rmsColumns", "adds dy * (x*rstd) to dgamma.", with(floats("dgamma", "dy", "x"), "rstd")...)
	l.store(l.plus(l.load("R0"), l.mul(l.take("R1"), l.mul(l.take("R2"), all(0)))), "R0")
	l.end("R3")
}
