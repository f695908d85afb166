//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import (
	"cmp"
	"fmt"
	"time"

	"shoal/kernel"
	"shoal/kernel/cuda/internal/cublas"
	"shoal/kernel/cuda/internal/driver"
)

// cublasChoice holds cuBLAS and records whether it beat our kernels on square matrices of size trials[i]. If the two
// are close, the winner may change from one start to the next, and so may the last bits of products.
type cublasChoice struct {
	*cublas.Library
	faster [len(trials)]bool
}

var trials = [...]int{128, 512, 2048}

const (
	trialRuns = 4                     // per trial; the first run isn't measured
	trialTime = 50 * time.Millisecond // a trial that would take longer is skipped
)

// suits reports whether to use cuBLAS for (m,k) * (k,n). It goes by the largest trial that is no larger than this
// product.
func (c *cublasChoice) suits(m, n, k int) bool {
	if c == nil || m == 0 || n == 0 || k == 0 {
		return false
	}
	i := len(trials) - 1
	for i > 0 && float64(m)*float64(n)*float64(k) < float64(trials[i]*trials[i]*trials[i]) {
		i--
	}
	return c.faster[i]
}

func (c *cublasChoice) String() string {
	for i, faster := range c.faster {
		if faster {
			return fmt.Sprintf("%v for products of %dx%dx%d and larger", c.Library, trials[i], trials[i], trials[i])
		}
	}
	return fmt.Sprintf("own kernels, which are faster than %v", c.Library)
}

// multiply computes a product of buffers at these addresses.
type multiply func(t kernel.Trans, c, a, b uint64, m, n, k int, accumulate bool)

// tryCuBLAS looks for cuBLAS and measures at which sizes it is faster. cuBLAS is optional, so any problem with it is
// only noted in o.fast.
func (o *fastOps) tryCuBLAS() {
	const most = 3 * 4 * 2048 * 2048 // bytes, for the largest trial
	c := &cublasChoice{}
	var memory driver.Address
	err := o.within(func() (err error) {
		if c.Library, err = cublas.Open(o.compute); err != nil {
			return err
		}
		o.releases = append(o.releases, c.Close)
		if memory, err = o.take(most); err != nil {
			return err
		}
		return cmp.Or(o.driver.Fill(memory, 0, most, o.compute), c.MatMul(kernel.NN, memory, memory, memory, 1, 1, 1, false))
	})
	if err == nil {
		o.cublas = c
		for i, n := range trials {
			own, its := o.measure(o.tensorMatMul, memory, n), o.measure(o.cublasMatMul, memory, n)
			for j := i; j < len(trials); j++ {
				c.faster[j] = its < own
			}
			if next := trials[min(i+1, len(trials)-1)] / n; (own+its)*trialRuns*time.Duration(next*next*next) > trialTime {
				break
			}
		}
		o.fast = c.String()
	} else {
		o.fast = "own kernels: " + err.Error()
	}
	if memory != 0 {
		o.do(func() error { return cmp.Or(o.finish(), o.give(memory)) })
	}
}

// measure returns the time of one product of n x n matrices.
func (o *fastOps) measure(by multiply, memory driver.Address, n int) time.Duration {
	var start time.Time
	for run := range trialRuns {
		if run == 1 {
			o.do(o.finish)
			start = time.Now()
		}
		by(kernel.NN, memory, memory+uint64(4*n*n), memory+uint64(8*n*n), n, n, n, false)
	}
	o.do(o.finish)
	return time.Since(start) / (trialRuns - 1)
}

// cublasMatMul rounds the operands without rearranging them, and leaves transposition to cuBLAS.
func (o fastOps) cublasMatMul(t kernel.Trans, c, a, b uint64, m, n, k int, accumulate bool) {
	roundedA := o.scratch(align(2*m*k) + 2*k*n)
	roundedB := roundedA + uint64(align(2*m*k))
	o.elements("to_bf16", m*k, roundedA, a, i64(m*k))
	o.elements("to_bf16", k*n, roundedB, b, i64(k*n))
	o.queue(func() error { return o.cublas.MatMul(t, c, roundedA, roundedB, m, n, k, accumulate) })
}

func align(bytes int) int { return (bytes + 255) / 256 * 256 }
