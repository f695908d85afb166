package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/fxamacker/cbor/v2"

	"shoal/internal/text"
)

// Control messages travel on streams of ControlProtocol. Each is a big-endian uint32 length followed by a Control in
// CBOR with integer keys. Kinds and keys are append-only: a number is never reused.

const (
	// ControlProtocol is the protocol id of control streams. A handshake with another ControlVersion is refused.
	ControlProtocol = "/shoal/1/control"
	ControlVersion  = 9

	// Deprecated: Nothing speaks RelayProtocol. The transport carries connections instead.
	RelayProtocol = "/shoal/1/relay"

	MaxControl   = 8 << 20            // bytes of a control message
	MaxHandshake = 64 << 10           // bytes of a message from a peer that isn't known to be a member
	MaxPayload   = 4 << 20            // bytes of the payload of a Ready, Commit, Retry or Done
	MaxRun       = 1 << 20            // bytes of a run's description
	MaxAddrs     = 32                 // addresses of one peer
	MaxHistory   = MaxControl - 1<<10 // bytes of the answer to ControlHistory
	MaxIDs       = 256                // member ids in one message
	MaxText      = 1 << 10            // bytes of any other text
)

// ControlKind is the type of a control message. The comments on the constants list the fields that each kind uses.
type ControlKind uint8

// Requests and their answers. A request is the first message on a stream and always has Version and Run.
const (
	// ControlDescribe asks for the run's description. Fields: Secret. Answers: Run, Refused.
	ControlDescribe ControlKind = 1
	// ControlJoin asks for admission. Fields: Secret, Addrs, Offer, From (the member id that the joiner chose).
	// Answers: Welcome, Refused, Redirect, Gone.
	ControlJoin ControlKind = 2
	// ControlHello opens a member's stream. Fields: From, To, Index, Generation. Answers: Accept, Refused, Gone.
	ControlHello ControlKind = 3

	ControlRun      ControlKind = 4 // Body: the description
	ControlWelcome  ControlKind = 5 // To: the member id; Body: a snapshot of the log
	ControlRefused  ControlKind = 6 // Reason
	ControlRedirect ControlKind = 7 // Peer, Addrs: the leader; an empty Peer means ask again later
	ControlAccept   ControlKind = 8

	// ControlHistory asks a member about earlier steps. Fields: From, To, Body (the query). Answers: Answer, Refused.
	ControlHistory ControlKind = 9
	// ControlSnapshot asks for a member's log in a recovery. Fields: From, To, Generation. Answers: Answer, Refused.
	ControlSnapshot ControlKind = 10
	// ControlAdopt offers a recovered log. Fields: From, To, Generation, Body (a snapshot). Answers: Accept, Refused.
	ControlAdopt ControlKind = 11
	// ControlAnswer carries a result in Body. The answer to ControlSnapshot also has Saved.
	ControlAnswer ControlKind = 12
	// Deprecated: ControlRelay belongs to RelayProtocol.
	ControlRelay ControlKind = 13
	// Deprecated: ControlCarried belongs to RelayProtocol.
	ControlCarried ControlKind = 14
	// ControlDaemons asks where the run's daemons are. Fields: Secret. Answers: Answer, Refused.
	ControlDaemons ControlKind = 15
)

// Messages on a member's stream, after ControlHello.
const (
	ControlRaft ControlKind = 16 // Body: a raftpb.Message

	// ControlBeat is a heartbeat. It describes the sender: Fence, Index (last applied), Phase, Unit, IDs (the members
	// that it waits for), Reason (why it is leaving), Saved (its newest readable checkpoint), Untimed, Carried and Stays.
	// The leader sets Have to confirm the receiver's Ready.
	ControlBeat ControlKind = 17

	ControlReady   ControlKind = 18 // Fence; Body: the payload
	ControlGone    ControlKind = 19 // the receiver was removed at or before Index; Reason; Have: it is banned
	ControlAccuse  ControlKind = 20 // IDs: the sender of an invalid frame in attempt Fence; Reason: what was wrong
	ControlReadmit ControlKind = 21 // to the leader: Peer may join again
)

