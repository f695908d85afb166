package wirebench

import (
	"context"
	"encoding/binary"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"shoal/internal/median"
	"shoal/swarm/codec"
)

// Class describes how well one kind of tensor packs.
type Class struct {
	Name   string  `json:"class"`
	Width  int     `json:"bytes"`              // bytes per value
	Packed float64 `json:"packed_bytes"`       // mean bytes per value after packing
	Pack   float64 `json:"pack_mb_per_second"` // counts bytes before packing, on one core
	Unpack float64 `json:"unpack_mb_per_second"`
	Pays   bool    `json:"pays"` // whether wire.packing auto would pack on this link
}

// values is the number of values packed per class: two frames of 4-byte values.
const values = 1 << 19

// packing measures each class and decides whether packing pays at the link's rate.
func packing(ctx context.Context, link Rate) ([]Class, error) {
	speed := &codec.Link{}
	speed.Wrote(message, time.Duration(message/link.MBS*float64(time.Microsecond)))
	var all []Class
	for _, t := range []struct {
		name  string
		width int
		draw  func(*rand.Rand) []byte
	}{
		{"parameters, bf16", 2, bf16s},
		{"parameters, float32", 4, float32s},
		{"gradients, fixed32", 4, fixed32s},
	} {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		c := Class{Name: t.name, Width: t.width}
		if err := c.measure(speed, t.draw(rand.New(rand.NewPCG(1, 2)))); err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}

// measure packs and unpacks data frame by frame, as senders and receivers do.
func (c *Class) measure(link *codec.Link, data []byte) error {
	choose := codec.NewChooser(codec.Auto, link)
	var packing, unpacking []float64
	raw, wire := 0, 0
	back := make([]byte, message)
	packed := make([]byte, 0, codec.MaxPacked(message, c.Width))
	for chunk := range slices.Chunk(data, message) {
		start := time.Now()
		packed, err := codec.Pack(packed[:0], chunk, c.Width)
		took := time.Since(start)
		if err != nil {
			return err
		}
		start = time.Now()
		if err := codec.Unpack(back[:len(chunk)], packed, c.Width); err != nil {
			return err
		}
		packing, unpacking = append(packing, rate(chunk, took)), append(unpacking, rate(chunk, time.Since(start)))
		raw, wire = raw+len(chunk), wire+min(len(packed), len(chunk))
		choose.Packed(len(chunk), len(packed), took)
	}
	c.Packed = float64(c.Width) * float64(wire) / float64(raw)
	c.Pack, c.Unpack, c.Pays = median.Of(packing), median.Of(unpacking), choose.On()
	return nil
}

// rate returns the throughput in MB/s.
func rate(b []byte, took time.Duration) float64 { return float64(len(b)) / 1e6 / took.Seconds() }

// float32s returns values that resemble freshly initialized parameters.
func float32s(r *rand.Rand) (b []byte) {
	for range values {
		b = binary.LittleEndian.AppendUint32(b, math.Float32bits(float32(0.02*r.NormFloat64())))
	}
	return b
}

// bf16s is like float32s, but keeps only the upper half of each value.
func bf16s(r *rand.Rand) (b []byte) {
	for range values {
		b = binary.LittleEndian.AppendUint16(b, uint16(math.Float32bits(float32(0.02*r.NormFloat64()))>>16))
	}
	return b
}

// fixed32s returns integer gradients, in rows of varying magnitude and with headroom for sums.
func fixed32s(r *rand.Rand) (b []byte) {
	const row = 1 << 10
	for range values / row {
		size := math.Exp(r.NormFloat64()) * (1 << 20)
		for range row {
			b = binary.LittleEndian.AppendUint32(b, uint32(int32(max(-1<<30, min(1<<30, size*r.NormFloat64())))))
		}
	}
	return b
}
