package chat

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ardanlabs/jinja"
)

// A Record is one line of a data set: a chat, or a plain text.
type Record struct {
	Form     string    // the keys that identify its form, such as "prompt/completion"
	Messages []Message // unless Form is FormText
	Text     string    // if Form is FormText

	tools  []jinja.Value
	fields jinja.Value // the record as the file has it
}

// FormText is the form of a record that holds a plain text.
const FormText = "text"

// forms lists the supported forms of chats. A record is parsed as the first form that matches its keys.
var forms = []struct {
	keys  []string
	parse func(record jinja.Value) ([]Message, error)
}{
	{[]string{"messages"}, func(v jinja.Value) ([]Message, error) { return parseMessages(v, "messages") }},
	{[]string{"conversations"}, func(v jinja.Value) ([]Message, error) { return parseMessages(v, "conversations") }},
	{[]string{"prompt", "completion"}, parseCompletion},
	{[]string{"instruction", "output"}, func(v jinja.Value) ([]Message, error) { return parseTask(v, "output") }},
	{[]string{"instruction", "response"}, func(v jinja.Value) ([]Message, error) { return parseTask(v, "response") }},
}

// Parse reads a record from a JSON object. If it recognizes the form, it sets Form even when it returns an error.
func Parse(object []byte) (r Record, err error) {
	v, err := fromJSON(object)
	if err != nil {
		return r, err
	}
	if !v.IsDict() {
		return r, errors.New(`it is not a JSON object, as in {"messages": [...]}`)
	}
	r.fields = v
	for _, form := range forms {
		if slices.ContainsFunc(form.keys, func(key string) bool { return !has(v, key) }) {
			continue
		}
		r.Form = strings.Join(form.keys, "/")
		if r.Messages, err = form.parse(v); err == nil {
			err = r.addSystemAndTools(v)
		}
		return r, err
	}
	if !has(v, "text") {
		keys := slices.DeleteFunc(v.AsDict().Keys, func(key string) bool { return !has(v, key) })
		return r, fmt.Errorf("it has values for %.40q, but needs messages, conversations, prompt and completion, "+
			"instruction and output, or text", keys[:min(len(keys), 10)])
	}
	r.Form = FormText
	r.Text, err = getText(v, "text")
	return r, err
}

// System returns the system text that the chat begins with, or "".
func (r *Record) System() string {
	if len(r.Messages) == 0 || r.Messages[0].Role != "system" {
		return ""
	}
	return r.Messages[0].Content
}

// addSystemAndTools reads the keys that a chat of any form may have.
func (r *Record) addSystemAndTools(v jinja.Value) (err error) {
	if get(v, "system").IsTruthy() && r.System() == "" {
		system, err := getText(v, "system")
		if err != nil {
			return err
		}
		r.Messages = slices.Insert(r.Messages, 0, Message{Role: "system", Content: system})
	}
	r.tools, err = getList(v, "tools")
	return err
}

// parseCompletion reads a prompt and a completion. Each is a text or a list of messages.
func parseCompletion(v jinja.Value) ([]Message, error) {
	side := func(key, role string) ([]Message, error) {
		if get(v, key).IsList() {
			return parseMessages(v, key)
		}
		text, err := getText(v, key)
		return []Message{{Role: role, Content: text}}, err
	}
	prompt, err := side("prompt", "user")
	if err != nil {
		return nil, err
	}
	for i := range prompt {
		prompt[i].ignored = true
	}
	completion, err := side("completion", "assistant")
	return append(prompt, completion...), err
}

// inputKeys returns the keys whose texts follow a record's instruction.
func inputKeys(v jinja.Value) (keys []string) {
	if has(v, "input") {
		keys = append(keys, "input")
	}
	if get(v, "context").IsString() {
		keys = append(keys, "context")
	}
	return keys
}

// parseTask reads an instruction and its answer, as Alpaca and Dolly have them.
func parseTask(v jinja.Value, answerKey string) ([]Message, error) {
	if get(v, "history").IsTruthy() {
		return nil, errors.New(`"history" is not supported: write chats of several turns as "messages"`)
	}
	question, questionErr := getText(v, "instruction")
	answer, answerErr := getText(v, answerKey)
	for _, key := range inputKeys(v) {
		input, err := getText(v, key)
		if err != nil {
			return nil, err
		}
		if question != "" && input != "" {
			question += "\n\n"
		}
		question += input
	}
	messages := []Message{{Role: "user", Content: question}, {Role: "assistant", Content: answer}}
	return messages, cmp.Or(questionErr, answerErr)
}

// get returns the value under a key. Null counts as missing, because exported tables have every key in every row.
func get(object jinja.Value, key string) jinja.Value {
	if object.IsDict() {
		if v, ok := object.AsDict().Get(key); ok {
			return v
		}
	}
	return jinja.None()
}

func has(object jinja.Value, key string) bool { return !get(object, key).IsNone() }

func getText(object jinja.Value, key string) (string, error) {
	switch v := get(object, key); {
	case v.IsString():
		return v.AsString(), nil
	case v.IsNone():
		return "", fmt.Errorf("%q is missing", key)
	}
	return "", fmt.Errorf("%q must be a string: put it in quotes", key)
}

// getList returns the optional list under a key.
func getList(object jinja.Value, key string) ([]jinja.Value, error) {
	switch v := unquote(get(object, key)); {
	case v.IsList():
		return v.AsList().Items, nil
	case v.IsTruthy():
		return nil, fmt.Errorf("%q must be a list", key)
	}
	return nil, nil
}

// unquote decodes JSON inside a string, which is how many data sets store tools and arguments.
func unquote(v jinja.Value) jinja.Value {
	if v.IsString() {
		if inner, err := fromJSON([]byte(v.AsString())); err == nil {
			return inner
		}
	}
	return v
}
