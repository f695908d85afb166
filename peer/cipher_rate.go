package peer

import (
	"time"

	"golang.org/x/crypto/chacha20poly1305"
)

// CipherRate measures how many bytes per second this process can encrypt with Noise's cipher. On a fast network, that
// is roughly the limit of its streams. It returns the best of many short rounds, so that a briefly busy machine or a
// browser that is still compiling doesn't look slow. The call takes a few milliseconds, or a hundred or more in a
// browser.
func CipherRate() int64 {
	const (
		total = 8 << 20 // bytes
		round = time.Millisecond
		block = 16 << 10
	)
	aead, err := chacha20poly1305.New(make([]byte, chacha20poly1305.KeySize))
	if err != nil { // the cipher is disabled in this process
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
