package models

import (
	"errors"
	"fmt"

	"shoal/internal/median"
	"shoal/scripts/internal/page"
)

type row struct {
	trial
	ours, theirs      side
	twoCores, quarter side // of a large trial
}

// step returns the median duration of the steps after the first.
func (s side) step() clock {
	var wall, cpu []float64
	for i, c := range s.Clocks[1:] {
		wall, cpu = append(wall, c.Wall-s.Clocks[i].Wall), append(cpu, c.CPU-s.Clocks[i].CPU)
	}
	return clock{median.Of(wall), median.Of(cpu)}
}

// speedup returns the lower of the ratios of wall time and CPU time.
func (r row) speedup() float64 {
	ours, theirs := r.ours.step(), r.theirs.step()
	return min(theirs.Wall/ours.Wall, theirs.CPU/ours.CPU)
}

func (r row) met() bool {
	return r.speedup() >= r.target && float64(r.ours.Memory) <= r.memory*float64(r.theirs.Memory)
}

// gains returns how many times as fast a large trial is on two cores, and with adapters in a quarter of the blocks.
func (r row) gains() (twoCores, quarter float64) {
	one := r.ours.step().Wall
	return one / r.twoCores.step().Wall, one / r.quarter.step().Wall
}

func check(rows []row) (err error) {
	for _, r := range rows {
		if !r.met() {
			err = errors.Join(err, fmt.Errorf("%s: want %v times PyTorch's speed, in at most %v of its memory",
				r.name, r.target, r.memory))
		}
		if !r.large {
			continue
		}
		if two, quarter := r.gains(); two < twoCoresTarget || quarter < quarterTarget {
			err = errors.Join(err, fmt.Errorf("%s: want %v times the speed on two cores, and %v with lora.layers",
				r.name, twoCoresTarget, quarterTarget))
		}
	}
	return err
}

func table(rows []row) []byte {
	const gib = 1 << 30
	b := fmt.Appendf(nil, "\nMeasured on %s: %s, %s.\n\n", page.Machine(), rows[0].ours.Software, rows[0].theirs.Software)
	b = append(b, "| model | seconds per step | PyTorch | CPU seconds | PyTorch | times as fast "+
		"| peak RSS, GiB | PyTorch | target |\n| --- | ---: | ---: | ---: | ---: | ---: | ---: | ---: | --- |\n"...)
	for _, r := range rows {
		ours, theirs, verdict := r.ours.step(), r.theirs.step(), "met"
		if !r.met() {
			verdict = "**missed**"
		}
		b = fmt.Appendf(b, "| %s | %.1f | %.1f | %.1f | %.1f | %.2f | %.2f | %.2f | %s |\n", r.name, ours.Wall, theirs.Wall,
			ours.CPU, theirs.CPU, r.speedup(), float64(r.ours.Memory)/gib, float64(r.theirs.Memory)/gib, verdict)
	}
	for _, r := range rows {
		if r.large {
			two, quarter := r.gains()
			b = fmt.Appendf(b, "\n%s is %.2f times as fast on two cores, and %.2f times with adapters in a quarter of "+
				"the blocks.\n", r.name, two, quarter)
		}
	}
	return append(b, '\n')
}
