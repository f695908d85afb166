package models

import (
	"errors"
	"fmt"

	"shoal/internal/median"
	"shoal/scripts/internal/page"
)

type row struct {
	trial
	ours, theirs side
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

func (r row) met() bool { return r.speedup() >= r.target && r.ours.Memory <= r.theirs.Memory }

func check(rows []row) (err error) {
	for _, r := range rows {
		if !r.met() {
			err = errors.Join(err, fmt.Errorf("%s: want %v times PyTorch's speed in no more memory", r.name, r.target))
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
	return append(b, '\n')
}
