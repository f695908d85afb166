package modeldir

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"shoal/internal/data"
	"shoal/internal/durable"
	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/internal/tokenizer"
	"shoal/runfile"
)

func withoutSpaces(b []byte) string { return strings.Join(strings.Fields(string(b)), "") }

// Other programs must either read a correct description of the model or not recognize its type.
func TestModelConfig(t *testing.T) {
	const gpt = `{"activation_function":"gelu_new","architectures":["GPT2LMHeadModel"],`
	const rest = `"layer_norm_epsilon":0.00001,"model_type":"gpt2","tie_word_embeddings":true,"torch_dtype":"float32",`
	for _, c := range []struct {
		model runfile.Model
		want  string
	}{
		{runfile.Model{Type: "vit"}, `{"dtype":"float32","model_type":"shoal-vit","torch_dtype":"float32"}`},
		{runfile.Model{Type: "gpt", Vocab: 256},
			gpt + `"bos_token_id":null,"dtype":"float32","eos_token_id":null,` + rest + `"vocab_size":256}`},
		{runfile.Model{Type: "gpt", Vocab: 50257}, gpt + `"dtype":"float32",` + rest + `"vocab_size":50257}`},
	} {
		config := describe(&task.Task{Run: runfile.Run{Model: c.model}})
		maps.DeleteFunc(config, func(key string, value any) bool { return value == 0 || key == "shoal_run_file" })
		if got := withoutSpaces(config.encode()); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

// A base model's chat template may use a different end token from the one named in the model's files.
func TestNewEndToken(t *testing.T) {
	m, err := task.BuildModel(tasktest.TinyLlama)
	if err != nil {
		t.Fatal(err)
	}
	c, err := newCompanions(&task.Task{
		Model:    m,
		Run:      runfile.Run{Model: runfile.Model{Type: "llama", Heads: 1}},
		Manifest: &data.Manifest{Identity: data.Identity{Chat: &data.Chat{EndID: 2, EndToken: "<end>"}}},
		Parent: fstest.MapFS{
			"config.json":             {Data: []byte(`{"bos_token_id": 1, "eos_token_id": 0}`)},
			"tokenizer_config.json":   {Data: []byte(`{"eos_token": "<old>", "model_max_length": 1000000000000000019884}`)},
			"special_tokens_map.json": {Data: []byte(`{"eos_token": {"content": "<old>"}}`)},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	c.files["config.json"] = c.config.encode()
	for name, want := range map[string]string{
		"config.json":             `"bos_token_id":1,"dtype":"float32","eos_token_id":2,`,
		"generation_config.json":  `{"bos_token_id":1,"eos_token_id":[2,0]`,
		"tokenizer_config.json":   `{"eos_token":"<end>","model_max_length":1000000000000000019884}`,
		"special_tokens_map.json": `{"eos_token":"<end>"}`,
	} {
		if got := withoutSpaces(c.files[name]); !strings.Contains(got, want) {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
}

func TestByteTokenizer(t *testing.T) {
	dir := t.TempDir()
	save(t, dir, tasktest.OnFiles("text"), 0)
	tok, err := tokenizer.Load(os.DirFS(dir))
	if err != nil {
		t.Fatal(err)
	}
	text := "日本🐟"
	for r := range rune(0x800) {
		text += string(r)
	}
	if !slices.Equal(tok.Encode(text), byteCodec.encode(text)) {
		t.Error("the ids are not the bytes")
	}
}

// Saving replaces all of an earlier model, but nothing else.
func TestReplacing(t *testing.T) {
	dir := t.TempDir()
	put := func(name, content string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	put("vocab.json", "mine")
	onText := save(t, dir, tasktest.OnFiles("text"), 0)
	save(t, dir, tasktest.OnFiles("tokens"), 0)
	if got, _ := fs.Glob(os.DirFS(dir), "*"); strings.Join(got, " ") != "config.json model.safetensors vocab.json" {
		t.Errorf("the folder has %q", got)
	}
	put("tokenizer.json", "mine")
	save(t, dir, tasktest.OnFiles("tokens"), 0)
	if !durable.Has(filepath.Join(dir, "tokenizer.json"), []byte("mine")) {
		t.Error("a model of token ids lost the user's tokenizer")
	}
	for _, c := range [][3]string{
		{"tokenizer.json", "mine", ".bak"},
		{"chat_template.jinja", "mine", ".bak"},
		{"config.json", `{"mine": 1}`, ".bak"},
		{"config.json", `{"model_type": "bert"}`, ".bak-2"},
	} {
		put(c[0], c[1])
		save(t, dir, tasktest.OnFiles("text"), 0)
		if path := filepath.Join(dir, c[0]); durable.Has(path, []byte(c[1])) || !durable.Has(path+c[2], []byte(c[1])) {
			t.Errorf("%q was not renamed", c)
		}
	}
	if got, _ := fs.Glob(os.DirFS(dir), "model.safetensors.bak*"); len(got) != 2 {
		t.Errorf("the backups of unknown weights are %q", got)
	}
	put("config.json", `{"model_type": "bert"}`)
	onText.Parent = fstest.MapFS{"config.json": {Data: []byte("{}")}}
	if err := Check(dir, onText); err == nil || !strings.Contains(err.Error(), "a model that Shoal didn't write") {
		t.Errorf("fine-tuning into another model's folder: %v", err)
	}
}
