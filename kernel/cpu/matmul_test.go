package cpu

import (
	"testing"

	"shoal/kernel/cpu/internal/workers"
)

func TestGridCoversTheMatrix(t *testing.T) {
	for _, size := range []int{1, 2, 3, 16} {
		c := workers.New(size)
		o := &ops{pool: c}
		for _, s := range [][3]int{
			{1, 1, 1}, {1, 4096, 4096}, {4096, 1, 4096}, {1088, 64, 192}, {64, 64, 100_000}, {5, 7, 0},
		} {
			down, across := o.grid(s[0], s[1], s[2])
			if down < 1 || down > s[0] || across < 1 || across > s[1] {
				t.Errorf("%d workers: %v is cut into %d x %d", size, s, down, across)
			}
			last := 0
			for i := range down {
				lo, hi := cut(s[0], down, i)
				if lo != last || hi <= lo {
					t.Errorf("%v: part %d of %d is %d..%d", s, i, down, lo, hi)
				}
				last = hi
			}
		}
		c.Stop()
	}
}
