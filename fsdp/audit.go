package fsdp

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"shoal/kernel"
)

// An audit compares the copies of each range. Every holder reports a short hash of the parameters and the AdamW state,
// and the leader compares the hashes. They differ only if a member computes incorrectly. If steps have used a corrupt
// copy, the only state known to be correct is the last checkpoint, because checkpoints are always audited.

const auditBytes = 8 // length of the short hash

// makeAudit prepares the audit for the next Ready: the index and hash of each range held both here and elsewhere.
func (e *Engine) makeAudit() error {
	defer e.endSpan(e.startSpan(TraceHash, -1))
	var held []int
	largest := 0
	for k, r := range e.layout.Ranges {
		if len(e.place.Backups[k]) > 0 && e.place.holds(k, e.rank) {
			held, largest = append(held, k), max(largest, e.stateBytes(r)/4)
		}
	}
	sums := make([][sha256.Size]byte, len(held))
	e.dev.Each(len(held), e.concurrency(largest), func(dev kernel.Device, i int) { sums[i] = e.auditRange(dev, held[i]) })
	e.audit = []byte{}
	for i, k := range held {
		e.audit = append(binary.AppendUvarint(e.audit, uint64(k)), sums[i][:auditBytes]...)
	}
	return e.dev.Sync()
}

// auditRange returns the hash of a range. Sync reports any error.
func (e *Engine) auditRange(dev kernel.Device, k int) [sha256.Size]byte {
	r := e.layout.Ranges[k]
	u := e.units[r.Unit]
	h := u.own
	if e.place.Owner[k] != e.rank {
		h = u.backup
	}
	data := e.spare.take(e.stateBytes(r))
	defer e.spare.give(data)
	_ = e.downloadRange(dev, data, h, r)
	return sha256.Sum256(data)
}

// vote is one holder's hash of a range.
type vote struct {
	rank int
	hash [auditBytes]byte
}

// checkAudits compares the members' audits of the state before a step.
func (d *Decider) checkAudits(a *Attempt, step int, members []ready) error {
	if !slices.ContainsFunc(members, func(m ready) bool { return len(m.Audit) > 0 }) {
		return nil
	}
	byRange := make([][]vote, len(d.Layout.Ranges))
	for r := range members {
		least := uint64(0) // ranges ascend, so nobody votes twice
		for b := members[r].Audit; len(b) > 0; {
			k, n := binary.Uvarint(b)
			if n <= 0 || k < least || k >= uint64(len(byRange)) || len(b) < n+auditBytes || !a.holds(int(k), r) {
				return blame(r, "sent a malformed audit after step %d", step)
			}
			byRange[k] = append(byRange[k], vote{r, [auditBytes]byte(b[n:])})
			b, least = b[n+auditBytes:], k+1
		}
	}
	var differing []int
	for k, votes := range byRange {
		if len(suspects(votes)) > 0 {
			differing = append(differing, k)
		}
	}
	if len(differing) == 0 {
		return nil
	}
	return d.dispute(a, step, byRange, differing)
}

// suspects returns the holders of a range whose hash has no majority.
func suspects(votes []vote) (ranks []int) {
	for _, v := range votes {
		same := 0
		for _, o := range votes {
			if o.hash == v.hash {
				same++
			}
		}
		if 2*same <= len(votes) {
			ranks = append(ranks, v.rank)
		}
	}
	return ranks
}

// dispute decides who is wrong about the first range whose holders differ. Other ranges can break a tie: a member that
// differs from two others is the odd one out.
func (d *Decider) dispute(a *Attempt, step int, byRange [][]vote, differing []int) *Blame {
	first := differing[0]
	ranks := suspects(byRange[first])
	if len(ranks) < len(byRange[first]) { // there is a majority, so every suspect is wrong
		ranks = ranks[:1]
	}
	for _, k := range differing[1:] {
		both := slices.DeleteFunc(suspects(byRange[k]), func(r int) bool { return !slices.Contains(ranks, r) })
		if len(both) > 0 {
			ranks = both
		}
	}
	where := fmt.Sprintf("%s after step %d", d.Layout.name(first), step)
	if len(ranks) > 1 {
		return &Blame{Ranks: ranks, What: "differ in " + where, Tainted: true}
	}
	b := blame(ranks[0], "differs from the other holders in %s", where)
	b.Tainted = slices.ContainsFunc(differing, func(k int) bool { return d.feeds(a, k, ranks[0]) })
	return b
}

// feeds reports whether steps use a rank's copy of range k. They do if the rank owns it or holds the whole unit.
func (d *Decider) feeds(a *Attempt, k, rank int) bool {
	u := &d.Layout.Units[d.Layout.Ranges[k].Unit]
	for other := u.first; other < u.end; other++ {
		if !a.holds(other, rank) {
			return a.Owner[k] == rank
		}
	}
	return true
}
