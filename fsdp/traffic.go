package fsdp

import (
	"slices"

	"shoal/kernel"
	"shoal/model"
)

// Received returns the bytes of tensors that this member receives in the run described by c, before packing and
// framing. retried lists the retried steps, once per retry. It assumes that c.Start.View lasts to the end and that all
// members are equally fast:
//
//	fsdp          per gather of unit u:  w * (P_u - own_u); once forward, and once backward except root and last unit
//	zero2, zero1  per step and unit u:   w * (P_u - own_u)
//	all           per step and unit u:   g * own_u (trained elements only) from each other member that computed
//	all           per step and unit u:   s * backup_u (trained elements only)
//	pipeline      only that last line, and per microbatch 4 for each element of a leg's input and of its output
//
// Unit u has P_u elements, of which this member owns own_u and backs up backup_u. w is 2 for bf16 and 4 for fp32. g is
// 4 for fixed32 and fp32, and 2 for bf16 and fixed16 (if the sums fit, as nearly all do). s is 2 for fixed16 and 4
// otherwise. In a run's first attempt, integer sums are all 0, so g and s are 2.
//
// A member doesn't gather a unit that it holds completely, as under ddp, and gathers nothing if it computes nothing.
// Under zero2 and zero1, a retry needs no parameters if every member computes. Received returns 0 if there is no view
// that fits the model.
func Received(c *Config, retried []int) int64 {
	p := c.placement()
	if p == nil {
		return 0
	}
	if c.Strategy == Pipeline {
		return p.piped(c, retried)
	}
	once := p.gathered(c, newSchedule(c.stageUnits(), false, false).gathers) // every unit
	perStep, kept := p.gathered(c, c.gathers()), strategies[c.Strategy].params
	total, fresh := p.evaluated(c, once, kept) // the last evaluation
	evaluation := total
	given, summed := c.Hyper.Reduce.wire()
	for step := range c.Hyper.Steps {
		shares := Deal(step, len(microbatches(len(c.Order(step)), c.Hyper.Microbatch)), make([]int64, p.Size))
		attempts := int64(1)
		for i, again := range retried {
			switch {
			case again != step:
				continue
			case i == 0 && step == 0:
				total += p.reduced(shares, 2, 2)
			default:
				total += p.reduced(shares, given, summed)
			}
			attempts++
		}
		total += p.reduced(shares, given, summed)
		if kept && !slices.ContainsFunc(shares, Share.idle) {
			attempts = 1
		}
		if c.Hyper.EvaluatesAfter(step) {
			if total += evaluation; fresh {
				attempts = 0
			}
		}
		if !shares[p.Rank].idle() {
			total += attempts * perStep
		}
	}
	return total
}

// piped is Received for a pipeline.
func (p *placement) piped(c *Config, retried []int) (total int64) {
	var evaluation int64
	if c.Eval != nil {
		all := make([]int, c.Eval.Len())
		for i := range all {
			all[i] = i
		}
		evaluation = p.activations(c, c.Eval, all, false)
	}
	_, summed := c.Hyper.Reduce.wire()
	for step := range c.Hyper.Steps {
		activations := p.activations(c, c.Train, c.Order(step), true)
		total += activations + p.reduced(nil, 0, summed)
		for i, again := range retried {
			if again == step && i == 0 && step == 0 {
				total += activations + p.reduced(nil, 0, 2)
			} else if again == step {
				total += activations + p.reduced(nil, 0, summed)
			}
		}
		if c.Hyper.EvaluatesAfter(step) {
			total += evaluation
		}
	}
	return total + evaluation
}

// activations returns the bytes that this member of a pipeline receives for a list of samples.
func (p *placement) activations(c *Config, data Dataset, samples []int, training bool) (n int64) {
	way, err := newCourse(p.layout, p.Owner, training)
	if err != nil {
		return 0
	}
	stages, arrivals := c.Model.Stages(), way.arrivals(p.Rank)
	for part := range slices.Chunk(samples, c.Hyper.Microbatch) {
		inputs := way.inputLens(stages, outline(data, part))
		for _, v := range arrivals {
			if way.legs[way.from(v)].Rank != p.Rank {
				n += 4 * int64(way.elements(v, inputs))
			}
		}
	}
	return n
}

// outline returns a microbatch that has only the lengths of these samples.
func outline(data Dataset, samples []int) model.DeviceBatch {
	n, spec := len(samples), data.Spec()
	b := model.DeviceBatch{N: n, Input: kernel.Buffer{Len: n * spec.Floats}, Tokens: kernel.Buffer{Len: n * spec.Tokens},
		Labels: kernel.Buffer{Len: n * spec.Labels}}
	if uneven, ok := data.(interface{ Length(i int) int }); ok {
		b.Tokens.Len = 0
		for _, i := range samples {
			b.Tokens.Len += uneven.Length(i)
		}
		b.Labels.Len = b.Tokens.Len
	}
	return b
}

