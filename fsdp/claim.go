package fsdp

import "slices"

// A non-finite gradient makes all members skip the step, and a huge one makes them all round more coarsely. The leader
// therefore treats a report of either as an unverified claim. It retries the step and gives no work to the members that
// made the claim. If the others get the same result, the claim stands. If not, the claimant is at fault, and its report
// has not changed the run. The retry includes an audit, because an owner with damaged parameters would cause such
// gradients on every member.

const (
	maxGrowth = 16 // a gradient may grow by 2^maxGrowth in one step without a check
	maxFirst  = 24 // a tensor's first gradient may reach 2^maxFirst without a check
)

// claim is a member's report that its gradient of Tensor has exponent Exp. A claim of expNotFinite applies to any
// tensor, or to the loss.
type claim struct {
	_      struct{} `cbor:",toarray"`
	ID     uint64
	Tensor int
	Exp    int16
	From   []uint64 // members that it accuses of sending NaN parameters
}

// checkClaims checks the previous attempt's claims against this attempt, and returns new claims for the next one.
// Claims can only be checked in exact formats, where it doesn't matter who computes a sample.
func (d *Decider) checkClaims(a *Attempt, prev *Outcome, sum *ready, members []ready) (list []claim, err error) {
	step, retries, _, _, exps := d.next(prev)
	if len(a.Members) < 2 || !d.Hyper.Reduce.Exact() {
		return nil, nil
	}
	if d.Strategy == Pipeline {
		return d.checkLegs(a, prev, sum, members)
	}
	var last notes
	if prev != nil {
		last = prev.Notes
	}
	if last.Size == len(members) { // otherwise a member that has since been removed may have caused the claims
		if confirmed, err := verify(a, step, last.Claims, sum, members); confirmed || err != nil {
			return nil, err
		}
	}
	if retries >= maxRetries {
		return nil, nil
	}
	for r := range members {
		if c, ok := claimOf(&members[r], exps, last.Base != nil); ok {
			c.ID = a.Members[r].ID
			for _, from := range members[r].NaNFrom {
				c.From = append(c.From, a.Members[from].ID)
			}
			list = append(list, c)
		}
	}
	return list, nil
}

// verify reports whether an attempt confirms the previous attempt's claims, or blames a member for a false one. If
// several members made claims and they are at least half of the view, the cause is probably elsewhere, so none of them
// is blamed.
func verify(a *Attempt, step int, claims []claim, sum *ready, members []ready) (confirmed bool, err error) {
	for _, c := range claims {
		if len(c.From) != 1 { // a member that gets NaN from several senders is probably at fault itself
			continue
		}
		if r := a.rank(c.From[0]); r >= 0 && !members[r].Diverged {
			return false, blame(r, "sent NaN or infinity as parameters to rank %d in step %d", a.rank(c.ID), step+1)
		}
	}
	finite, few := sum.Finite && notFinite(sum.Max) < 0, len(claims) == 1 || 2*len(claims) < len(members)
	for _, c := range claims {
		r, nan := a.rank(c.ID), c.Exp == expNotFinite
		holds := nan && !finite || !nan && sum.Max[c.Tensor] >= c.Exp-1 // with precision.exact off, last bits may differ
		switch {
		case r < 0:
		case holds:
			checked := members[r].Samples == 0 || len(claims) == len(members)
			confirmed = confirmed || checked && (nan || finite)
		case few && nan:
			return false, blame(r, "got NaN or infinity in step %d, where others got numbers", step+1)
		case few:
			return false, blame(r, "got a gradient of 2^%d in step %d, where others got a far smaller one", c.Exp, step+1)
		}
	}
	return confirmed, nil
}

// claimOf returns the claim in a report, if anything in it needs a check. If the exponents were already raised for this
// step, any gradient that still doesn't fit is a claim.
func claimOf(m *ready, exps []int16, raised bool) (c claim, ok bool) {
	if !m.Finite || slices.Contains(m.Max, expNotFinite) {
		return claim{Exp: expNotFinite}, true
	}
	for t, e := range m.Max {
		if e > unchecked(exps[t], raised) {
			return claim{Tensor: t, Exp: e}, true
		}
	}
	return c, false
}

// unchecked returns the largest exponent of a gradient that is no claim, if exp was expected.
func unchecked(exp int16, raised bool) int16 {
	switch {
	case raised:
		return exp + headroom
	case exp == expZero:
		return maxFirst
	}
	return exp + maxGrowth
}
