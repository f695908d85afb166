package fsdp

import "slices"

// A gradient that is not finite makes everybody skip the step, and one beyond all bounds makes everybody round more
// coarsely. So either is only a claim at first: the step is tried again, and those who made it compute nothing. If the
// others find the same, it is so. If not, the member is at fault, and nothing that it said has changed the run.
// The second try has an audit, since an owner whose state is damaged makes everybody get such numbers.

const (
	maxGrowth = 16 // of a gradient from one step to the next, as a power of two, that needs no check
	maxFirst  = 24 // the same of a tensor's first gradient, from 1
)

// claim is that a member's gradient of a tensor has this exponent. With expNotFinite it is about any number.
type claim struct {
	_      struct{} `cbor:",toarray"`
	ID     uint64
	Tensor int
	Exp    int16
	From   []uint64 // members that it says have sent it NaN as parameters
}

// checkClaims checks the claims of the last attempt by this one, and lists those that the next is to check. Only where it
// makes no difference who computes a sample can a claim be checked.
func (d *Decider) checkClaims(a *Attempt, prev *Outcome, sum *ready, members []ready) (list []claim, err error) {
	step, retries, _, _, exps := d.next(prev)
	if len(a.Members) < 2 || !d.Hyper.Reduce.Exact() {
		return nil, nil
	}
	var last notes
	if prev != nil {
		last = prev.Notes
	}
	if last.Size == len(members) { // or whoever was taken out since may have caused them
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

// verify says whether an attempt has confirmed the claims of the one before, or who has made a false one. Where half of
// the members or more have made one that doesn't hold, the cause was hardly in each of them, and nobody is blamed.
func verify(a *Attempt, step int, claims []claim, sum *ready, members []ready) (confirmed bool, err error) {
	for _, c := range claims {
		if len(c.From) != 1 { // who gets NaN from several is more likely at fault itself
			continue
		}
		if r := a.rank(c.From[0]); r >= 0 && !members[r].Diverged {
			return false, blame(r, "sent NaN or infinity as parameters to rank %d in step %d", a.rank(c.ID), step+1)
		}
	}
	finite, few := sum.Finite && notFinite(sum.Max) < 0, len(claims) == 1 || 2*len(claims) < len(members)
	for _, c := range claims {
		r, nan := a.rank(c.ID), c.Exp == expNotFinite
		holds := nan && !finite || !nan && sum.Max[c.Tensor] >= c.Exp-1 // without precision.exact last bits may differ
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

// claimOf is what a Ready says that needs a check. Once the exponents were raised to fit this very step, that is any
// gradient that doesn't fit.
func claimOf(m *ready, exps []int16, raised bool) (c claim, ok bool) {
	if !m.Finite || slices.Contains(m.Max, expNotFinite) {
		return claim{Exp: expNotFinite}, true
	}
	for t, e := range m.Max {
		most := exps[t] + maxGrowth
		if raised {
			most = exps[t] + headroom
		} else if exps[t] == expZero {
			most = maxFirst
		}
		if e > most {
			return claim{Tensor: t, Exp: e}, true
		}
	}
	return c, false
}
