// Package frame sends messages over a stream. A frame is a length in 4 bytes, little-endian, and that many bytes.
package frame

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"
)

const (
	chunk = 32 << 10 // bytes that must get through within Conn.Silence
	// onTrust is the most that Receive allocates for bytes that have only been announced.
	onTrust = 1 << 20
)

// ErrTooLong is wrapped by Receive if the other side announces more than the limit.
var ErrTooLong = errors.New("a frame is too long")

// Conn is a connection that fails when it all but stands still. It may have one reader and one writer at a time.
type Conn struct {
	net.Conn
	Silence        time.Duration
	Sent, Received func(bytes int) // may be nil
}

// Send writes a frame. A short one takes a single write.
func (c Conn) Send(frame []byte) error {
	n := min(len(frame), chunk-4)
	head := binary.LittleEndian.AppendUint32(make([]byte, 0, 4+n), uint32(len(frame)))
	if err := c.WriteFull(append(head, frame[:n]...)); err != nil {
		return err
	}
	return c.WriteFull(frame[n:])
}

// Receive reads a frame of at most limit bytes.
func (c Conn) Receive(limit int) ([]byte, error) {
	var head [4]byte
	if err := c.ReadFull(head[:]); err != nil {
		return nil, err
	}
	n := int64(binary.LittleEndian.Uint32(head[:]))
	if n > int64(limit) {
		return nil, fmt.Errorf("%w: it has %d bytes, want at most %d", ErrTooLong, n, limit)
	}
	frame := []byte{}
	for size := int64(onTrust); int64(len(frame)) < n; size *= 8 {
		longer := make([]byte, min(n, size))
		if err := c.ReadFull(longer[copy(longer, frame):]); err != nil {
			return nil, err
		}
		frame = longer
	}
	return frame, nil
}

// WriteFull writes bytes whose length the other side knows.
func (c Conn) WriteFull(p []byte) error { return c.move(p, c.SetWriteDeadline, c.Write, c.Sent) }

// ReadFull fills p.
func (c Conn) ReadFull(p []byte) error { return c.move(p, c.SetReadDeadline, c.Read, c.Received) }

func (c Conn) move(p []byte, deadline func(time.Time) error, some func([]byte) (int, error), moved func(int)) error {
	for part := range slices.Chunk(p, chunk) {
		_ = deadline(time.Now().Add(c.Silence)) // if the stream is broken, the next call says so
		for len(part) > 0 {
			n, err := some(part)
			if n > 0 && moved != nil {
				moved(n)
			}
			if part = part[n:]; err != nil && len(part) > 0 {
				return err
			}
		}
	}
	return nil
}
