package member

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"shoal/internal/place"
)

// Snapshot returns this member's state of the log, as input for Recovered.
func (c *Core) Snapshot() []byte {
	return snapshotOf(c.st, c.log.applied, c.log.term, c.conf)
}

// NextGeneration returns the generation for a recovered log. The upper 32 bits count recoveries. The lower 32 come from
// the recovering member's id, so that two partitions that both recover get different generations.
func NextGeneration(generation, self uint64) uint64 {
	return (generation>>32+1)<<32 | self>>32
}

// Recoveries returns the number of recoveries that led to a generation.
func Recoveries(generation uint64) uint64 { return generation >> 32 }

// skipped is how many log indices a new generation leaves out. The dead members may have used the next few as fences,
// and a frame identifies its attempt by the fence alone.
const skipped = 1 << 20

// Recovered builds a new generation of a log that has permanently lost its quorum (docs/internals/protocol.md, rule
// 19). It takes the most advanced of the survivors' snapshots and adds a view of the live members, with self as the
// only voter. Every survivor must Adopt the result.
//
// If the survivors don't hold every range, the run goes back to the newest checkpoint that one of them can read. reads
// maps each member id to the newest checkpoint that the member can read.
func Recovered(snapshots [][]byte, self uint64, alive []uint64, reads map[uint64]string) ([]byte, error) {
	var st *state
	var index, term uint64
	for _, b := range snapshots {
		s, next, err := decodeSnapshot(b)
		if err != nil {
			return nil, err
		}
		m := s.GetMetadata()
		term = max(term, m.GetTerm())
		if st == nil || next.Generation > st.Generation || next.Generation == st.Generation && m.GetIndex() > index {
			st, index = next, m.GetIndex()
		}
	}
	if st == nil {
		return nil, errors.New("no member has sent its log")
	}
	index += skipped
	if err := st.dropDead(index, self, alive, reads); err != nil {
		return nil, err
	}
	conf := &raftpb.ConfState{Voters: []uint64{self}}
	for _, m := range st.Members {
		if m.ID != self {
			conf.Learners = append(conf.Learners, m.ID)
		}
	}
	st.Generation = NextGeneration(st.Generation, self)
	return snapshotOf(st, index, term+1, conf), nil
}

// dropDead removes the members that aren't alive, as if by an entry at index.
func (s *state) dropDead(index, self uint64, alive []uint64, reads map[uint64]string) error {
	m, ok := s.find(self)
	lives := func(id uint64) bool { return id == self || slices.Contains(alive, id) }
	switch {
	case s.ended():
		return errors.New("the run is over")
	case !ok:
		return errors.New("this peer is no longer a member of the run: join again")
	case m.Offer.Kind != "daemon":
		return errors.New("a browser can't keep the run's log: recover on another peer")
	}
	if s.started() {
		r, err := s.survivors(lives, reads)
		if err != nil {
			return err
		}
		if !s.apply(index, r) {
			return errors.New("the survivors' view contradicts the log")
		}
	}
	for _, m := range slices.Clone(s.Members) {
		if !lives(m.ID) {
			s.remove(m.ID)
		}
	}
	return nil
}

// survivors returns the entry that reduces the view to its live members.
func (s *state) survivors(lives func(id uint64) bool, reads map[uint64]string) (*record, error) {
	r := &record{Kind: recordView, Follows: s.Fence, Number: s.Number + 1, Reason: "recovered from the survivors"}
	for i, id := range s.ViewIDs {
		if lives(id) {
			r.IDs, r.Work = append(r.IDs, id), append(r.Work, max(s.Work[i], 0))
		}
	}
	peers := s.survivingPeers(r.IDs)
	have, lost := s.have.Survive(moves(s.ViewIDs, r.IDs), peers, s.ranges)
	if len(lost) > 0 || len(r.IDs) == 0 {
		if back := s.survivorsRestore(lives, reads); back != nil {
			return back, nil
		}
		return nil, fmt.Errorf("no survivor holds %d of %d ranges of the model", len(lost), len(s.ranges))
	}
	r.Have = encodeMap(have, len(r.IDs))
	r.Want = encodeMap(place.Want(s.ranges, peers, s.Backups, have), len(r.IDs))
	return r, nil
}

// survivorsRestore returns a Restore for the live members, or nil if none of them can read a checkpoint.
func (s *state) survivorsRestore(lives func(id uint64) bool, reads map[uint64]string) *record {
	alive := slices.DeleteFunc(slices.Clone(s.ViewIDs), func(id uint64) bool { return !lives(id) })
	saved, ids := s.newest(alive, func(id uint64) string { return reads[id] })
	if saved == nil {
		return nil
	}
	peers := s.survivingPeers(ids)
	have := place.Start(s.ranges, peers, s.Backups)
	want := place.Want(s.ranges, peers, s.Backups, have)
	return &record{
		Kind: recordRestore, Follows: s.Fence, Name: saved.Name, Number: s.Number + 1,
		IDs: ids, Work: make([]int64, len(ids)), Lost: slices.DeleteFunc(slices.Clone(s.ViewIDs), lives),
		Have: encodeMap(have, len(ids)), Want: encodeMap(want, len(ids)),
		Reason: "recovered from the survivors: " + saved.goingBack(),
	}
}

func (s *state) survivingPeers(ids []uint64) (peers []place.Peer) {
	for _, id := range ids {
		m, _ := s.find(id)
		peers = append(peers, placePeer(m, true))
	}
	return peers
}

// Adopt switches to a newer generation of the log, made by Recovered, and emits events for what has changed.
func (c *Core) Adopt(snapshot []byte) error {
	defer c.catchPanic()
	s, st, err := decodeSnapshot(snapshot)
	switch {
	case err != nil:
		return err
	case c.over:
		return errors.New("member: the run is over here")
	case st.Generation <= c.st.Generation || s.GetMetadata().GetIndex() <= c.log.applied:
		return fmt.Errorf("member: generation %d of the log at %d does not follow generation %d at %d",
			st.Generation, s.GetMetadata().GetIndex(), c.st.Generation, c.log.applied)
	}
	if err := c.openLog(s); err != nil {
		return err
	}
	c.lead, c.election, c.contact = leadership{}, election{}, c.tick
	c.resetDeadlines()
	c.jump(st)
	if slices.Equal(c.conf.GetVoters(), []uint64{c.cfg.ID}) {
		if err := c.rn.Campaign(); err != nil {
			return fmt.Errorf("member: start the log: %w", err)
		}
	}
	c.watch() // clear the stuck state now, or this member could agree to recover the new log too
	c.settle()
	return nil
}
