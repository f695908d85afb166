package fsdp

import (
	"errors"
	"fmt"
	"slices"
)

// ready is a member's report to the leader at the end of an attempt.
type ready struct {
	_       struct{} `cbor:",toarray"`
	Step    int
	Samples int64
	Count   int64   // labels that are not ignored
	Loss    int64   // sum of losses, fixed point
	Finite  bool    // the loss was finite
	Max     []int16 // per tensor: exponent of the largest |g| in this member's microbatches
	Squares []u128  // per tensor: sum of squares of the reduced gradient it owns (fixed formats)
	Square  float64 // the same, summed over all tensors (float formats)
	Counts  []int   // per unit: microbatches in the sum it owns; -1 if it owns nothing
	Cost    int64   // microseconds of computing per microbatch of MeanSize; 0 if it computed none
	Arrived []int64 // by rank: when that rank's last gradient arrived, in microseconds into the attempt; 0 if none did
	Sent    []int64 // by rank: microseconds that gradients to that rank were in flight; nil if unknown
	Cover   [][]Node
	Audit   []byte     // see makeAudit
	Saved   *savedPart // if a checkpoint was due before this attempt

	Correct int64  // in an evaluation: held-out labels predicted correctly
	Stats   []byte // after the last step: this member's row of the report; before it, see [Note: pausing]

	NaNFrom  []int // ranks that sent it non-finite parameters; in a pipeline, see inspectVisit
	Diverged bool  // while claims are checked: it owns a non-finite parameter

	Show bool   // its Viewer wants the parameters
	Note []byte // see Config.Note

	// The leader's own notes.
	absent bool  // the member is on standby and was not waited for
	sure   int64 // the part of Cost that was certainly not spent waiting for others
}

// The leader checks each Ready separately before adding them up, so that it can name the sender of an invalid one.

// ErrNotReady means that an attempt can't be decided until a missing Ready arrives.
var ErrNotReady = errors.New("fsdp: a member is not ready yet")

// Blame is the error for an attempt that can't be decided because members are at fault.
type Blame struct {
	Ranks   []int  // one member; or several, if nobody can tell which of them is wrong
	What    string // what they did, such as "says that it is at step 7"
	Tainted bool   // committed steps may have used wrong parameters
}

func (b *Blame) Error() string {
	who := ""
	for i, r := range b.Ranks {
		if i > 0 {
			who += " and "
		}
		who += fmt.Sprint("rank ", r)
	}
	return fmt.Sprintf("fsdp: %s %s", who, b.What)
}

func blame(rank int, format string, args ...any) *Blame {
	return &Blame{Ranks: []int{rank}, What: fmt.Sprintf(format, args...)}
}

// rank returns the rank of the member with this id, or -1.
func (a *Attempt) rank(id uint64) int {
	return slices.IndexFunc(a.Members, func(m Member) bool { return m.ID == id })
}

// holds reports whether a rank holds range k. It is always true if the members are unknown.
func (a *Attempt) holds(k, rank int) bool {
	return a.Members == nil || a.Owner[k] == rank || slices.Contains(a.Backups[k], rank)
}

// read decodes and checks the members' reports on the attempt that follows prev.
func (d *Decider) read(a *Attempt, prev *Outcome) ([]ready, error) {
	step, _, _, _, _ := d.next(prev)
	var dealt dealing
	if a.Members != nil {
		dealt = d.dealStep(step, d.microbatches(step), a.Work)
	}
	everybody, missing := !d.trains(prev) || (step+1)%rollCall == 0, false
	members := make([]ready, len(a.Readies))
	for r, b := range a.Readies {
		m := &members[r]
		if b == nil && a.Members != nil {
			*m = ready{Step: step, Finite: true, absent: true}
			everybody, missing = everybody || !dealt.shares[r].idle(), true
			continue
		}
		if err := decoding.Unmarshal(b, m); err != nil {
			return nil, blame(r, "sent a result that can't be read (%v)", err)
		}
		what := d.malformed(m, prev, len(a.Work))
		if what == "" && a.Members != nil {
			what = d.contradiction(a, r, m, &dealt, prev)
		}
		if what != "" {
			return nil, blame(r, "%s", what)
		}
		everybody = everybody || m.Saved != nil || m.idle()
	}
	if everybody && missing {
		return nil, ErrNotReady
	}
	return members, nil
}

const (
	maxRow      = 96 << 10 // bytes in a member's row of the run's report; all rows must fit in one entry
	maxFileName = 255
)

