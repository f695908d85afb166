//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import (
	"cmp"
	"fmt"
	"math"
)

// ops implements the ops for buffers that are already checked. Each op queues one or more launches and returns without
// waiting. Device.Sync reports errors.
type ops struct {
	*card

	// Prove sets these, so that small calls run the code that otherwise only very large ones reach.
	tile *tile // of every product
	grid int   // see mostBlocks
}

// launch queues the named kernel on a grid of blocks (x, y, z). args are in the order of the kernel's parameters.
func (o ops) launch(name string, blocks [3]int, threads int, args ...uint64) {
	o.queue(func() (err error) {
		f, known := o.functions[name]
		if !known {
			if f, err = o.driver.Function(o.module, name); err != nil {
				return fmt.Errorf("kernel %s: %w", name, err)
			}
			o.functions[name] = f
		}
		return o.driver.Launch(f, blocks, threads, o.compute, args...)
	})
}

// queue calls f, which queues one operation. That operation waits for uploads to the buffers passed to address.
func (o ops) queue(f func() error) {
	o.do(func() error {
		if err := o.followCopies(); err != nil {
			return err
		}
		o.launches++
		o.launched++
		return f()
	})
}

// elements queues a kernel that runs a grid-stride loop over n elements, with 256 threads per block.
func (o ops) elements(name string, n int, args ...uint64) {
	if n > 0 {
		o.launch(name, [3]int{min((n+255)/256, o.mostBlocks()), 1, 1}, 256, args...)
	}
}

// mostBlocks returns a few times the number of 256-thread blocks that the device can run at once.
func (o ops) mostBlocks() int { return cmp.Or(o.grid, 32*o.info.Multiprocessors) }

// clear queues an operation that zeroes memory.
func (o ops) clear(at uint64, bytes int) {
	if bytes > 0 {
		o.queue(func() error { return o.driver.Fill(at, 0, bytes, o.compute) })
	}
}

func (o ops) copy(to, from uint64, bytes int) {
	if bytes > 0 {
		o.queue(func() error { return o.driver.Copy(to, from, bytes, o.compute) })
	}
}

// i32, i64 and f32 convert scalars to arguments for launch. Buffers use address.
func i32(n int) uint64     { return uint64(uint32(int32(n))) }
func i64(n int) uint64     { return uint64(n) }
func f32(x float32) uint64 { return uint64(math.Float32bits(x)) }
