package model

import (
	"slices"

	"shoal/kernel"
)

// DeviceBatch is a Batch on a device.
type DeviceBatch struct {
	N                     int
	Input, Tokens, Labels kernel.Buffer

	packed *packing // nil without Batch.Lengths; a pointer keeps DeviceBatch comparable
}

// packing describes samples that lie back to back.
type packing struct {
	lengths []int32
	labeled []Rows
}

// Rows is N consecutive rows of a matrix.
type Rows struct{ First, N int }

// UploadBatch copies b to dev, without the padding that b.Lengths marks.
func UploadBatch(dev kernel.Device, b *Batch) DeviceBatch {
	d := DeviceBatch{N: b.N, Tokens: b.upload(dev, b.Tokens), Labels: b.upload(dev, b.Labels)}
	if len(b.Lengths) > 0 {
		d.packed = &packing{slices.Clone(b.Lengths), b.labeled()}
	}
	if len(b.Floats) > 0 {
		d.Input = dev.Alloc(kernel.Activations, kernel.F32, len(b.Floats))
		dev.Upload(d.Input, kernel.Bytes(b.Floats))
	}
	return d
}

// labeled returns Ctx.Labeled.
func (b *Batch) labeled() []Rows {
	if len(b.Labels) == 0 {
		return nil
	}
	runs, row, width := []Rows{}, 0, len(b.Labels)/b.N
	for i, n := range b.Lengths {
		for _, label := range b.Labels[i*width:][:n] {
			switch last := len(runs) - 1; {
			case label < 0:
			case last >= 0 && runs[last].First+runs[last].N == row:
				runs[last].N++
			default:
				runs = append(runs, Rows{row, 1})
			}
			row++
		}
	}
	return runs
}

// upload copies the batch's tokens or labels to dev.
func (b *Batch) upload(dev kernel.Device, ids []int32) kernel.Buffer {
	if len(ids) == 0 {
		return kernel.Buffer{}
	}
	if len(b.Lengths) > 0 {
		width, packed := len(ids)/b.N, make([]int32, 0, len(ids))
		for i, n := range b.Lengths {
			packed = append(packed, ids[i*width:][:n:width]...)
		}
		ids = packed
	}
	d := dev.Alloc(kernel.Activations, kernel.I32, len(ids))
	dev.Upload(d, kernel.Bytes(ids))
	return d
}

// Free releases the batch's memory.
func (d DeviceBatch) Free(dev kernel.Device) {
	dev.Free(d.Input)
	dev.Free(d.Tokens)
	dev.Free(d.Labels)
}
