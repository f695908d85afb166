package nf4

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"shoal/internal/safetensors"
	"shoal/internal/testing/reftest"
	"shoal/kernel"
	"shoal/kernel/ref"
)

// digest has hashes of a matrix's parts, as nf4_digests.py prints them.
type digest struct{ Codes, ScaleCodes, GroupScales, Offset, Values string }

func digestOf(x []float32) digest {
	scales, values := make([]float32, ceilDiv(len(x), block)), make([]float32, len(x))
	codes, m := make([]byte, len(scales)*block/2), coarse{}
	Quantize(codes, scales, x)
	m.quantizeScales(slices.Clone(scales))
	RoundScales(scales)
	ref.Dequantize(values, codes, Levels[:], scales)
	hash := func(b []byte) string { return fmt.Sprintf("%x", sha256.Sum256(b))[:8] }
	return digest{hash(codes[:(len(x)+1)/2]), hash(m.ScaleCodes), hash(kernel.Bytes(m.GroupScales)),
		hash(kernel.Bytes([]float32{m.Offset})), hash(kernel.Bytes(values))}
}

// samples returns values that bf16 can hold, as in most models' files.
func samples() map[string][]float32 {
	random := func(n int) []float32 {
		x := make([]float32, n)
		ref.FillNormal(x, uint64(n), 0, 0.1)
		for i := range x {
			x[i] = ref.FromBF16(ref.ToBF16(x[i]))
		}
		return x
	}
	holes := random(3 * block * group)
	clear(holes[100:400])
	holes[5000] = 64
	return map[string][]float32{"groups": random(600 * block), "holes": holes, "odd": random(1001), "short": random(5),
		"zeros": make([]float32, 2*block),
		"ties":  slices.Concat(midpoints(Levels[:]), Levels[:], make([]float32, 33))}
}

// TestReferenceSamples checks these against bitsandbytes.
var pinned = map[string]digest{
	"groups": {"6f3cdef5", "7e05a4f6", "d0507240", "59b2b9e9", "71e6f4e6"},
	"holes":  {"f554fc53", "301255b0", "9cef8502", "3e81eef1", "f58a007c"},
	"odd":    {"43220bcf", "d7911a67", "aa743322", "f12aba53", "75868260"},
	"short":  {"b55452fa", "6e340b9c", "df3f6198", "5713c497", "0c2c47fa"},
	"ties":   {"c7e79612", "6e340b9c", "df3f6198", "e00e5eb9", "44d4ff82"},
	"zeros":  {"54b74fa3", "96a296d2", "df3f6198", "df3f6198", "076a27c7"},
}

func TestBytesArePinned(t *testing.T) {
	for name, x := range samples() {
		if got := digestOf(x); got != pinned[name] {
			t.Errorf("%q: %#v", name, got)
		}
	}
}

func TestReferenceSamples(t *testing.T) {
	reftest.Program(t, "python")
	var list []safetensors.Tensor
	for name, x := range samples() {
		list = append(list, safetensors.Tensor{Name: name, DType: safetensors.F32, Shape: []int{len(x), 1}})
	}
	path := filepath.Join(t.TempDir(), "samples.safetensors")
	w, err := safetensors.Create(path, list, nil)
	must(t, err)
	for name, x := range samples() {
		must(t, w.WriteAt(name, 0, kernel.Bytes(x)))
	}
	must(t, w.Finish())
	must(t, w.Place(path))
	compare(t, path, "", len(list))
}

func TestReferenceRealModel(t *testing.T) {
	compare(t, filepath.Join(reftest.Model(t, "SmolLM2-135M-Instruct"), "model.safetensors"), "_proj", 210)
}

// compare quantizes the tensors whose names contain part, here and in bitsandbytes. There must be n of them.
func compare(t *testing.T, path, part string, n int) {
	var theirs map[string]digest
	must(t, json.Unmarshal(reftest.Python(t, "nf4_digests.py", path, part), &theirs))
	f, err := safetensors.Open(path)
	must(t, err)
	defer f.Close()
	for _, tensor := range f.Tensors() {
		if !strings.Contains(tensor.Name, part) {
			continue
		}
		x := make([]float32, tensor.Elements())
		must(t, f.ReadFloats(tensor.Name, 0, x))
		if got, want := digestOf(x), theirs[tensor.Name]; got != want {
			t.Errorf("%s: %+v, but bitsandbytes has %+v", tensor.Name, got, want)
		}
	}
	if len(theirs) != n {
		t.Errorf("%d tensors, want %d", len(theirs), n)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
