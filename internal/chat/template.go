package chat

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"github.com/ardanlabs/jinja"

	"shoal/internal/tokenizer"
)

// A Template lays out chats for one model. It is safe for concurrent use.
type Template struct {
	Tokenizer *tokenizer.Tokenizer
	Source    string // in Jinja
	Default   bool   // the model has no template, so Source is Shoal's
	End       int32  // the token that ends an answer

	compiled    *jinja.Template
	legacy      bool
	words       map[string]bool // of Source
	thoughtKeys []string        // those that it reads
}

// ErrNoTemplate means that a model has no chat template and cannot use the default one.
var ErrNoTemplate = errors.New("the model has neither a chat template nor an end token: " +
	"set eos_token in its tokenizer_config.json")

// defaultTemplate uses only plain words and the end-of-text token, because a base model has never seen other control
// tokens, even if its vocabulary has them.
const defaultTemplate = `{% for message in messages %}` +
	`{{ (message['role'] | capitalize) + ':\n' + message['content'] }}` +
	`{% if message['role'] == 'assistant' %}{{ eos_token }}{% endif %}{{ '\n\n' }}` +
	`{% endfor %}` +
	`{% if add_generation_prompt %}{{ 'Assistant:\n' }}{% endif %}`

// Load reads the tokenizer and the chat template in a model's folder.
func Load(folder fs.FS) (*Template, error) { return load(folder, false) }

// LoadLegacy is like Load, but the template works as it did before data.Identity had a Reading.
func LoadLegacy(folder fs.FS) (*Template, error) { return load(folder, true) }

func load(folder fs.FS, legacy bool) (*Template, error) {
	tok, err := tokenizer.Load(folder)
	if err != nil {
		return nil, err
	}
	source, err := readSource(folder)
	if err != nil {
		return nil, err
	}
	return newTemplate(tok, source, legacy)
}

// Legacy returns t as LoadLegacy would have loaded it.
func (t *Template) Legacy() (*Template, error) { return newTemplate(t.Tokenizer, t.Source, true) }

// Plain returns the template that the model would get if it had none.
func (t *Template) Plain() (*Template, error) { return newTemplate(t.Tokenizer, "", t.legacy) }

var wordPattern = regexp.MustCompile(`\w+`)

func newTemplate(tok *tokenizer.Tokenizer, source string, legacy bool) (t *Template, err error) {
	t = &Template{Tokenizer: tok, Source: source, legacy: legacy, words: map[string]bool{}}
	if t.Source == "" {
		if _, ok := tok.EOS(); !ok {
			return nil, ErrNoTemplate
		}
		t.Source, t.Default = defaultTemplate, true
		if len(tok.Prefix()) > 0 {
			t.Source = "{{ bos_token }}" + t.Source
		}
	}
	for _, word := range wordPattern.FindAllString(t.Source, -1) {
		t.words[word] = true
	}
	t.thoughtKeys = slices.DeleteFunc(slices.Clone(thoughtKeys), func(key string) bool { return !t.reads(key) })
	if t.compiled, err = compile(t.Source, legacy); err == nil {
		t.End, err = t.findEnd()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: put another template into the model's folder, as chat_template.jinja", err)
	}
	return t, nil
}

// reads reports whether the template may use a key or a variable.
func (t *Template) reads(name string) bool { return t.words[name] }

// readSource returns the folder's template, or "" if it has none.
func readSource(folder fs.FS) (string, error) {
	if source, found, err := tokenizer.ReadText(folder, "chat_template.jinja"); found || err != nil {
		return string(source), err
	}
	var config struct {
		Template sourceOrList `json:"chat_template"`
	}
	for _, name := range []string{"chat_template.json", "tokenizer_config.json"} { // the last wins
		if _, err := tokenizer.ReadJSON(folder, name, &config); err != nil {
			return "", err
		}
	}
	return string(config.Template), nil
}

// A sourceOrList is a JSON value that holds either one template or a list of named templates.
type sourceOrList string

func (s *sourceOrList) UnmarshalJSON(b []byte) error {
	if b[0] != '[' {
		return json.Unmarshal(b, (*string)(s))
	}
	var list []struct{ Name, Template string }
	if err := json.Unmarshal(b, &list); err != nil {
		return err
	}
	for _, named := range list {
		if named.Name == "default" {
			*s = sourceOrList(named.Template)
			return nil
		}
	}
	return errors.New(`no chat_template is named "default"`)
}

// probe is a chat that shows how a template lays out its turns.
var probe = []Message{{Role: "user", Content: "A probing question"}, {Role: "assistant", Content: "A probing answer"}}

// findEnd returns the first control token after an answer. In base models, it often differs from eos_token.
func (t *Template) findEnd() (int32, error) {
	text, err := t.render(&Record{}, probe, false)
	if err != nil {
		return 0, err
	}
	_, after, _ := strings.Cut(text, probe[1].Content)
	id, found := t.Tokenizer.FindControl(after)
	if !found {
		return 0, errors.New("the chat template puts no control token after an answer, so the model could never stop")
	}
	return id, nil
}

// render lays out messages with the tools and options of r. If prompt is set, it opens the assistant's turn.
func (t *Template) render(r *Record, messages []Message, prompt bool) (string, error) {
	list := make([]jinja.Value, len(messages))
	for i, m := range messages {
		list[i] = m.value(t.thoughtKeys)
	}
	vars := map[string]jinja.Value{"messages": jinja.NewList(list), "add_generation_prompt": jinja.NewBool(prompt),
		"tools": jinja.None(), "documents": jinja.None()}
	if len(r.tools) > 0 {
		vars["tools"] = jinja.NewList(r.tools)
	}
	for _, option := range unusedKeys(r.options, "messages", "add_generation_prompt") {
		vars[option.Name] = get(r.options, option.Name)
	}
	for name, token := range t.Tokenizer.Named() {
		vars[name] = jinja.NewString(token)
	}
	return t.execute(vars)
}
