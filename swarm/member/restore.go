package member

import (
	"errors"
	"fmt"
	"slices"

	"shoal/swarm/wire"
)

// When a range has no holder left, the run goes back to the newest checkpoint that a live member can read
// (docs/internals/protocol.md, rules 8 and 22). The log records which checkpoints are complete, and each member's
// heartbeat says which one it can read.
//
// A Restore is a View whose members all load that checkpoint, just as in a resumed run. It discards later decisions and
// cancels all fills. A member that can't read the checkpoint stays in the run and enters the view with the next Commit.

// Saved is a checkpoint that the log records as complete.
type Saved struct {
	Name string `cbor:"1,keyasint"` // a unique name, such as a hash
	Step int    `cbor:"2,keyasint"` // steps committed before it, for messages
	Run  []byte `cbor:"3,keyasint"` // the description of a run that resumes from it
}

// maxSaved is how many checkpoints the log remembers.
const maxSaved = 8

func (s *Saved) check() error {
	switch {
	case s.Name == "" || len(s.Name) > wire.MaxText:
		return fmt.Errorf("checkpoint with a name of %d bytes, must be 1 to %d", len(s.Name), wire.MaxText)
	case len(s.Run) > wire.MaxRun:
		return fmt.Errorf("checkpoint with a description of %d bytes, at most %d", len(s.Run), wire.MaxRun)
	}
	return nil
}

func (s *Saved) goingBack() string {
	return fmt.Sprintf("going back to the checkpoint of step %d", s.Step)
}

// save remembers a checkpoint, if there is one.
func (s *state) save(c *Saved) {
	if c == nil {
		return
	}
	s.Saved = append(slices.Clip(s.Saved), *c)
	s.Saved = s.Saved[max(0, len(s.Saved)-maxSaved):]
}

// goBack resets the run to the named checkpoint. It forgets newer checkpoints, since the run will repeat their steps.
func (s *state) goBack(index uint64, name string) error {
	i := slices.IndexFunc(s.Saved, func(c Saved) bool { return c.Name == name })
	if i < 0 {
		return errors.New("a Restore to a checkpoint that the log doesn't know")
	}
	s.Run, s.Saved = s.Saved[i].Run, slices.Clip(s.Saved[:i+1])
	if !s.broken.keepStep {
		s.Payload = nil
	}
	s.Tries, s.Lates, s.Restored = 0, 0, index
	return nil
}

// newest returns the newest checkpoint that any of ids can read, or nil, and the members that can read it.
func (s *state) newest(ids []uint64, reads func(id uint64) string) (*Saved, []uint64) {
	for i := range slices.Backward(s.Saved) {
		can := slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return reads(id) != s.Saved[i].Name })
		if len(can) > 0 {
			return &s.Saved[i], can
		}
	}
	return nil, nil
}

// SetSaved names the newest checkpoint that this member can read in full, or "" for none. The next heartbeat carries
// the name.
func (c *Core) SetSaved(name string) { c.saved = name }

// CanRead returns the name last passed to SetSaved.
func (c *Core) CanRead() string { return c.saved }

// reads returns the newest checkpoint that a member is known to be able to read.
func (c *Core) reads(id uint64) string {
	if p := c.peers[id]; p != nil {
		return p.saved
	}
	return c.saved
}

// livingInView returns the members of the view that are neither lost nor leaving, in rank order.
func (c *Core) livingInView() []uint64 {
	return slices.DeleteFunc(slices.Clone(c.st.ViewIDs), func(id uint64) bool {
		p := c.peers[id]
		return p != nil && c.lost(p) || c.leaveReason(id) != ""
	})
}

// restoreWithout proposes a Restore that removes the dead members.
func (c *Core) restoreWithout(dead []Member) bool {
	r := c.restoration(dead, c.nobodyHolds(c.unheld(dead), dead), c.st.Dispute)
	return r != nil && c.proposeNext(r)
}

// restoration returns a Restore that removes the given members, or nil if the others can't go back to a checkpoint.
func (c *Core) restoration(without []Member, why string, dispute bool) *record {
	saved, ids, lack := c.wayBack(without, dispute)
	if saved == nil || lack != "" {
		return nil
	}
	p := c.freshPlan(ids, dispute)
	p.reason = why + ": " + saved.goingBack()
	r := p.record(recordRestore)
	r.Name = saved.Name
	for _, m := range without {
		r.Lost = append(r.Lost, m.ID)
	}
	return r
}

// wayBack returns the newest checkpoint that members other than the given ones can read, or nil, and the members
// that would begin with it. lack names one of them that has too little memory.
func (c *Core) wayBack(without []Member, dispute bool) (saved *Saved, ids []uint64, lack string) {
	alive := slices.DeleteFunc(append(c.livingInView(), c.arrived()...), func(id uint64) bool {
		return slices.ContainsFunc(without, func(m Member) bool { return m.ID == id })
	})
	if saved, ids = c.st.newest(alive, c.reads); c.cfg.broken.allRestore {
		ids = alive
	}
	if saved != nil && c.cfg.Lacks != nil {
		p := c.freshPlan(ids, dispute)
		lack = p.lacks(p.have)
	}
	return saved, ids, lack
}

// withoutWayBack says why the run can't go on without the lost members.
func (c *Core) withoutWayBack(lost []Member) string {
	why := c.nobodyHolds(c.unheld(lost), lost)
	if _, _, lack := c.wayBack(lost, c.st.Dispute); lack != "" {
		why += ", and without it " + lack
	}
	return why
}

// resetPace forgets the times of past attempts if there has been a Restore after the given log index. Members can then
// load the checkpoint without a deadline, as at the start.
func (c *Core) resetPace(before uint64) {
	if c.st.Restored != before {
		c.pace = newPace()
		c.pace.since = c.tick
	}
}
