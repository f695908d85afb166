package modeldir

import (
	"context"
	"errors"
	"fmt"
	"os"

	"shoal/internal/base"
	"shoal/internal/data"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/internal/work"
	"shoal/kernel"
	"shoal/kernel/cpu/gemm"
	"shoal/kernel/ref"
	"shoal/model"
	"shoal/model/lora"
)

// merged returns a function that reads the base as the adapter was trained on it, plus the adapter's update. It keeps
// one tensor in memory.
func (a *adapter) merged(read base.Read) base.Read {
	var name string
	var values []float32
	return func(wanted string, first int, dst []float32) (err error) {
		if !a.tensors[wanted].Linear {
			if err = read(wanted, first, dst); a.form != base.FP32 {
				roundToBF16(dst)
			}
			return err
		}
		if wanted != name {
			name, values = "", nil
			if values, err = a.merge(a.tensors[wanted], read); err != nil {
				return err
			}
			name = wanted
		}
		copy(dst, values[first:])
		return nil
	}
}

func roundToBF16(x []float32) {
	for i, v := range x {
		x[i] = ref.FromBF16(ref.ToBF16(v))
	}
}

// merge returns a linear layer's weight with its update, in the layout of the files.
func (a *adapter) merge(t model.BaseTensor, read base.Read) ([]float32, error) {
	w, err := a.form.Values(t, read)
	if err != nil {
		return nil, err
	}
	in := t.Shape[1]
	if t.Transposed {
		in = t.Shape[0]
	}
	if start := a.Layers[t.Name]; start != "" {
		err = a.addUpdate(w, start, len(w)/in, in)
	}
	if t.Transposed {
		w = base.Transpose(w, in)
	}
	return w, err
}

// addUpdate adds Scale * B A to w (out, in).
func (a *adapter) addUpdate(w []float32, start string, out, in int) error {
	down, up := make([]float32, a.Rank*in), make([]float32, out*a.Rank)
	k, err := gemm.Select("")
	if err := errors.Join(err, a.Read(start+lora.SuffixA, 0, down), a.Read(start+lora.SuffixB, 0, up)); err != nil {
		return err
	}
	for i := range up {
		up[i] *= a.Scale
	}
	k.Gemm(kernel.NN, w, in, up, a.Rank, down, in, out, in, a.Rank, true, new(gemm.Scratch))
	return nil
}

// Merge verifies the model and its adapter, and writes them to the folder out as one whole model. dtype is "fp32",
// "bf16" or empty for the former. notice may be nil.
func (m *Model) Merge(ctx context.Context, out, dtype string, notice func(string)) error {
	half := dtype == "bf16"
	if !half && dtype != "" && dtype != "fp32" {
		return setting.Invalid("dtype", fmt.Errorf("%.40q is not allowed here, use fp32 or bf16", dtype))
	}
	if m.adapter == nil {
		return errors.New("the model has no adapter to merge")
	}
	for _, dir := range []string{m.dir, m.adapter.dir} {
		if SameFolder(out, dir) {
			return setting.Invalid("out", fmt.Errorf("%s is one of the two folders to merge: choose another", out))
		}
	}
	ctx = work.With(ctx, m.Host.Progress)
	if err := m.verify(ctx, m.Host); err != nil {
		return setting.Wrap(ctx, err)
	}
	t := &task.Task{Run: m.run, Model: m.network, Parent: m.folder, Origin: m.Config.Base}
	if id := m.Config.Data; id != nil {
		t.Manifest = &data.Manifest{Identity: *id}
	}
	return writeAll(out, t, half, notice, func(w *Writer) error {
		read, bar := m.reader(ctx), work.Begin(ctx, "merging", int64(t.Layout().Parameters()))
		defer bar.End()
		// Hashing reads each value once, so it is written on the way.
		hash, err := m.stateHash(m.network, func(name string, first int, dst []float32) error {
			if err := read(name, first, dst); err != nil {
				return err
			}
			if half {
				roundToBF16(dst)
			}
			bar.Add(int64(len(dst)))
			return w.addAt(name, first, dst)
		})
		if err != nil {
			return err
		}
		if config := w.companions.config; half {
			config["dtype"], config["torch_dtype"] = "bfloat16", "bfloat16"
		}
		if !m.adapter.own { // no run of Shoal's made this model
			delete(w.companions.config, "shoal_run_file")
		}
		return w.Finish(m.Config.RunID, hash)
	})
}

// SameFolder reports whether two paths lead to the same existing folder.
func SameFolder(a, b string) bool {
	first, errA := os.Stat(a)
	second, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(first, second)
}
