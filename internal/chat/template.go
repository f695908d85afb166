package chat

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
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

	compiled *jinja.Template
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
func Load(folder fs.FS) (*Template, error) {
	tok, err := tokenizer.Load(folder)
	if err != nil {
		return nil, err
	}
	t := &Template{Tokenizer: tok}
	if t.Source, err = readSource(folder); err != nil {
		return nil, err
	}
	if t.Source == "" {
		if _, ok := tok.EOS(); !ok {
			return nil, ErrNoTemplate
		}
		t.Source, t.Default = defaultTemplate, true
		if len(tok.Prefix()) > 0 {
			t.Source = "{{ bos_token }}" + t.Source
		}
	}
	if t.compiled, err = compile(t.Source); err == nil {
		t.End, err = t.findEnd()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: put another template into the model's folder, as chat_template.jinja", err)
	}
	return t, nil
}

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

// findEnd returns the first control token after an answer. In base models, it often differs from eos_token.
func (t *Template) findEnd() (int32, error) {
	const answer = "A probing answer"
	text, err := t.render([]Message{{Role: "user", Content: "Hi"}, {Role: "assistant", Content: answer}}, nil, false)
	if err != nil {
		return 0, err
	}
	_, after, _ := strings.Cut(text, answer)
	id, found := t.Tokenizer.FindControl(after)
	if !found {
		return 0, errors.New("the chat template puts no control token after an answer, so the model could never stop")
	}
	return id, nil
}

// render lays out messages. If prompt is set, it adds the text that opens the assistant's turn.
func (t *Template) render(messages []Message, tools []jinja.Value, prompt bool) (string, error) {
	list := make([]jinja.Value, len(messages))
	for i, m := range messages {
		list[i] = m.value()
	}
	vars := map[string]jinja.Value{"messages": jinja.NewList(list), "add_generation_prompt": jinja.NewBool(prompt),
		"tools": jinja.None(), "documents": jinja.None()}
	if len(tools) > 0 {
		vars["tools"] = jinja.NewList(tools)
	}
	for name, token := range t.Tokenizer.Named() {
		vars[name] = jinja.NewString(token)
	}
	return execute(t.compiled, vars)
}
