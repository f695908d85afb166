//go:build linux && !nocuda && (amd64 || arm64)

package cuda

import (
	"bytes"
	"testing"

	"shoal/kernel"
	"shoal/kernel/cpu"
	"shoal/kernel/ref"
	"shoal/model"
	"shoal/model/gpt"
	"shoal/model/llama"
	"shoal/model/modeltest"
	"shoal/model/vit"
)

// Whole models give the losses and gradients of a CPU, bit for bit.
func TestModels(t *testing.T) {
	text, err := gpt.New(gpt.Config{Vocab: 64, Context: 70, Dim: 36, Depth: 2, Heads: 3})
	if err != nil {
		t.Fatal(err)
	}
	images, err := vit.New(vit.Config{Image: 12, Patch: 3, Channels: 3, Dim: 36, Depth: 2, Heads: 3, Classes: 10})
	if err != nil {
		t.Fatal(err)
	}
	qwen, err := llama.New(llama.Config{
		Vocab: 64, Context: 9, Dim: 36, Depth: 1, Heads: 4, KVHeads: 2, HeadDim: 64, Hidden: 50, QKVBias: true, QKNorm: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, m := range map[string]model.Model{"gpt": text, "vit": images, "qwen": qwen} {
		t.Run(name, func(t *testing.T) {
			gpu := open(t)
			defer gpu.Close()
			host, err := cpu.New(cpu.Config{})
			if err != nil {
				t.Fatal(err)
			}
			defer host.Close()
			got, want := gradients(t, gpu, m), gradients(t, host, m)
			for what := range want {
				if !bytes.Equal(got[what], want[what]) {
					t.Errorf("%s: bits differ from %s", what, host.Name())
				}
			}
		})
	}
}

// gradients runs one batch on d and returns the losses and the gradients, keyed by parameter name.
func gradients(t *testing.T, d kernel.Device, m model.Model) map[string][]byte {
	r, s := modeltest.NewRunner(d, m), m.Sample()
	b := &model.Batch{
		N: 5, Floats: make([]float32, 5*s.Floats), Tokens: make([]int32, 5*s.Tokens), Labels: make([]int32, 5*s.Labels),
	}
	ref.FillNormal(b.Floats, 1, 0, 1)
	for i := range b.Tokens {
		b.Tokens[i] = int32(ref.Counter(2, uint64(i)) % 64)
	}
	for i := range b.Labels {
		b.Labels[i] = int32(ref.Counter(3, uint64(i)) % 10)
	}
	if _, ok := m.(*llama.Model); ok {
		b.Lengths = []int32{3, 9, 9, 1, 6}
	}
	all := map[string]kernel.Buffer{}
	for _, u := range m.Units() {
		for _, p := range u.Params {
			x := make([]float32, p.Len())
			ref.FillNormal(x, ref.Hash64(4, p.Name), 0, 0.2)
			d.Upload(r.Param(p.Name), kernel.Bytes(x))
			all[p.Name] = r.Grad(p.Name)
		}
	}
	losses, err := r.Run(model.UploadBatch(d, b), true)
	if err != nil {
		t.Fatal(err)
	}
	all["losses"] = losses
	values := map[string][]byte{}
	for what, x := range all {
		values[what] = make([]byte, 4*x.Len)
		if err := d.Download(values[what], x); err != nil {
			t.Fatal(err)
		}
	}
	return values
}