// Control is one control message; ControlKind says which fields each kind has.
type Control struct {
	Kind    ControlKind `cbor:"1,keyasint"`
	Version int         `cbor:"2,keyasint,omitempty"`
	Run     string      `cbor:"3,keyasint,omitempty"` // run id
	Secret  string      `cbor:"4,keyasint,omitempty"` // from the invitation
	Peer    string      `cbor:"5,keyasint,omitempty"`
	Addrs   []string    `cbor:"6,keyasint,omitempty"`
	Offer   *Offer      `cbor:"7,keyasint,omitempty"`
	From    uint64      `cbor:"8,keyasint,omitempty"` // member ids
	To      uint64      `cbor:"9,keyasint,omitempty"`
	Fence   uint64      `cbor:"10,keyasint,omitempty"`
	Index   uint64      `cbor:"11,keyasint,omitempty"` // log index
	Body    []byte      `cbor:"12,keyasint,omitempty"`
	Reason  string      `cbor:"13,keyasint,omitempty"`
	Have    bool        `cbor:"14,keyasint,omitempty"`

	Phase      string   `cbor:"15,keyasint,omitempty"` // what the sender is doing
	Unit       int      `cbor:"16,keyasint,omitempty"`
	IDs        []uint64 `cbor:"17,keyasint,omitempty"` // member ids
	Generation uint64   `cbor:"18,keyasint,omitempty"` // the log's generation
	Protocol   string   `cbor:"19,keyasint,omitempty"` // only in messages of RelayProtocol
	Saved      string   `cbor:"20,keyasint,omitempty"` // name of a checkpoint
	Untimed    uint64   `cbor:"21,keyasint,omitempty"` // progress on work outside the steps, such as the evaluation
	Carried    bool     `cbor:"22,keyasint,omitempty"` // most of the sender's connections go through other peers
	Stays      bool     `cbor:"23,keyasint,omitempty"` // the sender wanted to leave, but stays because all others do too
}

// Offer describes what a peer brings to a run. It is sent once, at admission.
type Offer struct {
	Kind        string `cbor:"1,keyasint,omitempty"` // "daemon"; only daemons vote
	Weight      int64  `cbor:"2,keyasint,omitempty"` // relative memory, which sets the size of its shard
	Cores       int    `cbor:"3,keyasint,omitempty"`
	Backend     string `cbor:"4,keyasint,omitempty"`
	Fingerprint string `cbor:"5,keyasint,omitempty"` // kernel fingerprint
	ModelHash   string `cbor:"6,keyasint,omitempty"`
	Version     string `cbor:"7,keyasint,omitempty"`  // program version
	Out         bool   `cbor:"8,keyasint,omitempty"`  // wants the final parameters
	Late        bool   `cbor:"9,keyasint,omitempty"`  // lacks the initial state, so it is left out of the first view
	Data        bool   `cbor:"10,keyasint,omitempty"` // has all of the run's data files
	Heir        Heir   `cbor:"11,keyasint,omitempty"` // see Heir
	Rate        int64  `cbor:"12,keyasint,omitempty"` // encryption speed in bytes per second; 0: not measured
	Speed       int64  `cbor:"13,keyasint,omitempty"` // millions of operations per second; 0: not measured
	Name        string `cbor:"14,keyasint,omitempty"` // what its user calls it
	Previews    bool   `cbor:"15,keyasint,omitempty"` // may ask for the parameters at evaluations
}

// Heir says whether a member will keep the final parameters if no member with Offer.Out is left.
type Heir uint8

const (
	NoIdea  Heir = iota // its version doesn't support heirs; a run with such a member has no heir
	NoHeir              // it won't
	IsAHeir             // it will, if it is the first heir
)

// ErrTooLong is returned when a message or one of its fields exceeds its cap.
var ErrTooLong = errors.New("message is longer than allowed")

