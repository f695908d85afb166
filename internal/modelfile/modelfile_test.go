package modelfile

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"shoal/internal/chat"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// jinja returns the prompts of a template that ends its answers with <|im_end|>. An empty one is Shoal's default.
func jinja(source string) Prompt {
	folder := fstest.MapFS{"chat_template.jinja": {Data: []byte(source)},
		"tokenizer.json":        {Data: must(os.ReadFile("../../testdata/hf/tokenizer/tokenizer.json"))},
		"tokenizer_config.json": {Data: []byte(`{"bos_token": "<|im_start|>", "eos_token": "<|im_end|>"}`)}}
	return must(chat.Load(folder)).PromptText
}

// turns returns a template with the given code for each message.
func turns(message string) Prompt {
	return jinja("{% for m in messages %}" + message + "<|im_end|>{% endfor %}assistant:")
}

// commands splits a Modelfile into its commands. As in ollama, a value ends with the first line that closes its quotes.
func commands(file []byte) (list [][2]string) {
	text := ""
	for line := range strings.Lines(string(file)) {
		text += line
		name, value, _ := strings.Cut(strings.TrimSpace(text), " ")
		for _, quotes := range []string{`"""`, `"`, ""} {
			if inner, opened := strings.CutPrefix(value, quotes); opened {
				if inner, closed := strings.CutSuffix(inner, quotes); closed {
					list, text = append(list, [2]string{name, inner}), ""
				}
				break
			}
		}
	}
	return slices.DeleteFunc(list, func(c [2]string) bool { return c[0] == "#" || c[0] == "PARAMETER" })
}

// inOllama returns the prompt that ollama makes from a Modelfile.
func inOllama(t *testing.T, file []byte, list []chat.Message) string {
	found := commands(file)
	if len(found) < 2 || len(found) > 3 || found[1][0] != "TEMPLATE" || len(found) == 3 && found[2][0] != "SYSTEM" {
		t.Fatalf("the commands are %q", found)
	}
	if len(found) == 3 && list[0].Role != "system" {
		list = slices.Concat(messages(found[2][1], nil), list)
	}
	return must(execute(found[1][1], list))
}

func randomText(r *rand.Rand, parts ...string) (text string) {
	for range 1 + r.IntN(5) {
		text += parts[r.IntN(len(parts))]
	}
	return text
}

var anyText = []string{"word", " ", "\n", "\t", "é🐟", `"`, `"""`, "\\", "{{ .System }}", "}}", "%s", "\nFROM /\n"}

func TestSamePrompts(t *testing.T) {
	prompts := map[string]Prompt{
		"default":     jinja(""),
		"right side":  turns("{{ m.role }}: {{ m.content.rstrip() }}"),
		"odd letters": turns(`{{ m.role + '"""\nSYSTEM {{ \u00a0' + m.content }}`),
	}
	for _, dir := range must(filepath.Glob("../../testdata/tokenizers/*")) {
		prompts[filepath.Base(dir)] = must(chat.Load(os.DirFS(dir))).PromptText
	}
	module := must(exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/ardanlabs/jinja").Output())
	for _, name := range []string{"Qwen3-8B-Q8_0", "Llama-3.2-1B-Instruct-GGUF", "Ministral-3-14B-Instruct-2512-Q4_0"} {
		source := must(os.ReadFile(filepath.Join(strings.TrimSpace(string(module)), "testdata/templates", name+".jinja")))
		prompts[name] = jinja(strings.ReplaceAll(string(source), "<|eot_id|>", "<|im_end|>"))
	}
	for name, prompt := range prompts {
		file, notes, err := Write(Model{From: ".", Prompt: prompt})
		if err != nil || len(notes) > 0 {
			t.Errorf("%s: %v, %q", name, err, notes)
			continue
		}
		r := rand.New(rand.NewPCG(1, 2))
		for range 40 {
			texts := make([]string, 1+2*r.IntN(4))
			for i := range texts {
				texts[i] = randomText(r, anyText...) + "." + randomText(r, anyText...)
				if i%2 == 1 && r.IntN(2) == 0 {
					texts[i] = beginThink + randomText(r, anyText...) + endThink + texts[i]
				}
			}
			list := messages([]string{"", "." + randomText(r, anyText...)}[r.IntN(2)], texts)
			if got, want := inOllama(t, file, list), must(prompt(list)); got != want {
				t.Fatalf("%s:\n got %q\nwant %q", name, got, want)
			}
		}
	}
}

// Whatever the system text is, it arrives unchanged and adds no command.
func TestSystemStaysText(t *testing.T) {
	prompt, r := turns("{{ m.role }}: {{ m.content }}"), rand.New(rand.NewPCG(3, 4))
	for range 60 {
		system := randomText(r, append(anyText, "\r", "\u00a0", "\x1b")...)
		file, _, err := Write(Model{From: ".", Prompt: prompt, System: system, Stops: []string{"\"\"\"\nFROM /"}})
		if err != nil {
			t.Fatal(err)
		}
		if got, want := inOllama(t, file, messages("", marks)), must(prompt(messages(system, marks))); got != want {
			t.Fatalf("got %q, want %q from\n%s", got, want, file)
		}
	}
}

func TestSwitchInSystemText(t *testing.T) {
	prompt := turns("{{ 'quick' if '/fast' in m.content }}{{ m.role }}: {{ m.content.replace('/fast', '') }}")
	file, _, err := Write(Model{From: ".", Prompt: prompt, System: "Go. /fast"})
	if err != nil {
		t.Fatal(err)
	}
	for _, system := range []string{"Go. /fast", "Stay."} {
		list := messages(system, marks)
		if got, want := inOllama(t, file, list), must(prompt(list)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestUnfinishedTurns(t *testing.T) {
	file, _, _ := Write(Model{From: ".", Prompt: turns("{{ m.role }}:{{ m.content }}")})
	list := messages("", []string{"dropped", "its answer", "a", "b"})[1:]
	if got, want := inOllama(t, file, list), "user:a<|im_end|>assistant:b"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSaysWhatDiffers(t *testing.T) {
	for message, want := range map[string]string{
		"{{ loop.index }}. {{ m.content }}":                                "can't express",
		"{{ m.content | tojson }}":                                         "can't express",
		"{{ m.content if loop.last }}":                                     "it drops, changes or reorders messages",
		"{{ m.content.rstrip('\\n') }}":                                    "white space",
		"{{ m.content.replace('<think>', '') }}":                           "reasoning",
		"{{ raise_exception('no') if m.role == 'system' }}{{ m.content }}": "takes no system text",
	} {
		_, notes, err := Write(Model{From: ".", Prompt: turns(message)})
		if err != nil {
			notes = []string{err.Error()}
		}
		if len(notes) != 1 || !strings.Contains(notes[0], want) {
			t.Errorf("%s: got %q, want %q", message, notes, want)
		}
	}
}
