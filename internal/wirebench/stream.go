package wirebench

import (
	"fmt"
	"io"
	"net"
	"time"
)

// Stream is the measuring end of a stream to a Server. It is not safe for concurrent use.
type Stream struct {
	c    net.Conn
	bulk []byte
}

// NewStream wraps an open connection. The caller remains responsible for closing it.
func NewStream(c net.Conn) *Stream { return &Stream{c: c, bulk: make([]byte, message)} }

// Echo returns the round-trip time of a small message.
func (s *Stream) Echo() (time.Duration, error) {
	start := time.Now()
	_, err := s.ask(askEcho, 0)
	return time.Since(start), err
}

// Put sends n bytes and returns the time until the Server acknowledges them.
func (s *Stream) Put(n int64) (time.Duration, error) {
	start := time.Now()
	r := newRequest(askTake, uint64(n))
	if _, err := s.c.Write(r[:]); err != nil {
		return 0, err
	}
	if err := send(s.c, n, s.bulk); err != nil {
		return 0, err
	}
	_, err := s.answer(askTake)
	return time.Since(start), err
}

// Get requests n bytes and returns the time until all have arrived.
func (s *Stream) Get(n int64) (time.Duration, error) {
	start := time.Now()
	r := newRequest(askGive, uint64(n))
	if _, err := s.c.Write(r[:]); err != nil {
		return 0, err
	}
	err := receive(s.c, n, s.bulk)
	return time.Since(start), err
}

// CPU returns the CPU time used by the Server's process, or 0 if its system cannot report it.
func (s *Stream) CPU() (time.Duration, error) {
	r, err := s.ask(askCPU, 0)
	return time.Duration(r.number()), err
}

// End tells the Server that the measurement has finished.
func (s *Stream) End() error {
	_, err := s.ask(askEnd, 0)
	return err
}

func (s *Stream) ask(what byte, n uint64) (request, error) {
	r := newRequest(what, n)
	if _, err := s.c.Write(r[:]); err != nil {
		return r, err
	}
	return s.answer(what)
}

func (s *Stream) answer(what byte) (r request, err error) {
	if _, err := io.ReadFull(s.c, r[:]); err != nil {
		return r, fmt.Errorf("wirebench: waiting for an answer: %w", err)
	}
	if r[0] != what {
		return r, fmt.Errorf("wirebench: answer %d to request %d; do both ends run the same version?", r[0], what)
	}
	return r, nil
}

// Fill returns a byte count n, at least 1 MiB, for which the transfer f(n) takes about d.
func Fill(d time.Duration, f func(n int64) (time.Duration, error)) (int64, error) {
	for n := int64(message); ; {
		took, err := f(n)
		if err != nil || took > d/2 || n > maxBulk/8 {
			return n, err
		}
		n *= max(2, min(8, int64(d/max(took, 1))))
	}
}
