//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import "shoal/kernel"

// Prove runs every kernel that d can launch, and returns an error unless the results are those of want. The driver has
// compiled the kernels on this machine, so no earlier test has seen the code that runs.
func (d *Device) Prove(want kernel.Device) (err error) {
	check := func(o kernel.Ops, p kernel.Proof) {
		if err == nil {
			err = p.Check(&Device{card: d.card, Checked: kernel.Checked{Raw: o, Host: d.card}}, want)
		}
	}
	// Each shape has whole tiles and a part of one in every dimension. k goes once around the ring in shared memory.
	for i := range tiles {
		t := &tiles[i]
		m := t.rows*d.info.Multiprocessors + 3 // blocks for all of them, as one alone may be faulty
		check(ops{card: d.card, tile: t}, kernel.Proof{Products: [][3]int{{m, t.cols + 5, 69}}})
	}
	heads := func(rows, width int) kernel.GroupedShape {
		return kernel.GroupedShape{B: 1, T: rows, H: 2, KV: 1, D: width, Causal: true}
	}
	check(ops{card: d.card, grid: 1}, kernel.Proof{Others: true, Attention: []kernel.GroupedShape{heads(67, 66)}})

	if fast, ok := d.Raw.(fastOps); ok {
		p := kernel.Proof{Rounded: true, Products: [][3]int{{131, 261, 70}, {3, 10, 1100}}} // the second splits k
		if c := fast.cublas; c != nil && c.faster != [len(trials)]bool{} {
			fast.cublas = &cublasChoice{Library: c.Library, faster: [...]bool{true, true, true}}
			check(fast, p)
		}
		fast.cublas, p.Attention = nil, []kernel.GroupedShape{heads(195, narrow.width), heads(195, wide.width)}
		for _, s := range p.Attention { // causal results get smaller towards one end, where errors could hide
			s.Causal = false
			p.Attention = append(p.Attention, s)
		}
		check(fast, p)
	}
	d.Trim()
	return err
}
