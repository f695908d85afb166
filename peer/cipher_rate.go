package peer

import (
	"time"

	"golang.org/x/crypto/chacha20poly1305"
)

// CipherRate measures how many bytes a second this process encrypts, as Noise does: about what limits its streams
// where the network doesn't. The best of many short rounds counts, so that neither a machine that is busy for the
// moment looks slow, nor a browser that is still compiling. That takes some milliseconds; in a browser a hundred or
// more.
func CipherRate() int64 {
	const (
		total = 8 << 20 // bytes
		round = time.Millisecond
		block = 16 << 10
	)
	aead, err := chacha20poly1305.New(make([]byte, chacha20poly1305.KeySize))
	if err != nil { // forbidden in this process
		return 0
	}
	nonce, text := make([]byte, aead.NonceSize()), make([]byte, block, block+aead.Overhead())
	best := 0.0
	for done := 0; done < total; {
		n, start := 0, time.Now()
		for ; time.Since(start) < round; n += block {
			aead.Seal(text[:0], nonce, text, nil)
		}
		done += n
		best = max(best, float64(n)/time.Since(start).Seconds())
	}
	return int64(best)
}
