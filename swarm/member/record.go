package member

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"shoal/internal/place"
	"shoal/swarm/wire"
)

// Member is one process in the run. A restarted process is a new member.
type Member struct {
	ID    uint64     `cbor:"1,keyasint"` // its Raft id, random, never 0
	Peer  string     `cbor:"2,keyasint"` // its peer id
	Addrs []string   `cbor:"3,keyasint,omitempty"`
	Offer wire.Offer `cbor:"4,keyasint"`
}

// Short returns the end of the peer id, which is enough for a person to tell peers apart.
func (m Member) Short() string { return Short(m.Peer) }

// Short abbreviates a peer id for display. It keeps the end, because all ids begin alike.
func Short(peer string) string {
	const tail = 8
	if len(peer) <= tail {
		return peer
	}
	return "…" + peer[len(peer)-tail:]
}

// host returns the first host in m's addresses that is neither loopback nor a relay's, or "".
func (m Member) host() string {
	for _, a := range m.Addrs {
		part := strings.Split(a, "/") // "/ip4/192.0.2.7/tcp/4001"
		if len(part) > 2 && slices.Contains([]string{"ip4", "ip6", "dns", "dns4", "dns6"}, part[1]) &&
			!strings.HasPrefix(part[2], "127.") && part[2] != "::1" && part[len(part)-1] != "p2p-circuit" {
			return part[2]
		}
	}
	return ""
}

// ValidID reports whether id can be a member id. Raft reserves some values.
func ValidID(id uint64) bool { return id != 0 && id < 1<<64-16 }

// check validates a Member received from the network.
func (m Member) check() error {
	switch {
	case !ValidID(m.ID):
		return fmt.Errorf("member id %#x is reserved", m.ID)
	case m.Peer == "" || len(m.Peer) > wire.MaxText:
		return fmt.Errorf("peer id of %d bytes", len(m.Peer))
	case len(m.Addrs) > wire.MaxAddrs:
		return fmt.Errorf("%d addresses, at most %d", len(m.Addrs), wire.MaxAddrs)
	}
	return nil
}

// EntryKind says how an attempt ended.
type EntryKind uint8

const (
	EntryCommit  EntryKind = iota + 1 // the step is final: update
	EntryRetry                        // the same step again
	EntryDone                         // the run is over
	EntryStop                         // in a Decision only: end the run with an error; Payload is the reason, as text
	EntryView                         // the first view, or the same step again in a new view
	EntryLate                         // the same step again, with no work for late members
	EntryRestore                      // back to the checkpoint in Entry.Run, in a new view
)

// Entry ends one attempt and begins the next, or begins the first. It is read-only.
type Entry struct {
	Fence uint64 // names the attempt that begins
	Kind  EntryKind
	// Payload comes from the last Commit, Retry or Done. It is nil at the start and after a Restore, until the next
	// such entry.
	Payload []byte
	// Work is each rank's time per microbatch in microseconds, or 0 if unknown. A negative value -w means that the rank
	// gets no work in this attempt, and that its time was w.
	Work  []int64
	Fills []place.Fill // the fills of the attempt that begins
	View  *View        // the view that begins, if this entry begins one

	Run      []byte // the run's description
	Restored uint64 // log index of the last Restore, or 0; lets a member notice a Restore that it missed
}

// Attempt is the leader's input for a decision. Slices are indexed by rank. It is read-only.
type Attempt struct {
	Run     []byte // the run's description
	Prev    []byte // payload of the last Commit or Retry; nil at first, and after a Restore
	Work    []int64
	Readies [][]byte // nil for a member that stands by and isn't ready yet
	View    View
	Slow    []bool
	Lag     []uint64 // ticks that the leader waited for this rank alone, if that was most of the attempt
}

// Blame says that members are at fault for an attempt that can't be decided.
type Blame struct {
	Ranks   []int  // one member, which is banned; or several, if nobody can tell which of them is wrong
	What    string // what they did, worded to follow their names
	Tainted bool   // committed steps may be wrong: the run goes back to a checkpoint
}

// Decision is the leader's verdict on an attempt.
type Decision struct {
	Kind    EntryKind // EntryCommit, EntryRetry, EntryDone or EntryStop
	Payload []byte    // at most wire.MaxPayload
	Work    []int64   // the next attempt's Entry.Work, by rank of the current view; nil: unchanged
	Saved   *Saved    // Commit or Retry only: a checkpoint that this entry completes
	Slow    []bool    // Commit only: the ranks that would slow steps down by holding state; nil: unchanged

	// Either of these overrides the fields above.
	Wait  bool // wait for a missing Ready
	Blame *Blame
}

// View is a numbered list of members with the ranges that each one holds. A member's index is its rank.
type View struct {
	Number  uint64
	Fence   uint64 // names the view's first attempt
	Members []Member
	Rank    int // this member's rank, or -1 if it isn't in the view
	Reason  string
	Place   place.Map
	Standby bool // this member is slow, holds nothing and is assigned nothing
}

