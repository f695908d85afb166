package predict

import (
	"math"
	"sync"
	"time"

	"shoal/fsdp"
	"shoal/swarm/codec"
)

// packingTrial measures how well a step's data compresses, and whether a run would pack it. For wire.packing: auto it
// asks the same code that decides in a run, given the planned link speed.
type packingTrial struct {
	mu                    sync.Mutex // given may be called by several goroutines
	parameters, gradients packedClass
}

// packedClass is a class of data that is packed or not as a whole.
type packedClass struct {
	choose    *codec.Chooser
	all       float64 // total bytes sent
	raw, wire float64 // size of the sampled bytes before and after packing
	took      float64 // seconds to pack them
}

func newPackingTrial(packing string, cfg *Config) (*packingTrial, error) {
	mode, err := codec.ParsePacking(packing)
	if err != nil {
		return nil, err
	}
	link := new(codec.Link)
	if others := float64(cfg.Peers - 1); cfg.Link > 0 && others > 0 { // the receivers share the link
		link.Wrote(sampleBytes, time.Duration(others*bitsPerByte*sampleBytes/cfg.Link*float64(time.Second)))
	}
	t := new(packingTrial)
	t.parameters.choose, t.gradients.choose = codec.NewChooser(mode, link), codec.NewChooser(mode, link)
	return t, nil
}

// sampleBytes is the maximum size of the sample taken from each part.
const sampleBytes = 1 << 20

// given packs a sample from the start of a part that is being sent.
func (t *packingTrial) given(g fsdp.Given) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := &t.gradients
	if g.Parameters {
		c = &t.parameters
	}
	raw, width := g.Data[:min(len(g.Data), sampleBytes)], g.Width
	if width == 4 {
		if half, form := codec.Narrow(nil, raw); form != codec.Whole {
			raw, width = half, 2
		}
	}
	start := time.Now()
	packed, err := codec.Pack(make([]byte, 0, codec.MaxPacked(len(raw), width)), raw, width)
	if err != nil || len(raw) == 0 {
		return
	}
	c.choose.Packed(len(raw), len(packed), time.Since(start))
	c.took += time.Since(start).Seconds()
	c.all += float64(len(g.Data) * len(g.To))
	c.raw, c.wire = c.raw+float64(len(raw)), c.wire+math.Min(float64(len(packed)), float64(len(raw)))
}

// result returns the fraction of bytes left after packing, and the core-seconds per byte for packing and unpacking.
func (t *packingTrial) result() (share, cost float64) {
	all, left := 0.0, 0.0
	for _, c := range []*packedClass{&t.parameters, &t.gradients} {
		if all += c.all; c.raw > 0 && c.choose.Pack(8, 4) { // a tiny size, so that it is never packed as a probe
			left += c.all * c.wire / c.raw
			cost += c.all * 2 * c.took / c.raw
		} else {
			left += c.all
		}
	}
	if all == 0 {
		return 1, 0
	}
	return left / all, cost / all
}
