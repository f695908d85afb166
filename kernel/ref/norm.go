package ref

import "shoal/kernel"

// LayerNorm normalises each row of x (rows, cols): y = (x - mean) * rstd * gamma + beta. The mean and variance are row
// reductions. See Ba, Kiros and Hinton 2016, arXiv 1607.06450.
func LayerNorm(y, mean, rstd, x, gamma, beta []float32, rows, cols int) {
	LayerNormWithEps(y, mean, rstd, x, gamma, beta, rows, cols, kernel.LayerNormEps)
}

// LayerNormWithEps is LayerNorm with rstd = 1/sqrt(variance + eps).
func LayerNormWithEps(y, mean, rstd, x, gamma, beta []float32, rows, cols int, eps float32) {
	n := float32(cols)
	for r := range rows {
		xr, yr := x[r*cols:][:cols], y[r*cols:][:cols]
		mu := laneSum(cols, func(i int) float32 { return xr[i] }) / n
		variance := laneSum(cols, func(i int) float32 {
			d := xr[i] - mu
			return float32(d * d)
		}) / n
		rs := 1 / Sqrt(variance+eps)
		for i := range xr {
			yr[i] = float32(float32((xr[i]-mu)*rs)*gamma[i]) + beta[i]
		}
		mean[r], rstd[r] = mu, rs
	}
}

// LayerNormBackward: with xhat = (x - mean) * rstd and g = dy * gamma,
//
//	dx = rstd * ((g - mean(g)) - xhat * mean(g*xhat)),  dgamma = sum of dy*xhat,  dbeta = sum of dy
//
// where the means are row reductions and the sums are chains over rows from 0. dx may be dy.
func LayerNormBackward(dx, dgamma, dbeta, dy, x, mean, rstd, gamma []float32, rows, cols int) {
	clear(dgamma)
	clear(dbeta)
	n := float32(cols)
	for r := range rows {
		dyr, dxr := dy[r*cols:][:cols], dx[r*cols:][:cols]
		xhat := func(i int) float32 { return float32((x[r*cols+i] - mean[r]) * rstd[r]) }
		g := func(i int) float32 { return float32(dyr[i] * gamma[i]) }
		for i := range dyr {
			dgamma[i] += float32(dyr[i] * xhat(i))
			dbeta[i] += dyr[i]
		}
		mg := laneSum(cols, g) / n
		mgx := laneSum(cols, func(i int) float32 { return float32(g(i) * xhat(i)) }) / n
		for i := range dyr {
			dxr[i] = rstd[r] * ((g(i) - mg) - float32(xhat(i)*mgx))
		}
	}
}

// RMSNorm scales each row of x (rows, cols): y = (x * rstd) * gamma, rstd = 1/sqrt(mean(x*x) + eps). The mean is a row
// reduction. See Zhang and Sennrich 2019, arXiv 1910.07467.
func RMSNorm(y, rstd, x, gamma []float32, rows, cols int, eps float32) {
	for r := range rows {
		xr, yr := x[r*cols:][:cols], y[r*cols:][:cols]
		squares := laneSum(cols, func(i int) float32 { return float32(xr[i] * xr[i]) })
		rstd[r] = 1 / Sqrt(squares/float32(cols)+eps)
		for i := range xr {
			yr[i] = float32(xr[i]*rstd[r]) * gamma[i]
		}
	}
}

// RMSNormBackward: with xhat = x * rstd and g = dy * gamma,
//
//	dx = rstd * (g - xhat * mean(g*xhat)),  dgamma = sum of dy*xhat
//
// These are the bits of LayerNormBackward with +0 for both mean and mean(g). dx may be dy.
func RMSNormBackward(dx, dgamma, dy, x, rstd, gamma []float32, rows, cols int) {
	clear(dgamma)
	for r := range rows {
		dyr, dxr := dy[r*cols:][:cols], dx[r*cols:][:cols]
		xhat := func(i int) float32 { return float32(x[r*cols+i] * rstd[r]) }
		g := func(i int) float32 { return float32(dyr[i] * gamma[i]) }
		mgx := laneSum(cols, func(i int) float32 { return float32(g(i) * xhat(i)) }) / float32(cols)
		for i := range dyr {
			dgamma[i] += float32(dyr[i] * xhat(i))
			dxr[i] = rstd[r] * (g(i) - float32(xhat(i)*mgx))
		}
	}
}
