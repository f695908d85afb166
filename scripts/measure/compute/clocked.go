package compute

import (
	"sync"
	"time"

	"shoal/kernel"
)

// clocked is a device that times its matrix products and attention ops. It relies on kernel/cpu being synchronous.
type clocked struct {
	kernel.Device
	products, attention time.Duration
}

func (d *clocked) MatMul(t kernel.Trans, c, a, b kernel.Buffer, m, n, k int, accumulate bool) {
	defer since(&d.products, time.Now())
	d.Device.MatMul(t, c, a, b, m, n, k, accumulate)
}

func (d *clocked) Attention(y, stats, qkv kernel.Buffer, s kernel.AttentionShape) {
	defer since(&d.attention, time.Now())
	d.Device.Attention(y, stats, qkv, s)
}

func (d *clocked) AttentionBackward(dqkv, dy, y, qkv, stats kernel.Buffer, s kernel.AttentionShape) {
	defer since(&d.attention, time.Now())
	d.Device.AttentionBackward(dqkv, dy, y, qkv, stats, s)
}

// Each implements kernel.Parallel. It scales the times of concurrent calls down to the elapsed wall time.
func (d *clocked) Each(n, most int, f func(kernel.Device, int)) {
	var mu sync.Mutex
	var products, attention, all time.Duration
	start := time.Now()
	kernel.Each(d.Device, n, most, func(part kernel.Device, i int) {
		c, start := &clocked{Device: part}, time.Now()
		f(c, i)
		mu.Lock()
		defer mu.Unlock()
		products, attention, all = products+c.products, attention+c.attention, all+time.Since(start)
	})
	passed := float64(time.Since(start)) / float64(max(all, 1))
	d.products += time.Duration(passed * float64(products))
	d.attention += time.Duration(passed * float64(attention))
}

func since(total *time.Duration, start time.Time) { *total += time.Since(start) }
