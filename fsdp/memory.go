package fsdp

import (
	"cmp"

	"shoal/kernel"
)

// Need estimates the bytes that this member needs for parameters, gradients and optimizer state in the view
// c.Start.View, backups included. The first result is the memory at rest, between steps. The second is the peak, which
// adds gathered units and gradients in flight. Without a view, the member is assumed to be alone. A member that holds
// nothing yet is assumed to get an equal share of the model and of its backups (see c.Backups).
//
// Activations are not included; they depend on the model and the microbatch. Neither are the gradients of additional
// microbatches computed concurrently, whose number adapts to the available memory, or what c.Base keeps.
func Need(c *Config) (rest, peak int64) {
	l := NewLayout(c.Model, c.Frozen)
	kept := strategies[c.Strategy]
	size, held := holds(c, l)
	if size == 1 {
		kept = whole{}
	}
	width := int64(c.ParamType.Size())
	var root, largest, all int64
	for i, u := range l.Units {
		trained, n, h := int64(u.Trained), int64(u.Len), held[i]
		all += n
		if i == 0 {
			root = n
		} else {
			largest = max(largest, n)
		}
		rest += 4*(h.own+h.backup) + c.Hyper.StateBytes()*(h.ownTrained+h.backupTrained)
		if kept.params {
			rest += width * n
		}
		if kept.gradients {
			rest += 4 * (trained - h.ownTrained)
		}
	}
	if c.Strategy == Pipeline && size > 1 {
		return rest, rest + c.legsNeed(l, held)
	}
	// Buffers for slices and for blocks are pooled apart, so both kinds count.
	w, slice := l.window(), root/int64(l.slices(0))+int64(size)
	transfers := largest + slice
	if l.slices(0) == 1 {
		transfers = max(largest, root)
	}
	gathered := 4*(root+largest) + openBaseBytes(c)
	if c.KeepGathered {
		gathered = 4*all + openBaseBytes(c)
	} else if c.ParamType == kernel.BF16 { // before they are widened
		gathered += width * max(largest, slice)
	}
	travelling := max(int64(w.giving+1)*width*transfers, min(c.ahead(), 2*width*all))
	gradients := 4 * (root + max(2*largest, c.rootStage(l))) // sums in fixed point, one stage in float32
	sending := max(int64(w.sending+1)*4*transfers, min(c.ahead()+4*max(largest, slice), 4*all))
	if size == 1 {
		travelling, sending = 0, 4*transfers
	}
	for _, u := range l.Units {
		if !u.byRange() { // sums on their way to backups
			sending += 4 * int64(u.Len) / int64(size) * int64(backups(c, size))
		}
	}
	return rest, rest + gathered + travelling + gradients + sending
}

// legsNeed returns what a member of a pipeline needs in a step, beyond its state. No parameters travel, and it adds
// gradients straight to the sums that it owns.
func (c *Config) legsNeed(l *Layout, held []share) int64 {
	var root, block, owned, gradient, largest int64
	for i, u := range l.Units {
		if largest = max(largest, int64(u.Len)); held[i].own == 0 {
			continue
		}
		if owned += int64(u.Len); i == 0 {
			root, gradient = int64(u.Len), c.rootStage(l)
		} else {
			block = max(block, int64(u.Len))
		}
	}
	gathered := 4 * (root + block)
	if c.KeepGathered {
		gathered = 4 * owned
	}
	if c.Offload { // the sums are elsewhere
		gathered += 4 * owned
	}
	step := gathered + 2*max(block, root/int64(l.slices(0))) + openBaseBytes(c) + 4*max(block, gradient)
	if c.Export != nil { // the final model is put together unit by unit
		return max(step, 4*(largest+block))
	}
	return step
}

// rootStage returns the most elements of gradients that a stage of the root unit computes at once.
func (c *Config) rootStage(l *Layout) (most int64) {
	for stage, st := range c.Model.Stages() {
		if st.Unit == 0 {
			most = max(most, int64(c.gradientElements(l, stage)))
		}
	}
	return most
}

// ahead returns Config.Ahead or its default.
func (c *Config) ahead() int64 { return int64(cmp.Or(c.Ahead, defaultAhead)) }

// aheadAt returns the limit on bytes in flight for a speed in bytes per second: a quarter of a second's worth. With
// more, one stream on a slow link could get far ahead of the others, and everybody would wait for those at the end.
// There is a lower bound, because a high-latency link looks slow while little is in flight.
func (c *Config) aheadAt(speed float64) int64 {
	return int64(min(float64(c.ahead()), max(leastAhead, speed/4)))
}

// backups returns the actual number of backups per range in a view of this size.
func backups(c *Config, size int) int {
	if c.Backups < 0 {
		return size - 1
	}
	return min(c.Backups, size-1)
}

// share is how many elements of a unit a member has.
type share struct{ own, ownTrained, backup, backupTrained int64 }

// holds returns the size of the view and this member's share of each unit, for Need.
func holds(c *Config, l *Layout) (size int, held []share) {
	held = make([]share, len(l.Units))
	v, some := c.Start.View, false
	for k, r := range l.Ranges {
		own, backup := v == nil, false
		if v != nil && k < len(v.Owner) && k < len(v.Backups) {
			own = v.Owner[k] == v.Rank
			for _, b := range v.Backups[k] {
				backup = backup || b == v.Rank
			}
		}
		held[r.Unit].add(r, own, backup)
		some = some || own || backup
	}
	if v == nil {
		return 1, held
	}
	for i, u := range l.Units {
		if n := int64(v.Size); !some && n > 0 && !v.Standby {
			b := int64(backups(c, v.Size))
			all, trained := int64(u.Len), int64(u.Trained)
			held[i] = share{(all + n - 1) / n, (trained + n - 1) / n, all * b / n, trained * b / n}
		}
	}
	return v.Size, held
}

func (s *share) add(r Range, own, backup bool) {
	n := int64(r.N)
	trained := n
	if r.Frozen {
		trained = 0
	}
	if own {
		s.own, s.ownTrained = s.own+n, s.ownTrained+trained
	}
	if backup {
		s.backup, s.backupTrained = s.backup+n, s.backupTrained+trained
	}
}
