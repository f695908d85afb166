//go:build (amd64 || arm64) && !noasm

package gemm

// A product with one row, as in text generation, uses each element of B once. Packing B would cost more than the
// product itself, so the assembly reads B where it is, in strips of stripRows stored rows.
const (
	stripRows  = 8
	stripBlock = 16 // the length of a strip is a multiple of this
)

func (p *product) oneRow() bool { return p.m == 1 && p.acs == 1 && min(p.n, p.k) >= stripBlock }

// row computes a product for which oneRow is true. Any remainder of k or n that doesn't fill a stripBlock is left to
// the tile kernels.
func (t *tileSet) row(p product, s *Scratch) {
	if !p.accumulate {
		clear(p.c[:p.n])
		p.accumulate = true
	}
	n, k := p.n-p.n%stripBlock, p.k-p.k%stripBlock
	if p.bcs == 1 {
		for step := 0; step < k; step += stripRows {
			stripNN(&p.c[0], &p.a[step], &p.b[step*p.brs], p.brs, n/stripBlock)
		}
	} else {
		for j := 0; j < n; j += stripRows {
			stripNT(&p.c[j], &p.a[0], &p.b[j*p.bcs], p.bcs, k/stripBlock)
		}
	}
	if rest := p; k < p.k {
		rest.a, rest.b, rest.n, rest.k = p.a[k:], p.b[k*p.brs:], n, p.k-k
		t.run(rest, s)
	}
	if rest := p; n < p.n {
		rest.c, rest.b, rest.n = p.c[n:], p.b[n*p.bcs:], p.n-n
		t.run(rest, s)
	}
}
