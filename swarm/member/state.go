package member

import (
	"errors"
	"fmt"
	"slices"

	"shoal/internal/place"
	"shoal/swarm/wire"
)

const (
	// MaxPeers is the most members that the log's format allows: a rank must fit in a byte.
	MaxPeers = place.MaxPeers
	// MaxMembers is the most members that a run admits. It is low because every pair exchanges data.
	MaxMembers = 32

	maxFaults = 16  // removals remembered for the status
	maxPast   = 256 // former members remembered, so that they can be told of their removal
)

// state is the replicated state machine. Only apply changes it, based on the log alone, and a snapshot is its encoding.
// Its slices and maps are replaced rather than modified, so copies may share them.
type state struct {
	Run     []byte   `cbor:"1,keyasint,omitempty"` // the run's description
	Peers   int      `cbor:"2,keyasint"`           // members that the first view waits for
	Exact   bool     `cbor:"3,keyasint,omitempty"` // members need the first one's kernel fingerprint
	Members []Member `cbor:"4,keyasint"`           // in order of admission

	Number    uint64   `cbor:"5,keyasint,omitempty"` // the current view's number; 0 before the first
	ViewFence uint64   `cbor:"6,keyasint,omitempty"`
	ViewIDs   []uint64 `cbor:"7,keyasint,omitempty"` // in rank order
	Reason    string   `cbor:"8,keyasint,omitempty"` // why the view began

	Fence   uint64     `cbor:"9,keyasint,omitempty"`  // current; 0 before the first view
	Last    recordKind `cbor:"11,keyasint,omitempty"` // kind of the entry that began the current attempt
	Payload []byte     `cbor:"12,keyasint,omitempty"` // from the last Commit, Retry or Done
	Stop    *stop      `cbor:"13,keyasint,omitempty"` // the run has ended with an error
	Joined  uint64     `cbor:"14,keyasint,omitempty"` // log index of the last admission

	Ranges  []int64 `cbor:"15,keyasint,omitempty"` // what the model is cut into, see rangeList
	Backups int     `cbor:"16,keyasint,omitempty"` // backups per range, or place.All
	Have    []byte  `cbor:"17,keyasint,omitempty"` // the placement, by rank of the view; see encodeMap
	Want    []byte  `cbor:"18,keyasint,omitempty"` // the target placement
	Work    []int64 `cbor:"19,keyasint,omitempty"` // the current attempt's Entry.Work
	Fills   []int64 `cbor:"20,keyasint,omitempty"` // the current attempt's fills; see fillList
	Tries   int     `cbor:"21,keyasint,omitempty"` // attempts of this step that have failed
	Lates   int     `cbor:"22,keyasint,omitempty"` // how many of those ended with Late

	Generation uint64   `cbor:"23,keyasint,omitempty"` // see NextGeneration
	Faults     []Fault  `cbor:"24,keyasint,omitempty"` // the last removals
	Past       []uint64 `cbor:"25,keyasint,omitempty"` // the most recent former members

	Saved    []Saved `cbor:"26,keyasint,omitempty"` // the latest complete checkpoints, newest last
	Restored uint64  `cbor:"27,keyasint,omitempty"` // log index of the last Restore

	Slow []uint64 `cbor:"28,keyasint,omitempty"` // members of the view that would make steps longer by holding state
	Bans []Ban    `cbor:"29,keyasint,omitempty"` // the newest last
	// Dispute is set when the run goes back because two holders differ. The next checkpoint clears it.
	Dispute bool `cbor:"30,keyasint,omitempty"`

	Ties []int64 `cbor:"31,keyasint,omitempty"` // what keeps ranges together, see flatTies

	// The working forms of Ranges, Ties, Have, Want and Fills. encode and decodeState convert them.
	ranges     []place.Range
	have, want place.Map
	fills      []place.Fill

	broken broken // for tests
}

// stop is why a run has ended early.
type stop struct {
	ID     uint64 `cbor:"1,keyasint,omitempty"` // the member concerned, or 0
	Reason string `cbor:"2,keyasint"`
}

func (s *state) started() bool { return s.Number > 0 }
func (s *state) ended() bool   { return s.Stop != nil || s.Last == recordDone }

func (s *state) find(id uint64) (Member, bool) {
	i := slices.IndexFunc(s.Members, func(m Member) bool { return m.ID == id })
	if i < 0 {
		return Member{}, false
	}
	return s.Members[i], true
}

// rank returns the index of id in the current view, or -1.
func (s *state) rank(id uint64) int { return slices.Index(s.ViewIDs, id) }

