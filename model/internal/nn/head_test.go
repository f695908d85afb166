package nn

import (
	"bytes"
	"math"
	"slices"
	"testing"

	"shoal/kernel"
	"shoal/kernel/cpu"
	"shoal/kernel/ref"
	"shoal/model"
)

// Slices and skipped rows give the same bits as the logits of the whole batch, in less memory.
func TestHead(t *testing.T) {
	const width = 400
	l := Head{Vocab: 11001, Dim: 4}
	for name, c := range map[string]struct {
		lengths []int32
		labeled func(position int) bool
		height  int // rows of logits that may exist at once
	}{
		"full samples": {nil, func(i int) bool { return i != 7 }, sliceRows},
		"chats":        {[]int32{400, 251}, func(i int) bool { return i%50 > 10 }, sliceRows},
		"all labels":   {[]int32{3, 5}, func(int) bool { return true }, 8},
		"few labels":   {[]int32{30, 20}, func(i int) bool { return i == 0 || i == 29 }, 3},
		"no labels":    {[]int32{3, 5}, func(int) bool { return false }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			dev, err := cpu.New(cpu.Config{Threads: 1})
			if err != nil {
				t.Fatal(err)
			}
			defer dev.Close()
			b := &model.Batch{N: 2, Lengths: c.lengths, Labels: slices.Repeat([]int32{-1}, 2*width)}
			for i := range b.Labels {
				if c.labeled(i%width) && (c.lengths == nil || i%width < int(c.lengths[i/width])) {
					b.Labels[i] = int32(i * 13)
				}
			}
			compareHead(t, dev, l, model.NewCtx(dev, model.UploadBatch(dev, b)))
			if rows := int(dev.Meter().Peak(kernel.Activations)) / (4 * l.Vocab); rows > c.height {
				t.Errorf("memory for %d rows of logits, want at most %d", rows, c.height)
			}
		})
	}
}

func compareHead(t *testing.T, dev kernel.Device, l Head, c *model.Ctx) {
	alloc := func(n int) kernel.Buffer { return dev.Alloc(kernel.Other, kernel.F32, n) }
	random := func(n int) kernel.Buffer {
		b, x := alloc(n), make([]float32, n)
		ref.FillNormal(x, uint64(n), 0, 1)
		dev.Upload(b, kernel.Bytes(x))
		return b
	}
	read := func(b kernel.Buffer) []byte {
		x := make([]byte, 4*b.Len)
		if err := dev.Download(x, b); err != nil {
			t.Fatal(err)
		}
		return x
	}
	rows := c.Labels.Len
	c.Constant(slices.Repeat([]float32{float32(math.NaN())}, 16*rows)) // the results will reuse this memory
	c.EndCall()
	w, h, dw := random(l.Vocab*l.Dim), random(rows*l.Dim), random(l.Vocab*l.Dim)
	forward := l.Losses(c, w, h)
	c.EndCall()
	losses, dh := l.Gradients(c, dw, w, h)

	logits, wantLosses, wantDw, wantDh := alloc(rows*l.Vocab), alloc(rows), alloc(w.Len), alloc(h.Len)
	best := dev.Alloc(kernel.Other, kernel.I32, rows)
	dev.MatMul(kernel.NT, logits, h, w, rows, l.Vocab, l.Dim, false)
	dev.Argmax(best, logits, rows, l.Vocab)
	dev.CrossEntropy(wantLosses, logits, logits, c.Labels, rows, l.Vocab)
	dev.MatMul(kernel.TN, wantDw, logits, h, l.Vocab, l.Dim, rows, false)
	dev.MatMul(kernel.NN, wantDh, logits, w, rows, l.Dim, l.Vocab, false)
	for name, pair := range map[string][2]kernel.Buffer{
		"Losses": {forward, wantLosses}, "losses": {losses, wantLosses}, "dw": {dw, wantDw}, "dh": {dh, wantDh},
	} {
		if !bytes.Equal(read(pair[0]), read(pair[1])) {
			t.Errorf("%s differs", name)
		}
	}
	got, want := kernel.View[int32](read(c.Predictions())), kernel.View[int32](read(best))
	for r, label := range kernel.View[int32](read(c.Labels)) {
		if label >= 0 && got[r] != want[r] {
			t.Fatalf("row %d: predicted %d, want %d", r, got[r], want[r])
		}
	}
}