// evaluated returns the bytes of parameters received in an evaluation. Its last two arguments are the bytes needed to
// gather every unit once, and whether the strategy keeps parameters unsharded. fresh means that the next step
// needs no parameters.
func (p *placement) evaluated(c *Config, once int64, kept bool) (n int64, fresh bool) {
	if c.Eval == nil {
		return 0, false
	}
	list := len(microbatches(c.Eval.Len(), c.Hyper.Microbatch))
	for round, left := 0, list; left > 0; round, left = round+1, left-evalPass(c.Hyper) {
		shares := Deal(round, min(left, evalPass(c.Hyper)), make([]int64, p.Size))
		if !shares[p.Rank].idle() {
			n += once
		}
		if kept && !slices.ContainsFunc(shares, Share.idle) {
			return n, true
		}
	}
	return n, false
}

// reduced returns the bytes of gradients received in a step. Its last two arguments are the bytes per element of a
// local sum and of the total.
func (p *placement) reduced(shares []Share, given, summed int64) (n int64) {
	givers := int64(0)
	for r, s := range shares {
		if r != p.Rank && !s.idle() {
			givers++
		}
	}
	for u := range p.units {
		n += p.reducedOf(u, givers, given, summed)
	}
	return n
}

// reducedOf is like reduced for one unit. givers is the number of other members that computed.
func (p *placement) reducedOf(unit int, givers, given, summed int64) int64 {
	n := given * int64(p.units[unit].trained[p.Rank]) * givers
	for k := p.layout.Units[unit].first; k < p.layout.Units[unit].end; k++ {
		if r := p.layout.Ranges[k]; !r.Frozen && p.backs(k, p.Rank) {
			n += summed * int64(r.N)
		}
	}
	return n
}

// Edges returns the part of a step's traffic that can't overlap with computation, assuming that all members compute.
// Its results are the bytes of parameters received before computing can begin, the bytes of the final gradients and
// their backup sums, and the number of consecutive gathers in a step. c is the same as for Received.
func Edges(c *Config) (first, last int64, gathers int) {
	p := c.placement()
	if p == nil {
		return 0, 0, 0
	}
	for _, u := range c.gathers() {
		if !p.units[u].whole[p.Rank] {
			gathers++
		}
	}
	units := slices.Compact(c.stageUnits())
	units = units[:min(2, len(units))] // the first has embeddings, which take no time to compute
	given, summed := c.Hyper.Reduce.wire()
	for _, u := range units {
		last += p.reducedOf(u, int64(p.Size-1), given, summed)
	}
	return p.gathered(c, units), last, gathers
}

// Reduced returns the bytes of gradients and sums that this member receives in a step. c is the same as for Received.
func Reduced(c *Config) int64 {
	p := c.placement()
	if p == nil {
		return 0
	}
	given, summed := c.Hyper.Reduce.wire()
	if c.Strategy == Pipeline {
		return p.reduced(nil, 0, summed)
	}
	return p.reduced(Deal(0, len(microbatches(len(c.Order(0)), c.Hyper.Microbatch)), make([]int64, p.Size)), given, summed)
}

// placement returns the placement of c.Start.View, or nil if there is no view that fits the model.
func (c *Config) placement() *placement {
	if c.Start.View == nil {
		return nil
	}
	p, err := newPlacement(NewLayout(c.Model, c.Frozen), c.Start.View)
	if err != nil {
		return nil
	}
	return p
}

// stageUnits returns the unit of each stage.
func (c *Config) stageUnits() (units []int) {
	for _, s := range c.Model.Stages() {
		units = append(units, s.Unit)
	}
	return units
}

// gathers returns the units that are gathered in a step, in order.
func (c *Config) gathers() []int {
	if strategies[c.Strategy].params {
		return newSchedule(c.stageUnits(), false, false).gathers
	}
	return newSchedule(c.stageUnits(), true, c.KeepGathered).gathers
}

// gathered returns how many bytes of parameters arrive when the listed units are gathered.
func (p *placement) gathered(c *Config, list []int) (n int64) {
	for _, u := range list {
		if !p.units[u].whole[p.Rank] {
			n += int64(c.ParamType.Size()) * int64(p.layout.Units[u].Len-p.units[u].all[p.Rank])
		}
	}
	return n
}
