package fsdp

import "slices"

// In a pipeline, only a unit's holders can compute it. So a claim (claim.go) is checked by the backups of the member
// at which it began: they stand in as owners until the step is committed. The holders stay the same, so the log knows
// nothing of it. The claim's Tensor names that member, because ranks change.

// checkLegs is checkClaims for a pipeline. a has the owners with which the attempt was computed.
func (d *Decider) checkLegs(a *Attempt, prev *Outcome, sum *ready, members []ready) (list []claim, err error) {
	step, retries, _, _, exps := d.next(prev)
	var last notes
	if prev != nil {
		last = prev.Notes
	}
	c, claimed := claimOf(sum, exps, last.Base != nil)
	nan := claimed && c.Exp == expNotFinite
	if len(last.Claims) > 0 {
		old := last.Claims[0]
		switch r := a.rank(old.ID); {
		case r < 0 || slices.Contains(a.Owner, r): // nobody has stood in for it
		case old.Exp == expNotFinite && !nan:
			return nil, blame(r, "got NaN or infinity in step %d, where others got numbers", step+1)
		case claimed:
			return last.Claims[1:], nil
		default: // a huge gradient has two suspects, so nobody is blamed for one
			return nil, nil
		}
	}
	if !claimed || retries >= maxRetries-2 { // two suspects take two more attempts
		return nil, nil
	}
	ranks := d.suspects(a, members, exps, last.Base != nil)
	if nan {
		ranks = ranks[:min(1, len(ranks))]
	}
	for _, r := range ranks {
		if _, ok := d.Layout.standIns(a.Owner, a.Backups, r); ok {
			unit := d.Layout.Ranges[slices.Index(a.Owner, r)].Unit
			list = append(list, claim{ID: a.Members[r].ID, Tensor: d.Layout.Units[unit].Spans[0].Tensor, Exp: c.Exp})
		}
	}
	return list, nil
}

// suspects returns the ranks at which an attempt's claims may have begun. That is the first that sent numbers that are
// not finite. Or else it is the one with the last stage that has a claim, or the one that sent it the gradient.
func (d *Decider) suspects(a *Attempt, members []ready, exps []int16, raised bool) (ranks []int) {
	c, _ := newCourse(d.Layout, a.Owner, true) // without a route, no member is ready
	for i := range 2 * len(c.legs) {
		v := visit{leg: min(i, 2*len(c.legs)-1-i), back: i >= len(c.legs)}
		if from := c.from(v); from >= 0 && slices.Contains(members[c.legs[v.leg].Rank].NaNFrom, c.tag(v)) {
			return []int{c.legs[from].Rank}
		}
	}
	for _, leg := range slices.Backward(c.legs) {
		m := &members[leg.Rank]
		ranks = append([]int{leg.Rank}, ranks[:min(1, len(ranks))]...)
		for stage := leg.End - 1; stage >= leg.First; stage-- {
			claims := func(t int) bool { // a tied head's gradient is also the embedding's, which comes last
				return (stage == 0 || !slices.Contains(d.Layout.stages[0], t)) && m.Max[t] > unchecked(exps[t], raised)
			}
			if !m.Finite || slices.ContainsFunc(d.Layout.stages[stage], claims) {
				return ranks
			}
		}
	}
	return nil
}

// standIns returns the owners with a backup in the place of rank. ok is false unless each of its units has one.
func (l *Layout) standIns(owner []int, backups [][]int, rank int) (with []int, ok bool) {
	with = slices.Clone(owner)
	for _, u := range l.Units {
		if u.first == u.end || owner[u.first] != rank {
			continue
		}
		whole := slices.Clone(backups[u.first])
		for _, list := range backups[u.first:u.end] {
			whole = slices.DeleteFunc(whole, func(r int) bool { return !slices.Contains(list, r) })
		}
		if len(whole) == 0 {
			return owner, false
		}
		for k := u.first; k < u.end; k++ {
			with[k], ok = slices.Min(whole), true
		}
	}
	return with, ok
}

// ownersAfter returns a pipeline's owners in the attempt that follows o, which may be nil. The others are the log's.
func (l *Layout) ownersAfter(o *Outcome, owner []int, backups [][]int) []int {
	if o == nil || len(o.Notes.Claims) == 0 {
		return owner
	}
	for _, u := range l.Units {
		if slices.ContainsFunc(u.Spans, func(s Span) bool { return s.Tensor == o.Notes.Claims[0].Tensor }) {
			owner, _ = l.standIns(owner, backups, owner[u.first])
		}
	}
	return owner
}

// handOver returns the backups that remain when the holders in to become the owners.
func handOver(owner []int, backups [][]int, to []int) [][]int {
	after := make([][]int, len(backups))
	for k, list := range backups {
		after[k] = slices.DeleteFunc(append(slices.Clone(list), owner[k]), func(r int) bool { return r == to[k] })
		slices.Sort(after[k])
	}
	return after
}

// followClaims makes the stand-ins owners for the next attempt, or gives their units back.
func (e *Engine) followClaims() error {
	if e.cfg.Strategy != Pipeline {
		return nil
	}
	v := e.place.View
	v.Owner = e.layout.ownersAfter(e.last, e.owners, handOver(v.Owner, v.Backups, e.owners))
	if slices.Equal(v.Owner, e.place.Owner) {
		return nil
	}
	v.Backups = handOver(e.place.Owner, v.Backups, v.Owner)
	return e.usePlacement(&v)
}
