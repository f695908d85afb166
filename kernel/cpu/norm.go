package cpu

import "shoal/kernel"

type layerNorm struct {
	*ops
	y, mean, rstd, x, gamma, beta []float32
	cols                          int
	eps                           float32
}

func (o *ops) LayerNorm(y, mean, rstd, x, gamma, beta kernel.Buffer, rows, cols int) {
	o.LayerNormWithEps(y, mean, rstd, x, gamma, beta, rows, cols, kernel.LayerNormEps)
}

func (o *ops) LayerNormWithEps(y, mean, rstd, x, gamma, beta kernel.Buffer, rows, cols int, eps float32) {
	run(o, &o.args.layerNorm, layerNorm{o, f32(y), f32(mean), f32(rstd), f32(x), f32(gamma), f32(beta), cols, eps},
		rows, grainMedium/max(cols, 1))
}

func (a *layerNorm) Do(_, lo, hi int) {
	i, j := lo*a.cols, hi*a.cols
	a.loops.layerNorm(a.y[i:j], a.mean[lo:hi], a.rstd[lo:hi], a.x[i:j], a.gamma, a.beta, a.eps)
}

// LayerNormBackward reads each row once if there is only one worker. Several workers compute dgamma and dbeta by
// columns first, because dx may overwrite dy.
func (o *ops) LayerNormBackward(dx, dgamma, dbeta, dy, x, mean, rstd, gamma kernel.Buffer, rows, cols int) {
	dxs, dgs, dbs, dys, xs := f32(dx), f32(dgamma), f32(dbeta), f32(dy), f32(x)
	ms, rs, gs := f32(mean), f32(rstd), f32(gamma)
	if o.pool.Size() == 1 {
		o.loops.layerNormBackwardColumns(dxs, dgs, dbs, dys, xs, ms, rs, gs)
		return
	}
	total, grain := byColumns(rows, cols)
	run(o, &o.args.normColumns, normColumns{o, dgs, dbs, dys, xs, ms, rs, cols}, total, grain)
	run(o, &o.args.normRows, normRows{o, dxs, dys, xs, ms, rs, gs, cols}, rows, grainMedium/max(cols, 1))
}

type normColumns struct {
	*ops
	dgamma, dbeta, dy, x, mean, rstd []float32
	cols                             int
}

func (a *normColumns) Do(_, lo, hi int) {
	lo, hi = columns(lo, hi, a.cols)
	at := min(lo, len(a.dy)) // dy is empty if there are no rows
	a.loops.normColumns(a.dgamma[lo:hi], a.dbeta[lo:hi], a.dy[at:], a.x[at:], a.mean, a.rstd, a.cols)
}

type normRows struct {
	*ops
	dx, dy, x, mean, rstd, gamma []float32
	cols                         int
}

func (a *normRows) Do(_, lo, hi int) {
	i, j := lo*a.cols, hi*a.cols
	a.loops.layerNormBackward(a.dx[i:j], a.dy[i:j], a.x[i:j], a.mean[lo:hi], a.rstd[lo:hi], a.gamma)
}

type rmsNorm struct {
	*ops
	y, rstd, x, gamma []float32
	eps               float32
}

func (o *ops) RMSNorm(y, rstd, x, gamma kernel.Buffer, rows, cols int, eps float32) {
	run(o, &o.args.rmsNorm, rmsNorm{o, f32(y), f32(rstd), f32(x), f32(gamma), eps}, rows, grainLight/max(cols, 1))
}

func (a *rmsNorm) Do(_, lo, hi int) {
	i, j := lo*len(a.gamma), hi*len(a.gamma)
	a.loops.rmsNorm(a.y[i:j], a.rstd[lo:hi], a.x[i:j], a.gamma, a.eps)
}

// RMSNormBackward computes dgamma first, because dx may overwrite dy.
func (o *ops) RMSNormBackward(dx, dgamma, dy, x, rstd, gamma kernel.Buffer, rows, cols int) {
	clear(f32(dgamma))
	if x.Len == 0 {
		return
	}
	total, grain := byColumns(rows, cols)
	run(o, &o.args.rmsColumns, rmsColumns{o, f32(dgamma), f32(dy), f32(x), f32(rstd)}, total, grain)
	run(o, &o.args.rmsRows, rmsRows{o, f32(dx), f32(dy), f32(x), f32(rstd), f32(gamma)}, rows, grainLight/cols)
}

type rmsColumns struct {
	*ops
	dgamma, dy, x, rstd []float32
}

func (a *rmsColumns) Do(_, lo, hi int) {
	lo, hi = columns(lo, hi, len(a.dgamma))
	a.loops.rmsColumns(a.dgamma[lo:hi], a.dy[lo:], a.x[lo:], a.rstd, len(a.dgamma))
}

type rmsRows struct {
	*ops
	dx, dy, x, rstd, gamma []float32
}

func (a *rmsRows) Do(_, lo, hi int) {
	i, j := lo*len(a.gamma), hi*len(a.gamma)
	a.loops.rmsNormBackward(a.dx[i:j], a.dy[i:j], a.x[i:j], a.rstd[lo:hi], a.gamma)
}
