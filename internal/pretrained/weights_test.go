package pretrained

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"shoal/model"
)

// The values 1.5 and -2 in each type, after the type's name.
const (
	f32   = "F32 \x00\x00\xc0\x3f\x00\x00\x00\xc0"
	bf16  = "BF16 \xc0\x3f\x00\xc0"
	f16   = "F16 \x00\x3e\x00\xc0"
	zeros = "F16 \x00\x00\x00\x00"
)

// tensors makes a safetensors file from pairs of a name and two values.
func tensors(pairs ...string) string {
	header, data := map[string]any{}, ""
	for pair := range slices.Chunk(pairs, 2) {
		dtype, values, _ := strings.Cut(pair[1], " ")
		header[pair[0]] = map[string]any{"dtype": dtype, "shape": []int{2},
			"data_offsets": []int{len(data), len(data) + len(values)}}
		data += values
	}
	text, _ := json.Marshal(header)
	return string(binary.LittleEndian.AppendUint64(nil, uint64(len(text)))) + string(text) + data
}

func single(pairs ...string) fstest.MapFS {
	return folder(ConfigFile, `{"id2label": {"0": "cat", "1": "dog"}}`, WeightsFile, tensors(pairs...))
}

// vector is a model with a single parameter.
type vector struct {
	model.Model
	name string
	n    int
}

func (v vector) Units() []model.Unit {
	return []model.Unit{{Params: []model.Param{{Name: v.name, Shape: []int{v.n}}}}}
}

const index = `{"weight_map": {"wte.weight": "b.safetensors", "h.0.attn.bias": "a.safetensors"}}`

func TestRead(t *testing.T) {
	for name, files := range map[string]fstest.MapFS{
		"F32":           single("wte.weight", f32),
		"BF16":          single("wte.weight", bf16),
		"F16":           single("wte.weight", f16),
		"prefix":        single("transformer.h.0.attn.bias", "U8 ab", "transformer.wte.weight", f32),
		"head twice":    single("wte.weight", f32, languageHead, bf16),
		"only the head": single(languageHead, f32),
		"index": folder(IndexFile, index, "a.safetensors", tensors("h.0.attn.bias", zeros),
			"b.safetensors", tensors("wte.weight", f16)),
	} {
		w, err := Open(files, vector{name: "wte.weight", n: 2}, Options{})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		got := make([]float32, 3)
		err = errors.Join(w.Read("wte.weight", 0, got[:2]), w.Read("wte.weight", 1, got[2:]))
		if err != nil || !slices.Equal(got, []float32{1.5, -2, -2}) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
		file, offset, size := w.Locate("wte.weight", 1, 1)
		if got := string(files[file].Data[offset:][:size]); strings.TrimLeft(got, "\x00") != "\xc0" {
			t.Errorf("%s: located %q", name, got)
		}
		w.Close()
	}
}

func TestUnusableWeights(t *testing.T) {
	whole := tensors("wte.weight", f32)
	for _, c := range []struct {
		files fstest.MapFS
		want  string
	}{
		{single("wpe.weight", f32), "wte.weight is missing"},
		{single("wte.weight", f32, "h.0.attn.c_attn.bias", f32), `"h.0.attn.c_attn.bias" has no place`},
		{single("wte.weight", f32, "transformer.wte.weight", f32), "stored twice"},
		{single("wte.weight", f32, languageHead, zeros), "lm_head.weight differs"},
		{single("wte.weight", "I8 ab"), "is I8, but only F32"},
		{folder(WeightsFile, whole[:len(whole)-1]), "cut short"},
		{folder(WeightsFile, "version https://git-lfs.example/spec/v1\n"), "git lfs pull"},
		{fstest.MapFS{WeightsFile: {Mode: fs.ModeSymlink, Data: []byte("blob")}}, "is a link to a file that doesn't"},
		{folder("pytorch_model.bin", ""), "save_pretrained"},
		{folder("q4.gguf", ""), "GGUF"},
		{folder("adapter_config.json", ""), "adapter"},
		{folder("model-00001-of-00002.safetensors", ""), "download " + IndexFile},
		{folder(IndexFile, index, "a.safetensors", whole), "b.safetensors, which is missing"},
		{folder(IndexFile, `{"weight_map": {"a": "../a.safetensors"}}`), "not the name of a safetensors file"},
	} {
		_, err := Open(c.files, vector{name: "wte.weight", n: 2}, Options{})
		wantError(t, err, c.want)
	}
	_, err := Open(single("wte.weight", f32), vector{name: "wte.weight", n: 3}, Options{})
	wantError(t, err, "has shape [2], but the model needs [3]")
}

func TestNewClassifier(t *testing.T) {
	const bias = "classifier.bias"
	for _, c := range []struct {
		stored  string
		n       int
		classes []string
		want    float32
	}{
		{bias, 2, nil, 1.5},
		{bias, 2, []string{"cat", "dog"}, 1.5},
		{bias, 2, []string{"ant", "bee"}, 0},
		{bias, 3, nil, 0},
		{"pooler.dense.bias", 2, nil, 0},
	} {
		w, err := Open(single(c.stored, f32), vector{name: bias, n: c.n}, Options{Classes: c.classes})
		if err != nil {
			t.Fatal(err)
		}
		got := []float32{7}
		if err := w.Read(bias, 0, got); err != nil || got[0] != c.want || w.NewClassifier != (c.want == 0) {
			t.Errorf("%+v: %v, new: %v, %v", c, got, w.NewClassifier, err)
		}
		w.Close()
	}
}

func TestFiles(t *testing.T) {
	got, err := Files(folder(ConfigFile, "{}", IndexFile, index, "a.safetensors", "", "b.safetensors", "",
		"c.safetensors", "", TokenizerFile, "", "notes.txt", ""))
	want := []string{"a.safetensors", "b.safetensors", ConfigFile, IndexFile, TokenizerFile}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	_, err = Dir("owner/tiny-1B")
	wantError(t, err, "there is no folder owner/tiny-1B")
}
