package frame

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// from returns a Conn that reads what write sends, and then the end.
func from(t *testing.T, write func(Conn)) Conn {
	near, far := net.Pipe()
	t.Cleanup(func() { near.Close() })
	go func() {
		defer far.Close()
		write(Conn{Conn: far, Silence: time.Minute})
	}()
	return Conn{Conn: near, Silence: time.Minute}
}

func TestFramesArrive(t *testing.T) {
	random := rand.NewChaCha8([32]byte{1})
	for _, size := range []int{0, 1, chunk - 4, chunk - 3, chunk, onTrust, onTrust + 1, 8*onTrust + 1} {
		want, received := make([]byte, size), 0
		random.Read(want)
		c := from(t, func(c Conn) { c.Send(want) })
		c.Received = func(n int) { received += n }
		if got, err := c.Receive(size); err != nil || !bytes.Equal(got, want) || received != 4+size {
			t.Errorf("%d bytes arrive as %d, counted as %d: %v", size, len(got), received, err)
		}
	}
}

// A slow line may take any time for a frame, but a trickle can't hold a stream open.
func TestSilence(t *testing.T) {
	for piece, want := range map[int]error{chunk: nil, 1: os.ErrDeadlineExceeded} {
		synctest.Test(t, func(t *testing.T) {
			c := from(t, func(c Conn) {
				for tick := time.Tick(c.Silence * 2 / 3); c.WriteFull(make([]byte, piece)) == nil; {
					select {
					case <-tick:
					case <-t.Context().Done():
						return
					}
				}
			})
			if err := c.ReadFull(make([]byte, 5*chunk)); !errors.Is(err, want) {
				t.Errorf("%d bytes at a time: %v, want %v", piece, err, want)
			}
		})
	}
}

func FuzzReceive(f *testing.F) {
	for _, seed := range []string{"", "\x00\x00\x00\x00", "\x02\x00\x00\x00abc", "\x05\x00\x00\x00a", "\xff\xff\xff\xff"} {
		f.Add([]byte(seed), uint16(5))
	}
	f.Fuzz(func(t *testing.T, sent []byte, limit uint16) {
		got, err := from(t, func(c Conn) { c.WriteFull(sent) }).Receive(int(limit))
		right := err != nil
		if len(sent) >= 4 {
			if n := int64(binary.LittleEndian.Uint32(sent)); n > int64(limit) {
				right = errors.Is(err, ErrTooLong)
			} else if n <= int64(len(sent)-4) {
				right = err == nil && bytes.Equal(got, sent[4:4+n])
			}
		}
		if !right {
			t.Errorf("%q with limit %d gives %q, %v", sent, limit, got, err)
		}
	})
}
