package cpu

import (
	"shoal/kernel"
	"shoal/kernel/cpu/internal/workers"
)

// team divides a device's cores into parts that run different work at the same time.
type team struct {
	pool  *workers.Pool // one goroutine to drive each part
	parts []*Device

	f     func(kernel.Device, int) // from the current call of Each
	first int                      // the index that f gets for item 0
}

func (t *team) Do(worker, lo, hi int) {
	for i := lo; i < hi; i++ {
		t.f(t.parts[worker], t.first+i)
	}
}

// Each implements kernel.Parallel. Small ops gain little from a second core, so it runs one call per core. When there
// are fewer calls left than cores, each call gets several cores.
func (d *Device) Each(n, most int, f func(kernel.Device, int)) {
	for i := 0; i < n; {
		parts := divisor(d.ops.pool.Size(), min(n-i, most))
		if parts == 1 {
			f(d, i)
			i++
			continue
		}
		t, now := d.team(parts), (n-i)/parts*parts
		t.f, t.first = f, i
		t.pool.Split(now, 1, t)
		t.f = nil
		i += now
	}
}

// divisor returns the largest divisor of n that does not exceed most, or 1 if there is none.
func divisor(n, most int) int {
	for d := min(n, most); d > 1; d-- {
		if n%d == 0 {
			return d
		}
	}
	return 1
}

// team returns the device divided into the given number of parts.
func (d *Device) team(parts int) *team {
	if t := d.teams[parts]; t != nil {
		return t
	}
	o := d.ops
	t := &team{pool: o.pool}
	if parts < o.pool.Size() {
		t.pool = workers.New(parts)
	}
	each := o.pool.Size() / parts
	for i := range parts {
		part := &ops{gemm: o.gemm, loops: o.loops, pool: workers.New(each), scratch: o.scratch[i*each : (i+1)*each]}
		t.parts = append(t.parts, newDevice(d.Heap, d.path, part))
	}
	d.teams[parts] = t
	return t
}

// stop ends the device's goroutines and waits for them.
func (d *Device) stop() {
	for _, t := range d.teams {
		t.pool.Stop()
		for _, part := range t.parts {
			part.stop()
		}
	}
	d.ops.pool.Stop()
}