var (
	encoding = must(cbor.CoreDetEncOptions().EncMode())
	decoding = must(cbor.DecOptions{
		DupMapKey:        cbor.DupMapKeyEnforcedAPF,
		IndefLength:      cbor.IndefLengthForbidden,
		TagsMd:           cbor.TagsForbidden,
		MaxNestedLevels:  8,
		MaxArrayElements: 1 << 16, // ranges and fills of a large model
		MaxMapPairs:      64,
	}.DecMode())
)

func must[T any](mode T, err error) T {
	if err != nil {
		panic(err) // an option above is wrong
	}
	return mode
}

// Marshal encodes v deterministically: equal values have equal bytes.
func Marshal(v any) ([]byte, error) { return encoding.Marshal(v) }

// Unmarshal decodes data, which must hold exactly one value. It validates all of data before it allocates, so a false
// length can't cause a large allocation.
func Unmarshal(data []byte, v any) error { return decoding.Unmarshal(data, v) }

// AppendControl appends the wire form of m to b.
func AppendControl(b []byte, m *Control) ([]byte, error) {
	body, err := Marshal(m)
	if err != nil {
		return b, fmt.Errorf("control message: %w", err)
	}
	if len(body) > MaxControl {
		return b, fmt.Errorf("control message of %d bytes, at most %d: %w", len(body), MaxControl, ErrTooLong)
	}
	b = binary.BigEndian.AppendUint32(b, uint32(len(body)))
	return append(b, body...), nil
}

// ReadControl reads one message of at most limit bytes. It allocates as data arrives, whatever length was announced. At
// the end of the stream it returns io.EOF.
func ReadControl(r io.Reader, limit int) (*Control, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	size := int64(binary.BigEndian.Uint32(head[:]))
	if size > int64(limit) {
		return nil, fmt.Errorf("control message of %d bytes, at most %d: %w", size, limit, ErrTooLong)
	}
	body, err := readGrowing(r, int(size))
	if err != nil {
		return nil, fmt.Errorf("control message: %w", err)
	}
	return DecodeControl(body)
}

// DecodeControl decodes a message without its length. The message shares no memory with body.
func DecodeControl(body []byte) (*Control, error) {
	m := &Control{}
	if err := Unmarshal(body, m); err != nil {
		return nil, fmt.Errorf("control message: %w", err)
	}
	if err := m.check(); err != nil {
		return nil, fmt.Errorf("control message of kind %d: %w", m.Kind, err)
	}
	m.Reason = text.Line(m.Reason)
	return m, nil
}

func (m *Control) check() error {
	if m.Kind == 0 {
		return errors.New("no kind")
	}
	if len(m.Addrs) > MaxAddrs {
		return fmt.Errorf("%d addresses, at most %d: %w", len(m.Addrs), MaxAddrs, ErrTooLong)
	}
	if len(m.IDs) > MaxIDs {
		return fmt.Errorf("%d member ids, at most %d: %w", len(m.IDs), MaxIDs, ErrTooLong)
	}
	texts := append([]string{m.Run, m.Secret, m.Peer, m.Reason, m.Phase, m.Protocol, m.Saved}, m.Addrs...)
	if o := m.Offer; o != nil {
		texts = append(texts, o.Kind, o.Backend, o.Fingerprint, o.ModelHash, o.Version, o.Name)
	}
	for _, t := range texts {
		if len(t) > MaxText {
			return fmt.Errorf("text of %d bytes, at most %d: %w", len(t), MaxText, ErrTooLong)
		}
	}
	limit := MaxControl // Raft messages and snapshots may fill the whole message
	switch m.Kind {
	case ControlReady:
		limit = MaxPayload
	case ControlRun:
		limit = MaxRun
	}
	if len(m.Body) > limit {
		return fmt.Errorf("body of %d bytes, at most %d: %w", len(m.Body), limit, ErrTooLong)
	}
	return nil
}

// readGrowing reads n bytes in steps that double, so that an announced length alone costs no memory.
func readGrowing(r io.Reader, n int) ([]byte, error) {
	var b []byte
	for len(b) < n {
		step := min(n-len(b), max(len(b), 16<<10))
		b = append(b, make([]byte, step)...)
		if _, err := io.ReadFull(r, b[len(b)-step:]); err != nil {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return nil, err
		}
	}
	return b, nil
}
