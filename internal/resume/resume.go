// Package resume decides which checkpoint a run goes on from, or whether it waits or starts afresh. It does no I/O: the
// callers list and verify the files, and act on the answer (docs/internals/protocol.md, rules 54 to 56).
package resume

import "slices"

// A Checkpoint is what one folder has of a step.
type Checkpoint struct {
	Step   int
	Sealed bool // it has a manifest, so it was complete once, perhaps between several peers
	Whole  bool // all its files are here; they haven't been verified

	// These are empty unless the manifest can be read.
	State        string // see checkpoint.Name
	Start, First string // the ids of the start that saved it, and of the run's first
}

// A Listing is the checkpoints of a folder, the oldest first.
type Listing []Checkpoint

func (l Listing) newest(fits func(Checkpoint) bool) int {
	for _, c := range slices.Backward(l) {
		if fits(c) {
			return c.Step
		}
	}
	return 0
}

// Last returns the newest step of which there is anything, or 0.
func (l Listing) Last() int { return l.newest(func(Checkpoint) bool { return true }) }

// Whole returns the newest step that needs no other peer's files, or 0.
func (l Listing) Whole() int { return l.newest(func(c Checkpoint) bool { return c.Whole }) }

// Find returns the index of the whole checkpoint of a state, or -1.
func (l Listing) Find(state string) int {
	return slices.IndexFunc(l, func(c Checkpoint) bool { return c.Whole && c.State == state })
}

// Ahead returns the step to which a joining peer should take a start that is at the given step, or 0 if it should just
// join. That start's own checkpoints don't count, because it has gone back from them for a reason.
func (l Listing) Ahead(start string, step int) int {
	return l.newest(func(c Checkpoint) bool { return c.Whole && c.Start != start && c.Step > step })
}

// Endangered reports whether a start from scratch would prune the work of an earlier one.
func (l Listing) Endangered(start string) bool {
	return l.newest(func(c Checkpoint) bool { return c.Whole && c.Start != start && c.First != start }) > 0
}

// A Peer is another daemon that has come for the run.
type Peer struct {
	ID     string
	Silent bool // it hasn't said what it has
	Sealed bool // it has a manifest
}

// A Situation is what the peer that resumes a run knows.
type Situation struct {
	Steps   []int // of which anybody has anything, the newest first
	Own     Listing
	Present []Peer
	Earlier []string // the other daemons of the earlier start, as far as they are known

	Gathering  bool // more peers can come
	Cluster    bool // a scheduler has started all the peers that there are
	Unattended bool // the run resumes by itself, and may go back to its first step
}

// Condition is the result of verifying a step's files, wherever they are.
type Condition int

const (
	Usable     Condition = iota
	Incomplete           // files are missing, and none is known to be damaged
	Damaged
)

// Action is what the peer does next.
type Action int

const (
	GoOn   Action = iota // from Choice.Step
	Afresh               // from step 0
	Wait                 // for another peer, and then choose again
	Refuse               // only the user may give these checkpoints up
)

// A Choice is the answer of Choose.
type Choice struct {
	Action   Action
	Step     int
	SetAside []int // newer steps that are damaged; the run will save them again
}

// Choose picks the newest usable checkpoint. Verifying takes long, so it stops at the first step that passes.
func Choose(s Situation, verify func(step int) Condition) Choice {
	var damaged []int
	for _, step := range s.Steps {
		switch verify(step) {
		case Usable:
			return Choice{GoOn, step, damaged}
		case Damaged:
			damaged = append(damaged, step)
		}
	}
	onlyParts := damaged == nil && !slices.ContainsFunc(s.Own, func(c Checkpoint) bool { return c.Sealed })
	switch {
	case len(s.Steps) == 0, onlyParts && (s.Cluster || s.Unattended || s.neverComplete()):
		return Choice{Action: Afresh}
	case s.Gathering && !s.Cluster && !slices.Contains(damaged, s.Steps[0]):
		return Choice{Action: Wait}
	}
	return Choice{Action: Refuse}
}

// neverComplete reports whether all the other peers of the earlier start have shown that they have only parts.
func (s *Situation) neverComplete() bool {
	absent := func(id string) bool { return !slices.ContainsFunc(s.Present, func(p Peer) bool { return p.ID == id }) }
	return len(s.Earlier) > 0 && !slices.ContainsFunc(s.Earlier, absent) &&
		!slices.ContainsFunc(s.Present, func(p Peer) bool { return p.Silent || p.Sealed })
}
