package base

import (
	"shoal/internal/nf4"
	"shoal/kernel"
	"shoal/kernel/ref"
	"shoal/model"
)

// Loader implements fsdp.Base for one device. What it leaves on the device stays there until the device is closed.
type Loader struct {
	store  *Store
	dev    kernel.Device
	gpu    bool
	room   int64 // bytes that may still be pinned
	pinned map[string]kernel.Buffer
	scales []float32 // scratch
}

// On returns a Loader for a device that computes with the host's memory, or with memory that counts as the host's.
func (s *Store) On(dev kernel.Device) *Loader { return &Loader{store: s, dev: dev} }

// OnGPU returns a Loader that keeps up to room bytes of the base on the GPU too, and uploads the rest for each use.
func (s *Store) OnGPU(dev kernel.Device, room int64) *Loader {
	return &Loader{store: s, dev: dev, gpu: true, room: room, pinned: map[string]kernel.Buffer{}}
}

// Open implements fsdp.Base. The device reports its own failures.
func (l *Loader) Open(t model.BaseTensor) (kernel.Buffer, error) {
	if !l.gpu && !t.Linear && l.store.kept[t.Name] == nil {
		return l.stream(t)
	}
	p, err := l.store.get(t)
	if err != nil {
		return kernel.Buffer{}, err
	}
	src := l.pin(t.Name, p)
	if src.None() {
		src = l.lend(p.dtype, p.data)
		defer l.dev.Free(src)
	}
	if p.matrix != nil {
		return l.dequantize(src, p.matrix), nil
	}
	dst := l.dev.Alloc(kernel.Gathered, kernel.F32, t.Len())
	if p.dtype == kernel.BF16 {
		l.dev.FromBF16(dst, src)
	} else {
		l.dev.Copy(dst, src)
	}
	return dst, nil
}

// stream reads a tensor straight to the device. An embedding is too large for a second copy when memory is short.
func (l *Loader) stream(t model.BaseTensor) (kernel.Buffer, error) {
	dst := l.dev.Alloc(kernel.Gathered, kernel.F32, t.Len())
	err := readPieces(t, l.store.read, func(at int, x []float32) {
		if l.store.form.of(t) == BF16 {
			for i, v := range x {
				x[i] = ref.FromBF16(ref.ToBF16(v))
			}
		}
		l.dev.Upload(dst.Slice(at, len(x)), kernel.Bytes(x))
	})
	if err != nil {
		l.dev.Free(dst)
		return kernel.Buffer{}, err
	}
	return dst, nil
}

func (l *Loader) dequantize(codes kernel.Buffer, m *nf4.Matrix) kernel.Buffer {
	l.scales = m.Scales(l.scales)
	levels, scales := l.lend(kernel.F32, kernel.Bytes(nf4.Levels[:])), l.lend(kernel.F32, kernel.Bytes(l.scales))
	defer l.dev.Free(levels)
	defer l.dev.Free(scales)
	dst := l.dev.Alloc(kernel.Gathered, kernel.F32, len(l.scales)*kernel.ScaleBlock)
	l.dev.Dequantize(dst, codes, levels, scales)
	return dst
}

// pin returns a tensor's lasting copy on the GPU, or the zero Buffer if there is no room for one.
func (l *Loader) pin(name string, p *packed) kernel.Buffer {
	if n := int64(len(p.data)); l.pinned[name].None() && n <= l.room {
		l.pinned[name], l.room = l.upload(kernel.Other, p.dtype, p.data), l.room-n
	}
	return l.pinned[name]
}

// lend returns data as a buffer, without a copy if possible. The caller frees it.
func (l *Loader) lend(t kernel.DType, data []byte) kernel.Buffer {
	if !l.gpu { // kernel/offload would share it with the host, not with the GPU
		if b := l.dev.Share(t, data); !b.None() {
			return b
		}
	}
	return l.upload(kernel.Gathered, t, data)
}

func (l *Loader) upload(c kernel.Class, t kernel.DType, data []byte) kernel.Buffer {
	b := l.dev.Alloc(c, t, len(data)/t.Size())
	l.dev.Upload(b, data)
	return b
}
