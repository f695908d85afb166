// Package wirebench measures a connection between two peers: round-trip time, throughput, CPU cost, and whether packing
// pays. One end serves and the other measures.
package wirebench

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"

	"shoal/internal/sysinfo"
)

// Protocol is the protocol id of the benchmark's streams.
const Protocol = "/shoal/bench/1"

// message is the number of bytes written or packed at a time. It equals the largest frame.
const message = 1 << 20

// Request types. A request is one type byte, 7 zero bytes, and a little-endian 64-bit number n.
const (
	askEcho = 1 // echo the request
	askTake = 2 // read n bytes, then echo the request
	askGive = 3 // send n bytes
	askCPU  = 4 // reply with the process's CPU time in nanoseconds as n
	askEnd  = 5 // echo the request and end the measurement

	requestSize = 16
	maxBulk     = 1 << 40 // bytes of one transfer
)

type request [requestSize]byte

func newRequest(ask byte, n uint64) (r request) {
	r[0] = ask
	binary.LittleEndian.PutUint64(r[8:], n)
	return r
}

func (r *request) number() uint64 { return binary.LittleEndian.Uint64(r[8:]) }

// Server is the answering end. Create one with NewServer.
type Server struct {
	once sync.Once
	done chan struct{}
}

// NewServer makes a Server.
func NewServer() *Server { return &Server{done: make(chan struct{})} }

// Done returns a channel that is closed when a client has finished measuring.
func (s *Server) Done() <-chan struct{} { return s.done }

// Serve answers the requests of a stream until it ends, and closes it.
func (s *Server) Serve(c net.Conn) error {
	defer c.Close()
	bulk := make([]byte, message)
	for {
		var r request
		if _, err := io.ReadFull(c, r[:]); err != nil {
			if err == io.EOF {
				return nil
			}
			return err
		}
		if err := s.answer(c, r, bulk); err != nil {
			return err
		}
		if r[0] == askEnd {
			c.Close() // close first, so that the answer is delivered before the process can exit
			s.once.Do(func() { close(s.done) })
			return nil
		}
	}
}

func (s *Server) answer(c net.Conn, r request, bulk []byte) error {
	n := r.number()
	switch ask := r[0]; {
	case ask == askEcho, ask == askEnd:
	case ask == askTake && n <= maxBulk:
		if err := receive(c, int64(n), bulk); err != nil {
			return err
		}
	case ask == askGive && n <= maxBulk:
		return send(c, int64(n), bulk)
	case ask == askCPU:
		r = newRequest(askCPU, uint64(sysinfo.CPU()))
	default:
		return fmt.Errorf("wirebench: request %d with %d makes no sense; do both ends run the same version?", ask, n)
	}
	_, err := c.Write(r[:])
	return err
}

// send writes n bytes by repeating bulk.
func send(c io.Writer, n int64, bulk []byte) error {
	for ; n > 0; n -= int64(len(bulk)) {
		if _, err := c.Write(bulk[:min(n, int64(len(bulk)))]); err != nil {
			return err
		}
	}
	return nil
}

// receive reads n bytes and throws them away.
func receive(c io.Reader, n int64, bulk []byte) error {
	for ; n > 0; n -= int64(len(bulk)) {
		if _, err := io.ReadFull(c, bulk[:min(n, int64(len(bulk)))]); err != nil {
			return err
		}
	}
	return nil
}
