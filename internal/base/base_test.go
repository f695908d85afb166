package base

import (
	"errors"
	"math"
	"slices"
	"testing"

	"shoal/kernel"
	"shoal/kernel/ref"
	"shoal/model"
)

var tensors = []model.BaseTensor{
	{Param: model.Param{Name: "embedding", Shape: []int{piece/8 + 3, 8}}},
	{Param: model.Param{Name: "linear", Shape: []int{20, 30}}, Linear: true},
	{Param: model.Param{Name: "conv1d", Shape: []int{35, 17}}, Linear: true, Transposed: true},
}

func read(name string, first int, dst []float32) error {
	ref.FillUniform(dst, ref.Hash64(1, name), first, 1)
	return nil
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestValuesAreCloseToTheFiles(t *testing.T) {
	for form, limits := range map[Form][2]float64{FP32: {0, 0}, BF16: {1.0 / 512, 1.0 / 512}, NF4: {1.0 / 512, 0.17}} {
		for _, tensor := range tensors {
			got, stored, limit := must(form.Values(tensor, read)), make([]float32, tensor.Len()), limits[0]
			if read(tensor.Name, 0, stored); tensor.Linear {
				limit = limits[1]
			}
			worst := 0.0
			for i, want := range stored {
				if rows, cols := tensor.Shape[0], tensor.Shape[1]; tensor.Transposed {
					i = i%cols*rows + i/cols
				}
				worst = max(worst, math.Abs(float64(got[i]-want)))
			}
			if worst > limit || worst < limit/2 {
				t.Errorf("%s as %s: the largest error is %g, want nearly %g", tensor.Name, form, worst, limit)
			}
		}
	}
}

// Neither the room on the host nor that on a GPU changes a bit, and neither is exceeded.
func TestSameBitsFromEverywhere(t *testing.T) {
	for _, form := range []Form{FP32, BF16, NF4} {
		all := form.Size(tensors...)
		for room, held := range map[int64]int64{0: 0, all / 2: form.Size(tensors[1:]...), all: all} {
			s, dev := must(Load(tensors, form, read, room)), ref.New()
			if s.Held() != held || s.Size() != all {
				t.Errorf("%s in %d bytes: %d of %d are held, want %d of %d", form, room, s.Held(), s.Size(), held, all)
			}
			gpu := s.OnGPU(dev, room)
			for _, l := range []*Loader{s.On(dev), gpu, gpu} {
				for _, tensor := range tensors {
					b, got := must(l.Open(tensor)), make([]float32, tensor.Len())
					err := dev.Download(kernel.Bytes(got), b.Slice(0, len(got)))
					if dev.Free(b); err != nil || !slices.Equal(got, must(form.Values(tensor, read))) {
						t.Errorf("%s as %s in %d bytes differs; error %v", tensor.Name, form, room, err)
					}
				}
			}
			pinned, leaked := dev.Meter().Live(kernel.Other), dev.Meter().Live(kernel.Gathered)
			if pinned > room || (pinned == 0) != (room == 0) || leaked != 0 {
				t.Errorf("%s in %d bytes: %d are pinned and %d leaked", form, room, pinned, leaked)
			}
		}
	}
}

func TestOnlyWhatDoesNotFitIsReadAgain(t *testing.T) {
	var broken error
	flaky := func(name string, first int, dst []float32) error { return errors.Join(broken, read(name, first, dst)) }
	l := must(Load(tensors, BF16, flaky, BF16.Size(tensors[0]))).On(ref.New())
	broken = errors.New("the disk is gone")
	for i, tensor := range tensors {
		if _, err := l.Open(tensor); errors.Is(err, broken) != (i > 0) {
			t.Errorf("%s: error %v", tensor.Name, err)
		}
	}
}
