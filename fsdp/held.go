package fsdp

import "slices"

// A member can save what it holds without the log and without any other member. Such parts of one step are a checkpoint
// if they cover the model (docs/internals/protocol.md, rule 52).

// Held describes what SaveHeld has saved.
type Held struct {
	Position Position // without a StateHash
	Cover    [][]Node // the hashes of its parameters; see Layout.Covered
	Files    []SavedFile
}

// Step returns the number of steps that this member's state has had.
func (e *Engine) Step() int { return e.step }

// Holds reports whether this member holds any range, and whether it holds all of them.
func (e *Engine) Holds() (some, all bool) {
	lacks := func(u unitPlace) bool { return !u.whole[e.rank] }
	return e.place.holdsAny(), !slices.ContainsFunc(e.place.units, lacks)
}

// SaveHeld passes save the history and all ranges that this member holds, backups included, after its last Commit.
// Call it from Saver.Finish, or after Run has returned under Config.KeepState.
//
// With rest, it leaves out what this member has just saved for the checkpoint that is being finished, and counts those
// files as its own.
func (e *Engine) SaveHeld(save func(*Part) ([]SavedFile, error), rest bool) (held *Held, err error) {
	if e.torn != nil {
		return nil, e.torn
	}
	_, _, updates, bad, exps := e.decider.next(e.last)
	held = &Held{Position: Position{Step: e.step, Updates: updates, Bad: bad, Exponents: e.layout.byName(exps),
		Best: e.res.Best}}
	if held.Cover, err = e.hashHeld(true); err != nil {
		return nil, err
	}
	rest = rest && e.saved != nil && e.saved.Failed == ""
	held.Files, err = e.savePart(save, true, func(k int) bool {
		return e.place.holds(k, e.rank) && !(rest && e.place.saver(k) == e.rank)
	})
	if err != nil {
		return nil, err
	}
	if rest {
		held.Files = append(held.Files, e.saved.Files...)
	}
	return held, nil
}

// Covered returns the state hash of the parts with these covers. It returns false if they lack a part of the model.
func (l *Layout) Covered(covers [][][]Node) (hash string, ok bool) {
	hash, err := stateHash(l, covers)
	return hash, err == nil
}
