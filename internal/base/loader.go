package base

import (
	"cmp"

	"shoal/kernel"
	"shoal/model"
)

// Loader implements fsdp.Base for one device. What it leaves on the device stays there until the device is closed.
type Loader struct {
	store *Store
	dev   kernel.Device
	stage int // of the last tensor opened

	// A GPU's products read only float32.
	gpu    bool
	room   int64                   // bytes that may still be pinned
	pinned map[int64]kernel.Buffer // by their place in the image
}

// On returns a Loader for a device that computes with the host's memory, or with memory that counts as the host's. Its
// products must take kernel.Compact weights.
func (s *Store) On(dev kernel.Device) *Loader { return &Loader{store: s, dev: dev} }

// OnGPU returns a Loader that keeps up to room bytes of the base on the GPU too, and uploads the rest for each use.
func (s *Store) OnGPU(dev kernel.Device, room int64) *Loader {
	return &Loader{store: s, dev: dev, gpu: true, room: room, pinned: map[int64]kernel.Buffer{}}
}

// OpenBytes returns the most memory that the open tensors of a stage take on the device.
func (l *Loader) OpenBytes() int64 {
	stages, largest := map[int]int64{}, int64(0)
	for _, t := range l.store.tensors {
		wide, stored := 4*int64(t.Len()), t.size
		if t.table {
			wide = 4 * int64(l.sliceRows(t)*t.Shape[1])
			stored = wide / 4 * int64(t.dtype.Size())
		}
		if l.gpu || !t.Linear && !t.table {
			stages[t.stage], largest = stages[t.stage]+wide, max(largest, stored)
		} else {
			stages[t.stage] += stored
		}
	}
	most := int64(0)
	for _, n := range stages {
		most = max(most, n)
	}
	return most + largest
}

// Open implements fsdp.Base. The device reports its own failures.
func (l *Loader) Open(b model.BaseTensor) (kernel.Buffer, error) {
	t := l.store.byName[b.Name]
	if err := l.store.file.check(); err != nil {
		return kernel.Buffer{}, err
	}
	if t.table {
		return kernel.Buffer{Mem: &table{l: l, t: t}, Len: t.Len()}, nil
	}
	if t.stage != l.stage {
		l.readAhead(t.stage + cmp.Compare(t.stage, l.stage))
		l.stage = t.stage
	}
	if t.Linear && !l.gpu {
		return l.lend(l.dev, t, t.dtype, 0, t.size)
	}
	return l.expand(l.dev, t, 0, t.size)
}

// readAhead lets the disk read a stage's tensors while the one before is computed.
func (l *Loader) readAhead(stage int) {
	for _, t := range l.store.tensors {
		if f := l.store.file; f != nil && f.mapped != nil && t.stage == stage && t.kept == nil && !t.table {
			readAhead(f.mapped, t.at, t.at+t.size)
		}
	}
}

// lend returns n of a tensor's bytes as a buffer, without a copy if possible. The caller frees it.
func (l *Loader) lend(dev kernel.Device, t *tensor, dtype kernel.DType, at, n int64) (kernel.Buffer, error) {
	if t.kept != nil && !l.gpu { // kernel/offload would share it with the host, not with the GPU
		if b := dev.Share(dtype, t.kept[at:][:n]); !b.None() {
			return b, nil
		}
	}
	return l.upload(dev, kernel.Gathered, t, dtype, at, n)
}

// uploadBytes is how much is read at once of a tensor that isn't in memory. It stays in the processor's cache.
const uploadBytes = 256 << 10

func (l *Loader) upload(dev kernel.Device, c kernel.Class, t *tensor, dtype kernel.DType, at, n int64) (
	kernel.Buffer, error) {
	width := dtype.Size()
	b := dev.Alloc(c, dtype, int(n)/width)
	if t.kept != nil {
		dev.Upload(b, t.kept[at:][:n])
		return b, nil
	}
	room := make([]byte, min(n, uploadBytes))
	for done := int64(0); done < n; done += uploadBytes {
		p := room[:min(uploadBytes, n-done)]
		if err := l.store.read(t, p, at+done); err != nil {
			dev.Free(b)
			return kernel.Buffer{}, err
		}
		dev.Upload(b.Slice(int(done)/width, len(p)/width), p)
	}
	return b, nil
}

// expand returns n of a tensor's bytes as float32. Codes can only be expanded whole.
func (l *Loader) expand(dev kernel.Device, t *tensor, at, n int64) (kernel.Buffer, error) {
	type part struct {
		dtype kernel.DType
		n     int64
	}
	parts := []part{{t.dtype, n}}
	if t.dtype == kernel.I32 {
		blocks := int64(t.Len()+kernel.ScaleBlock-1) / kernel.ScaleBlock
		levels, codes := int64(4*kernel.CodedLen(0)), blocks*kernel.ScaleBlock/2
		parts = []part{{kernel.F32, levels}, {kernel.F32, 4 * blocks}, {kernel.I32, codes}}
	}
	src := make([]kernel.Buffer, len(parts))
	for i, p := range parts {
		var err error
		switch src[i] = l.pinned[t.at+at]; {
		case !src[i].None():
		case p.n <= l.room:
			src[i], err = l.upload(l.dev, kernel.Other, t, p.dtype, at, p.n)
			l.pinned[t.at+at], l.room = src[i], l.room-p.n
		case t.dtype == kernel.F32:
			return l.lend(dev, t, p.dtype, at, p.n)
		default:
			src[i], err = l.lend(dev, t, p.dtype, at, p.n)
			defer dev.Free(src[i])
		}
		if at += p.n; err != nil {
			return kernel.Buffer{}, err
		}
	}
	return widen(dev, t.dtype, src...), nil
}

// widen returns a float32 copy of a buffer, or of the levels, scales and codes of 4-bit values.
func widen(dev kernel.Device, dtype kernel.DType, src ...kernel.Buffer) (dst kernel.Buffer) {
	switch dtype {
	case kernel.I32:
		dst = dev.Alloc(kernel.Gathered, kernel.F32, src[1].Len*kernel.ScaleBlock)
		dev.Dequantize(dst, src[2], src[0], src[1])
	case kernel.BF16:
		dst = dev.Alloc(kernel.Gathered, kernel.F32, src[0].Len)
		dev.FromBF16(dst, src[0])
	default:
		dst = dev.Alloc(kernel.Gathered, kernel.F32, src[0].Len)
		dev.Copy(dst, src[0])
	}
	return dst
}
