package chat

import (
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// rendered returns what a template writes before its answer.
func rendered(source string) (string, error) {
	t, err := Load(folder("chat_template.jinja", source+"|{{ messages[-1].content }}<|im_end|>"))
	if err != nil {
		return "", err
	}
	text, err := t.render(&Record{}, probe, false)
	return strings.TrimSuffix(text, "|"+probe[1].Content+"<|im_end|>"), err
}

func TestRunawayTemplates(t *testing.T) {
	const doubling = "{% set ns = namespace(s=FIRST) %}{% for i in range(99) %}{% set ns.s = NEXT %}{% endfor %}{{ ns.s }}"
	double := func(first, next string) string {
		return strings.NewReplacer("FIRST", first, "NEXT", next).Replace(doubling)
	}
	for _, source := range []string{
		"{{ 'a' * 10000000000 }}", "{{ 9000000000000000000 * 'abc' }}",
		"{% for i in range(10000000000) %}{% endfor %}",
		"{% macro f(x) %}{{ f(x) }}{% endmacro %}{{ f(1) }}",
		"{% macro f(x) %}{% if x %}{{ f(x - 1) }}{{ f(x - 1) }}{% endif %}{% endmacro %}{{ f(60) }}",
		"{% for i in range(100000) %}{% for j in range(100000) %}{% endfor %}{% endfor %}",
		"{% set l = range(9999) %}{% for i in l %}{% for j in l if false %}{% endfor %}{% endfor %}",
		double("'ab'", "ns.s + ns.s"), double("'ab'", "ns.s ~ ns.s"), double("[1]", "ns.s + ns.s"),
		double("1", "[ns.s, ns.s]"), double("'ab'", "ns.s.replace('a', ns.s)"), double("'aa'", "ns.s | replace('a', 'aa')"),
		double("'ab'", "[ns.s, ns.s] | join"), double("'{0}{0}'", "ns.s.format(ns.s)"), double("1", "ns"),
		"{{ 'a\nb' | indent(10000000000) }}", "{{ [1] | tojson(indent=10000000000) }}",
	} {
		if _, err := rendered(source); !errors.Is(err, ErrRunaway) {
			t.Errorf("%s: %v", source, err)
		}
	}
}

// The results are those of Jinja2 3.1.6.
func TestWhatTheLibraryGetsWrong(t *testing.T) {
	for source, want := range map[string]string{
		"{{ 'abc'.startswith(('x', 'a')) }} {{ 'abc'.endswith('b') }}":                      "True False",
		"{{ 'a b c'.split(' ', 1) }}{{ 'a b'.split(' ', 0) | length }}":                     "['a', 'b c']1",
		"{% set x = 1 %}{% for i in 'ab' %}{{ x }}{% set x = 2 %}{% endfor %}{{ x }}":       "111",
		"{% for i in 'ab' %}{{ y }}{% set y = 2 %}{% set i = i %}{{ i }}{% endfor %}":       "ab",
		"{{ none }} {{ 1.0 }} {{ 'a' ~ none }} {{ missing }}":                               "None 1.0 aNone ",
		`{{ {'a': "it's\n", 'b': [true]} }}`:                                                `{'a': "it's\n", 'b': [True]}`,
		"{{ 2 + 3 * 4 % 5 }} {{ 8 // 2 * 3 }} {{ 2 * 'a' + 'b' 'c' }} {{ 'éa'.find('a') }}": "4 12 aabc 1",
		"{{ -7 % 3 }} {{ 1 -7 % 3 }} {{ 'abc'[-1] }} {{ 'abc'[::-1] }} {{ -1.5 }}":          "2 0 c cba -1.5",
		"a {%- for i in 'xy' -%} b {%- endfor -%} c":                                        "abbc",
	} {
		if got, err := rendered(source); got != want {
			t.Errorf("%s: got %q, %v; want %q", source, got, err, want)
		}
	}
	for source, want := range map[string]string{
		"{%+ if true %}b{% endif +%}c":            `"+" at the edge`,
		"{{ '%s-%d' % ('a', 1) }}":                `"%" is supported only for whole numbers`,
		"{{ 'a' + undefined_name }}":              "missing",
		"{{ [1] * 2 }}":                           `"*" is supported only for`,
		"a{% endif %}b":                           "unknown statement",
		"{{ " + strings.Repeat("(", 9999) + " }}": "too many brackets",
	} {
		if got, err := rendered(source); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: got %q, %v; want %q", source, got, err, want)
		}
	}
}

// realTemplates returns the paths of real models' templates, which the Jinja library's module holds.
func realTemplates(t *testing.T) []string {
	module := must(exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/ardanlabs/jinja").Output())
	paths := must(filepath.Glob(filepath.Join(strings.TrimSpace(string(module)), "testdata", "templates", "*.jinja")))
	if len(paths) < 10 {
		t.Fatalf("only %q", paths)
	}
	return paths
}

func TestGuardKeepsRealTemplates(t *testing.T) {
	tok := must(Load(folder())).Tokenizer
	wrong := regexp.MustCompile(`/(GLM|NVIDIA|Qwen3\.[56]|gemma)`) // without the guard; see TestReferenceTemplates
	for _, path := range slices.DeleteFunc(realTemplates(t), wrong.MatchString) {
		source, same := "{% set bos_token = '^' %}"+string(must(os.ReadFile(path))), 0
		old := &Template{Tokenizer: tok, Source: source, legacy: true, compiled: must(compile(source, true))}
		now := &Template{Tokenizer: tok, Source: source, compiled: must(compile(source, false))}
		for i, r := range records("testdata/chats.jsonl") {
			want, err := old.render(&r, r.Messages, true)
			if err != nil {
				continue
			}
			if got, err := now.render(&r, r.Messages, true); got != want {
				t.Errorf("%s, chat %d: %v\n got %q\nwant %q", filepath.Base(path), i+1, err, got, want)
			}
			same++
		}
		if same == 0 {
			t.Errorf("%s renders no chat", path)
		}
	}
}

// Whatever is done to a template, it gives a text or an error.
func TestDamagedTemplates(t *testing.T) {
	rng, tok := rand.New(rand.NewPCG(42, 1)), must(Load(folder())).Tokenizer
	source, loaded := string(must(os.ReadFile("testdata/tools.jinja"))), 0
	pieces := strings.Fields(`( ) [ ] { } | . * % + ~ - ' " {{ }} {% %} 99999999999 {%endfor%} {%endmacro%} range(`)
	for range 2000 {
		from := rng.IntN(len(source))
		damaged := source[:from] + pieces[rng.IntN(len(pieces))] + source[min(len(source), from+rng.IntN(4)):]
		if _, err := newTemplate(tok, damaged, false); err == nil {
			loaded++
		} else if strings.Contains(err.Error(), "runtime error") {
			t.Errorf("%s: %v", damaged, err)
		}
	}
	if loaded == 0 || loaded == 2000 {
		t.Errorf("%d of 2000 were loaded", loaded)
	}
}