// name returns a member's name for use in messages.
func (s *state) name(id uint64) string {
	m, ok := s.find(id)
	switch rank := s.rank(id); {
	case !ok:
		return fmt.Sprintf("peer with member id %x", id)
	case rank < 0:
		return "peer " + m.Short()
	default:
		return fmt.Sprintf("peer %s (rank %d)", m.Short(), rank)
	}
}

// nameAndHost is like name but adds the member's host, so that a user can find a machine that no longer answers.
func (s *state) nameAndHost(id uint64) string {
	m, _ := s.find(id)
	if at := m.host(); at != "" {
		return s.name(id) + " at " + at
	}
	return s.name(id)
}

// Over is the refusal after the run has ended. Joiners compare this text, so it must not change.
const Over = "the run is over"

// refuse returns a one-line reason why m can't become a member, or "".
func (s *state) refuse(m Member) string {
	if err := m.check(); err != nil {
		return "not admitted: " + err.Error()
	}
	first := s.Members[0]
	same := slices.IndexFunc(s.Members, func(o Member) bool { return o.Peer == m.Peer || o.ID == m.ID })
	switch {
	case s.ended():
		return Over
	case s.banned(m.Peer) >= 0:
		return s.Bans[s.banned(m.Peer)].refusal()
	case same >= 0:
		return fmt.Sprintf("peer %s is in the run already: a second process needs an identity of its own", m.Short())
	case len(s.Members) >= MaxMembers:
		return fmt.Sprintf("the run has %d peers, which is the maximum", MaxMembers)
	case slices.Contains(s.Past, m.ID):
		return "this process was in the run before: it needs a new member id"
	case m.Offer.ModelHash != first.Offer.ModelHash:
		return fmt.Sprintf("the model differs from the run's (hash %.12s, want %.12s): "+
			"use the same program version and run file", m.Offer.ModelHash, first.Offer.ModelHash)
	case s.Exact && m.Offer.Fingerprint != first.Offer.Fingerprint:
		return fmt.Sprintf("this peer's kernels give different results from the run's (fingerprint %.12s, want %.12s)",
			m.Offer.Fingerprint, first.Offer.Fingerprint)
	}
	return ""
}

// apply applies the entry at index, and reports whether it took effect.
func (s *state) apply(index uint64, r *record) bool {
	culprit, bans := s.find(r.Ban)
	if s.ended() || !s.change(index, r) {
		return false
	}
	if bans {
		s.ban(culprit, r.Reason)
	}
	return true
}

func (s *state) change(index uint64, r *record) bool {
	switch r.Kind {
	case recordReadmit:
		return s.readmit(r.Name)
	case recordAdmit:
		if s.refuse(*r.Member) != "" {
			return false
		}
		s.Members = append(slices.Clip(s.Members), *r.Member)
		s.Joined = index
		return true
	case recordLeave:
		return s.leave(r.ID)
	case recordStop:
		if r.Follows != 0 && r.Follows != s.Fence {
			return false
		}
		s.Stop = &stop{ID: r.ID, Reason: r.Reason}
		return true
	default:
		next := *s
		if r.Follows != s.Fence && !s.broken.noFence || next.advance(index, r) != nil {
			return false
		}
		*s = next
		return true
	}
}

// leave removes a member that is not in the view. The creator can't be removed before the first view.
func (s *state) leave(id uint64) bool {
	if _, ok := s.find(id); !ok || s.rank(id) >= 0 || !s.started() && id == s.Members[0].ID {
		return false
	}
	s.remove(id)
	return true
}

// advance ends the current attempt and begins the next. After an error, s must be discarded.
func (s *state) advance(index uint64, r *record) error {
	if !s.started() && r.Kind != recordView {
		return errors.New("nothing can be decided before the first view")
	}
	s.Tries++
	switch r.Kind {
	case recordCommit, recordDone:
		if len(s.fills) > 0 { // the members that were filled are holders now
			s.have = s.have.Apply(s.fills)
		}
		s.Payload, s.Tries, s.Lates = r.Body, 0, 0
		s.save(r.Saved)
	case recordRetry:
		s.Payload = r.Body
		s.save(r.Saved)
	case recordRestore:
		if err := s.goBack(index, r.Name); err != nil {
			return err
		}
	case recordLate:
		s.Lates++
	case recordView:
		if !s.started() {
			s.Tries = 0
		}
	}
	begins := r.Kind == recordView || r.Kind == recordRestore
	if r.Number > 0 && !begins && r.Kind != recordCommit {
		return fmt.Errorf("an entry of kind %d can't begin a view", r.Kind)
	}
	if r.Number > 0 || begins {
		if err := s.view(index, r); err != nil {
			return err
		}
	}
	if err := s.next(r); err != nil {
		return err
	}
	s.Fence, s.Last = index, r.Kind
	return nil
}