// Fault records the removal of a member that was lost, late or banned.
type Fault struct {
	Peer   string `cbor:"1,keyasint"`
	Reason string `cbor:"2,keyasint,omitempty"`
	Index  uint64 `cbor:"3,keyasint"` // index of the entry that removed it
	Ago    uint64 `cbor:"-"`          // ticks since this member applied that entry
}

// recordKind is the kind of an entry of the log. Append-only.
type recordKind uint8

const (
	recordAdmit  recordKind = 1 // Member becomes a learner
	recordLeave  recordKind = 2 // removes member ID, which is not in the view
	recordView   recordKind = 3 // begins a new view; follows a fence
	recordCommit recordKind = 4 // Body, and perhaps a new view; follows a fence
	recordRetry  recordKind = 5 // Body; follows a fence
	recordDone   recordKind = 6 // Body; follows a fence
	recordStop   recordKind = 7 // Reason, and the ID of any member concerned; Follows 0 matches every fence
	recordLate   recordKind = 8 // follows a fence

	recordRestore recordKind = 9  // Name of the checkpoint, Lost, and a new view; follows a fence
	recordReadmit recordKind = 10 // lifts the ban on peer Name
)

// record is an entry of the log. Entries that follow a fence also describe the next attempt (Work, Fills).
type record struct {
	Kind    recordKind `cbor:"1,keyasint"`
	Follows uint64     `cbor:"2,keyasint,omitempty"` // the fence that must be current, or the entry does nothing
	Member  *Member    `cbor:"3,keyasint,omitempty"`
	ID      uint64     `cbor:"4,keyasint,omitempty"`
	Body    []byte     `cbor:"7,keyasint,omitempty"`
	Reason  string     `cbor:"8,keyasint,omitempty"`

	// The new view. If Number is 0 the view is unchanged, though Want may still be set.
	Number uint64   `cbor:"5,keyasint,omitempty"`
	IDs    []uint64 `cbor:"6,keyasint,omitempty"` // in rank order
	Have   []byte   `cbor:"9,keyasint,omitempty"` // the placement, see encodeMap
	Want   []byte   `cbor:"10,keyasint,omitempty"`

	Work  []int64 `cbor:"11,keyasint,omitempty"` // by rank
	Fills []int64 `cbor:"12,keyasint,omitempty"` // range, rank, range, rank, ...

	Saved *Saved   `cbor:"13,keyasint,omitempty"` // a checkpoint that this Commit or Retry completes
	Name  string   `cbor:"14,keyasint,omitempty"` // the checkpoint of a Restore, or the peer of a Readmit
	Lost  []uint64 `cbor:"15,keyasint,omitempty"` // the members that a Restore removes

	Slow    []uint64 `cbor:"16,keyasint,omitempty"` // the slow members; repeated in every entry that follows a fence
	Ban     uint64   `cbor:"17,keyasint,omitempty"` // the member that this entry bans
	Dispute bool     `cbor:"18,keyasint,omitempty"` // see state; repeated like Slow
}

func (r *record) encode() []byte {
	b, err := wire.Marshal(r)
	if err != nil {
		panic(err) // plain fields only: can't happen
	}
	return b
}

func decodeRecord(b []byte) (*record, error) {
	r := &record{}
	if err := wire.Unmarshal(b, r); err != nil {
		return nil, fmt.Errorf("log entry: %w", err)
	}
	switch {
	case r.Kind < recordAdmit || r.Kind > recordReadmit:
		return nil, fmt.Errorf("log entry of unknown kind %d: this program is older than the run's", r.Kind)
	case r.Kind == recordAdmit && r.Member == nil:
		return nil, errors.New("log entry: an admission without a member")
	case r.Saved != nil && r.Saved.check() != nil:
		return nil, fmt.Errorf("log entry: %w", r.Saved.check())
	case len(r.Body) > wire.MaxPayload:
		return nil, fmt.Errorf("log entry of %d bytes: %w", len(r.Body), wire.ErrTooLong)
	}
	if r.Member != nil {
		if err := r.Member.check(); err != nil {
			return nil, fmt.Errorf("log entry: %w", err)
		}
	}
	return r, nil
}

// entryKinds translates the log's kinds into the kinds that the caller sees.
var entryKinds = map[recordKind]EntryKind{
	recordCommit: EntryCommit, recordRetry: EntryRetry, recordDone: EntryDone,
	recordView: EntryView, recordLate: EntryLate, recordRestore: EntryRestore,
}

// record returns the log's kind for a decision, or 0 if a decision may not have kind k.
func (k EntryKind) record() recordKind {
	return map[EntryKind]recordKind{
		EntryCommit: recordCommit, EntryRetry: recordRetry, EntryDone: recordDone, EntryStop: recordStop,
	}[k]
}

// text truncates s and removes invalid UTF-8, so that it can go into the log.
func text(s string) string {
	return strings.ToValidUTF8(s[:min(len(s), wire.MaxText/2)], "")
}
