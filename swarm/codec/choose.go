package codec

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"shoal/internal/median"
)

const (
	// decay fades out old measurements: after 10 newer ones, a measurement keeps a third of its weight.
	decay = 0.9
	// unpackCost is the time to unpack a chunk, as a fraction of the time to pack it.
	unpackCost = 0.8
	// Packing starts when the ratio of time saved to time spent exceeds startGain, and stops when it falls below 1. The
	// gap prevents flapping, and also allows for the CPU time that packing takes from training.
	startGain = 2.0
	// While packing is off, one chunk in probeEvery is packed anyway to measure the gain; more often at first. Noticing
	// a slower link needs no probe.
	probeEvery = 512
	// costs is how many packing times are kept. Their median is used, so that one delayed chunk doesn't matter.
	costs = 5
	// minProbe is the smallest chunk, in bytes, that gives a useful measurement.
	minProbe = 16 << 10
)

// Link measures the speed of the link to a peer.
type Link struct {
	mu      sync.Mutex
	bytes   float64
	seconds float64
}

// Wrote records how long it took to write n bytes. Report only writes that were limited by the link alone.
func (l *Link) Wrote(n int, took time.Duration) {
	l.mu.Lock()
	l.bytes = l.bytes*decay + float64(n)
	l.seconds = l.seconds*decay + took.Seconds()
	l.mu.Unlock()
}

// Speed returns how many bytes a second the link carries, 0 before the first measurement.
func (l *Link) Speed() float64 {
	if s := l.secondsPerByte(); s > 0 {
		return 1 / s
	}
	return 0
}

// secondsPerByte returns 0 before the first measurement.
func (l *Link) secondsPerByte() float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.bytes == 0 {
		return 0
	}
	return l.seconds / l.bytes
}

// Chooser decides chunk by chunk whether one kind of tensor is packed on its way over one link. In mode Auto it
// compares the time that the saved bytes would have taken on the link with the time to pack and unpack. Its zero value
// is not usable; see NewChooser.
type Chooser struct {
	mode Packing
	link *Link

	mu     sync.Mutex
	on     bool
	chunks int     // chunks seen while packing was off
	raw    float64 // decayed byte counts before (raw) and after (wire) packing
	wire   float64
	took   []float64 // packing time of the last chunks, in seconds per byte
	cost   float64   // their median
}

// NewChooser makes a Chooser for tensors sent over link, which may be shared.
func NewChooser(mode Packing, link *Link) *Chooser { return &Chooser{mode: mode, link: link} }

// Pack reports whether to pack the next chunk, of n bytes with elements of width bytes.
func (c *Chooser) Pack(n, width int) bool {
	if c.mode == Off || n == 0 || checkWidth(n, width) != nil {
		return false
	}
	if c.mode == On {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.decide()
	if c.on || n < minProbe {
		return c.on
	}
	c.chunks++
	first := c.chunks&(c.chunks+1) == 0 // 1, 3, 7 and so on
	return first || c.chunks%probeEvery == probeEvery-1
}

// On reports whether chunks are packed, going by what has been measured so far.
func (c *Chooser) On() bool {
	if c.mode != Auto {
		return c.mode == On
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.decide()
	return c.on
}

// Packed records a chunk's size before and after packing, and the time that packing took.
func (c *Chooser) Packed(raw, wire int, took time.Duration) {
	if raw < minProbe {
		return
	}
	c.mu.Lock()
	c.raw = c.raw*decay + float64(raw)
	c.wire = c.wire*decay + float64(min(wire, raw))
	if len(c.took) == costs {
		c.took = slices.Delete(c.took, 0, 1)
	}
	c.took = append(c.took, took.Seconds()/float64(raw))
	c.cost = median.Of(c.took)
	c.mu.Unlock()
}

func (c *Chooser) decide() {
	if c.raw == 0 {
		return
	}
	saved := (c.raw - c.wire) * c.link.secondsPerByte()
	cost := c.raw * c.cost * (1 + unpackCost)
	switch {
	case saved > startGain*cost:
		c.on = true
	case saved < cost:
		c.on = false
	}
}

// Counter counts tensor bytes before and after packing.
type Counter struct{ raw, wire atomic.Uint64 }

// Add counts one chunk.
func (c *Counter) Add(raw, wire int) {
	c.raw.Add(uint64(raw))
	c.wire.Add(uint64(wire))
}

// Raw returns the number of tensor bytes.
func (c *Counter) Raw() uint64 { return c.raw.Load() }

// Wire returns the number of bytes after packing.
func (c *Counter) Wire() uint64 { return c.wire.Load() }