// malformed describes what is wrong with a Ready, regardless of its sender, or returns "". size is the number of
// members.
func (d *Decider) malformed(m *ready, prev *Outcome, size int) string {
	step, _, _, _, _ := d.next(prev)
	times := func(list []int64) bool {
		return list == nil || (size == 0 || len(list) == size) && !slices.ContainsFunc(list, impossible)
	}
	senders := size
	if d.Strategy == Pipeline {
		senders = 2 * len(d.Layout.stages)
	}
	stranger := func(rank int) bool { return rank < 0 || rank >= senders }
	long := func(f SavedFile) bool { return len(f.Name) > maxFileName }
	switch tensors := len(d.Layout.Tensors); {
	case m.Step != step:
		return fmt.Sprintf("says that it is at step %d, but the run is at %d", m.Step+1, step+1)
	case len(m.Stats) > maxRow:
		return fmt.Sprintf("sent %d bytes for the report; the limit is %d", len(m.Stats), maxRow)
	case len(m.Note) > maxNote:
		return fmt.Sprintf("sent a note of %d bytes; the limit is %d", len(m.Note), maxNote)
	case m.Saved != nil && (len(m.Saved.Files) > 3*len(d.Layout.Units)+1 || slices.ContainsFunc(m.Saved.Files, long)):
		return "reports invalid checkpoint files"
	case impossible(m.Cost) || m.Saved != nil && m.Saved.Took < 0 || !times(m.Arrived) || !times(m.Sent):
		return "reports impossible times"
	case m.idle():
		return ""
	case m.Samples < 0 || m.Count < 0 || m.Correct < 0 || max(m.Count, m.Correct) > m.Samples*int64(d.Layout.labels):
		return fmt.Sprintf("counts %d labels in %d samples", m.Count, m.Samples)
	case size > 0 && (len(m.NaNFrom) > senders || slices.ContainsFunc(m.NaNFrom, stranger)):
		return "names ranks that the view doesn't have"
	case !d.trains(prev):
		return ""
	case len(m.Max) != tensors || len(m.Squares) != tensors || len(m.Counts) != len(d.Layout.Units):
		return "trains another model"
	}
	want := d.microbatches(step)
	for u, n := range m.Counts {
		if n >= 0 && n != want {
			return fmt.Sprintf("summed %d microbatches of unit %s, want %d", n, d.Layout.Units[u].Name, want)
		}
	}
	return ""
}

func impossible(microseconds int64) bool { return microseconds < 0 || microseconds > maxCost }

// contradiction describes how a Ready contradicts the ranges and work that the log gave its sender, or returns "".
func (d *Decider) contradiction(a *Attempt, rank int, m *ready, dealt *dealing, prev *Outcome) string {
	pausing := prev != nil && prev.MemberRows != nil
	last := m.Step == d.Hyper.Steps && !d.Hyper.EvaluatesAfter(m.Step)
	due := last || d.evaluates(prev) || m.Count == paused || m.Saved != nil || prev == nil && d.Start != nil
	switch {
	case (due || m.Cover != nil) && !d.covers(a, rank, m.Cover):
		return "sent hashes that don't fit what it owns"
	case m.Count == paused && !pausing && len(a.Members) > 1:
		return "has paused although the run continues"
	case m.Count != paused && pausing:
		return "continues although the run is paused"
	case m.idle() || !d.trains(prev):
		return ""
	case d.Strategy == Pipeline:
		return d.offRoute(a, rank, m)
	}
	n, size, share, want := d.BatchSize(m.Step), d.Hyper.Microbatch, dealt.shares[rank], 0
	for i := share.First; i < share.Last; i++ {
		want += min(size, n-dealt.number(i)*size)
	}
	if m.Samples != int64(want) {
		return fmt.Sprintf("says that it computed %d samples of step %d, but its share was %d", m.Samples, m.Step+1, want)
	}
	if !d.Hyper.Reduce.Exact() { // in these formats, idle owners also report on their sums
		return ""
	}
	some := slices.ContainsFunc(m.Max, func(e int16) bool { return e != expZero })
	if m.Square != 0 || share.idle() && (some || !m.Finite || m.Count != 0 || m.Loss != 0 || m.Cost != 0) {
		return fmt.Sprintf("reports results for step %d that it didn't compute", m.Step+1)
	}
	return ""
}

// covers reports whether a rank's part of the state hash covers exactly the leaves that it owns.
func (d *Decider) covers(a *Attempt, rank int, cover [][]Node) bool {
	vectors := d.Layout.vectors()
	if len(cover) != len(vectors) {
		return false
	}
	for i, v := range vectors {
		var owned, hashed []run // counted in leaves
		u, n := &d.Layout.Units[v.unit], leaves(v.n)
		for k := u.first; k < u.end; k++ {
			if r := d.Layout.Ranges[k]; a.Owner[k] == rank && r.Off >= v.off && r.Off < v.off+v.n {
				owned = extend(owned, run{(r.Off - v.off) / Granule, leaves(r.N)})
			}
		}
		for _, node := range cover[i] {
			if node.Level > 30 || 1<<node.Level >= 2*n || int64(node.Index)<<node.Level >= int64(n) {
				return false
			}
			first := int(node.Index) << node.Level
			hashed = extend(hashed, run{first, min(1<<node.Level, n-first)})
		}
		if !slices.Equal(owned, hashed) {
			return false
		}
	}
	return true
}
