package chat

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"shoal/internal/testing/reftest"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// folder returns the tiny tokenizer's folder. files are pairs of a name and the content that it has instead.
func folder(files ...string) fstest.MapFS {
	f := fstest.MapFS{}
	for _, name := range []string{"tokenizer.json", "tokenizer_config.json"} {
		f[name] = &fstest.MapFile{Data: must(os.ReadFile("../../testdata/hf/tokenizer/" + name))}
	}
	for pair := range slices.Chunk(files, 2) {
		f[pair[0]] = &fstest.MapFile{Data: []byte(pair[1])}
	}
	return f
}

// withTemplate returns the tiny tokenizer with the template at path, saved as on Windows.
func withTemplate(path string) *Template {
	source := strings.NewReplacer("\n", "\r\n", "<|eot_id|>", "<|im_end|>").Replace(string(must(os.ReadFile(path))))
	return must(Load(folder("chat_template.jinja", "\ufeff"+source)))
}

func records(path string) (list []Record) {
	for line := range bytes.Lines(must(os.ReadFile(path))) {
		list = append(list, must(Parser{}.Parse(line)))
	}
	return list
}

// compareRendered checks the output of scripts/reference/render_chats.py.
func compareRendered(t *testing.T, output []byte) {
	var rendered map[string][]string
	if err := json.Unmarshal(output, &rendered); err != nil || len(rendered) == 0 {
		t.Fatalf("no cases: %v", err)
	}
	for path, texts := range rendered {
		source := strings.ReplaceAll(string(must(os.ReadFile(path))), "\n", "\r\n")
		template := &Template{Tokenizer: must(Load(folder())).Tokenizer, Source: source,
			compiled: must(compile(source, false)), thoughtKeys: thoughtKeys[:1]}
		for i, r := range records("testdata/chats.jsonl") {
			got, err := template.render(&r, r.Messages, r.Messages[len(r.Messages)-1].Role != "assistant")
			if want := texts[i]; got != want {
				t.Errorf("%s, chat %d: %v\n got %q\nwant %q", path, i+1, err, got, want)
			}
		}
	}
}

func TestRendersAsTransformers(t *testing.T) {
	compareRendered(t, must(os.ReadFile("testdata/rendered.json")))
}

func TestReferenceTemplates(t *testing.T) {
	reftest.Program(t, "python")
	dir := filepath.Dir(realTemplates(t)[0])
	qwen, llama := filepath.Join(dir, "Qwen3-8B-Q8_0.jinja"), filepath.Join(dir, "Llama-3.2-1B-Instruct-GGUF.jinja")
	others := []string{"GLM-5.2", "NVIDIA-Nemotron-3-Super", "Qwen3.5-35B-A3B-Q8_0", "gemma-4-26B-A4B-it-UD-Q8_K_XL"}
	for i, name := range others {
		others[i] = filepath.Join(dir, name+".jinja")
	}
	compareRendered(t, reftest.Python(t, "render_chats.py", append(others, qwen, llama)...))

	for _, c := range []struct {
		path    string
		chat    int
		learned []string
	}{
		{qwen, 2, []string{"[<think>\nhm\n</think>\n\nb$] | ", "\nb$\n", "[<think>\nso\n</think>\n\nd$]"}},
		{qwen, 3, []string{"</tool_call>$]", "High.$]"}},
		{llama, 3, []string{`[{"name": "tide", "parameters": {"port": "Hull", "day": 2.0}}$]`, "[High.$]"}},
	} {
		template := withTemplate(c.path)
		got := show(template, must(template.Samples(&records("testdata/chats.jsonl")[c.chat], anyLength)))
		for _, want := range c.learned {
			if !strings.Contains(got, want) {
				t.Errorf("%s: %q lacks %q", c.path, got, want)
			}
		}
	}
}

func TestLoad(t *testing.T) {
	const source = "{{ messages[-1].content }} <|im_end|>"
	for _, config := range []string{
		`{"eos_token": "<|endoftext|>", "chat_template": "` + source + `"}`,
		`{"chat_template": [{"name": "rag", "template": "x"}, {"name": "default", "template": "` + source + `"}]}`,
	} {
		if got := must(Load(folder("tokenizer_config.json", config))); got.Source != source || got.End != 2 || got.Default {
			t.Errorf("%s: got %+v", config, got)
		}
	}
	if _, err := Load(folder("tokenizer_config.json", "{}")); !errors.Is(err, ErrNoTemplate) {
		t.Errorf("without template and end token: %v", err)
	}
	for source, want := range map[string]string{
		"{{ messages[-1].content }}":           "could never stop",
		"{{ raise_exception('no system') }}":   "no system",
		"{{ 1 | tojson(separators=[]) }}":      "template fails",
		"{% if true":                           "unclosed",
		"version https://git-lfs.github.com/x": "git lfs pull",
	} {
		if _, err := Load(folder("chat_template.jinja", source)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", source, err, want)
		}
	}
}