// next copies r's description of the next attempt into the state.
func (s *state) next(r *record) (err error) {
	n := len(s.ViewIDs)
	if r.Want != nil || r.Number > 0 {
		if s.want, err = decodeMap(r.Want, len(s.ranges), n); err != nil {
			return err
		}
	}
	if r.Kind == recordDone {
		s.fills = nil
		return nil
	}
	if err := checkWork(r.Work, n); err != nil {
		return err
	}
	s.Work, s.Slow, s.Dispute = r.Work, r.Slow, r.Dispute
	s.fills, err = fillList(r.Fills, len(s.ranges), n)
	return err
}

func (s *state) encode() []byte {
	e := *s
	e.Have, e.Want = encodeMap(s.have, len(s.ViewIDs)), encodeMap(s.want, len(s.ViewIDs))
	e.Ranges, e.Ties, e.Fills = flatRanges(s.ranges), flatTies(s.ranges), flatFills(s.fills)
	b, err := wire.Marshal(&e)
	if err != nil {
		panic(err) // plain fields only: can't happen
	}
	return b
}

// decodeState validates everything, because snapshots come from the network.
func decodeState(b []byte) (*state, error) {
	s := &state{}
	err := wire.Unmarshal(b, s)
	if err == nil {
		err = s.checkMembers()
	}
	if err == nil {
		err = s.unpack()
	}
	if err != nil {
		return nil, fmt.Errorf("snapshot of the log: %w", err)
	}
	return s, nil
}

func (s *state) checkMembers() error {
	if len(s.Members) == 0 || len(s.Members) > MaxPeers || s.Peers < 1 || s.Peers > MaxPeers {
		return fmt.Errorf("%d members of %d, at most %d", len(s.Members), s.Peers, MaxPeers)
	}
	for i, m := range s.Members {
		if err := m.check(); err != nil {
			return err
		}
		if slices.ContainsFunc(s.Members[:i], func(o Member) bool { return o.ID == m.ID || o.Peer == m.Peer }) {
			return fmt.Errorf("%s is listed twice", m.Short())
		}
	}
	for i, id := range s.ViewIDs {
		if _, ok := s.find(id); !ok || slices.Contains(s.ViewIDs[:i], id) {
			return fmt.Errorf("the view has an unknown or duplicate member %x", id)
		}
	}
	if len(s.Bans) > maxBans {
		return fmt.Errorf("%d bans, at most %d", len(s.Bans), maxBans)
	}
	if len(s.Saved) > maxSaved {
		return fmt.Errorf("%d checkpoints, at most %d", len(s.Saved), maxSaved)
	}
	for i := range s.Saved {
		if err := s.Saved[i].check(); err != nil {
			return err
		}
	}
	if s.started() != (len(s.ViewIDs) > 0) || s.Tries < 0 || s.Lates < 0 || len(s.Faults) > maxFaults ||
		len(s.Past) > maxPast {
		return fmt.Errorf("invalid counts: view %d of %d members, %d failed tries (%d late), %d faults, %d past members",
			s.Number, len(s.ViewIDs), s.Tries, s.Lates, len(s.Faults), len(s.Past))
	}
	return nil
}

// unpack builds the working forms of the encoded fields.
func (s *state) unpack() (err error) {
	n := len(s.ViewIDs)
	if s.Backups < place.All || s.Backups > MaxPeers {
		return fmt.Errorf("%d backups", s.Backups)
	}
	if s.ranges, err = rangeList(s.Ranges); err != nil {
		return err
	}
	if err = addTies(s.ranges, s.Ties); err != nil {
		return err
	}
	if s.Ties = nil; n == 0 {
		s.Have, s.Want, s.Work, s.Fills, s.Ranges = nil, nil, nil, nil, nil
		return nil
	}
	if s.have, err = decodeMap(s.Have, len(s.ranges), n); err != nil {
		return err
	}
	if s.want, err = decodeMap(s.Want, len(s.ranges), n); err != nil {
		return err
	}
	if s.fills, err = fillList(s.Fills, len(s.ranges), n); err != nil {
		return err
	}
	s.Have, s.Want, s.Fills, s.Ranges = nil, nil, nil, nil
	return checkWork(s.Work, n)
}
