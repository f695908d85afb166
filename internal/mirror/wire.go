// Package mirror lets the members of a run read each other's checkpoint files. Before a run resumes, it also lets the
// peers that want to join tell the starting peer that they are there, so that their files count. And it lets two
// starts of one run find out which is ahead.
//
// The client opens a stream of Protocol and sends a hello. It then sends requests one at a time, and each gets a reply.
// Each of these is a length (u32, little endian) and that much JSON. The reply to a read is followed by the bytes.
package mirror

import (
	"context"
	"encoding/json"
	"net"
	"time"

	"shoal/internal/checkpoint"
	"shoal/internal/frame"
)

// Protocol is the protocol id of these streams.
const Protocol = "/shoal/1/checkpoints"

const (
	maxRequest = 16 << 10  // bytes
	maxReply   = 256 << 20 // bytes; a listing has whole manifests
	maxRead    = 1 << 20   // bytes

	// silence is how long a stream may move nothing. A server that is checking a large file says so more often.
	silence = 30 * time.Second
	// holdFor is how long a server holds a request before it tells the client to ask again.
	holdFor = 2 * time.Second
)

// Transport is what this package needs from the network; see swarm.Transport.
type Transport interface {
	Open(ctx context.Context, peer string, addrs []string, protocol string) (net.Conn, error)
	Handle(protocol string, f func(peer string, stream net.Conn))
}

type hello struct {
	Run    string `json:"run"`
	Secret string `json:"secret"`
}

type request struct {
	Kind string `json:"kind"` // one of the constants below

	Step   int             `json:"step,omitzero"`
	File   checkpoint.File `json:"file,omitzero"`
	Offset int64           `json:"offset,omitzero"`
	Length int             `json:"length,omitzero"`

	Addrs []string `json:"addrs,omitzero"` // of a peer that arrives

	Standing Standing `json:"standing,omitzero"`
}

const (
	kindList    = "list"
	kindRead    = "read"
	kindArrive  = "arrive"
	kindCompare = "compare"
)

// Standing says how far a daemon's start of the run has got.
type Standing struct {
	Start     string   `json:"start"` // its id
	Step      int      `json:"step"`
	Gathering bool     `json:"gathering,omitzero"` // it waits for peers, to resume from the newest of their checkpoints
	Stuck     bool     `json:"stuck,omitzero"`
	Unsure    bool     `json:"unsure,omitzero"` // the daemon is on its way in or out, and doesn't know
	Addrs     []string `json:"addrs,omitzero"`
	Ahead     *Arrival `json:"ahead,omitzero"` // a member of the start that it is moving to
}

type reply struct {
	Refused string `json:"refused,omitzero"`
	Again   bool   `json:"again,omitzero"` // there is no answer yet

	Listings []checkpoint.Listing `json:"listings,omitzero"`
	Run      []byte               `json:"run,omitzero"` // the description of the resumed run
	Standing Standing             `json:"standing,omitzero"`
}

// stream carries JSON in frames.
type stream struct{ frame.Conn }

func newStream(conn net.Conn) *stream { return &stream{frame.Conn{Conn: conn, Silence: silence}} }

func (s *stream) send(message any) error {
	text, err := json.Marshal(message)
	if err != nil {
		return err
	}
	return s.Send(text)
}

func (s *stream) receive(message any, limit int) error {
	text, err := s.Receive(limit)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, message)
}
