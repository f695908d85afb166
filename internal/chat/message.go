package chat

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ardanlabs/jinja"
)

// A Message is one turn of a chat.
type Message struct {
	Role    string // system, user, assistant or tool
	Content string

	fields  jinja.Value // the message as the file has it, with keys such as tool_calls
	ignored bool        // an answer that only serves as context
}

// value returns the message as a template sees it.
func (m Message) value() jinja.Value {
	v := jinja.NewDict()
	if m.fields.IsDict() {
		for _, key := range m.fields.AsDict().Keys {
			if has(m.fields, key) {
				v.AsDict().Set(key, get(m.fields, key))
			}
		}
	}
	v.AsDict().Set("role", jinja.NewString(m.Role))
	v.AsDict().Set("content", jinja.NewString(m.Content))
	return v
}

// roles maps the role names found in data sets to the role names that templates expect.
var roles = map[string]string{
	"system": "system", "developer": "system",
	"user": "user", "human": "user",
	"assistant": "assistant", "gpt": "assistant", "model": "assistant",
	"tool": "tool", "ipython": "tool",
}

// parseMessages reads the list of messages under a key.
func parseMessages(record jinja.Value, key string) (messages []Message, err error) {
	list := get(record, key)
	if !list.IsList() {
		return nil, fmt.Errorf(`%q must be a list, as in [{"role": "user", "content": "..."}]`, key)
	}
	for i, v := range list.AsList().Items {
		m, err := parseMessage(v)
		if err != nil {
			return nil, fmt.Errorf("message %d: %w", i+1, err)
		}
		messages = append(messages, m)
	}
	return messages, nil
}

func parseMessage(v jinja.Value) (m Message, err error) {
	roleKey, contentKey := "role", "content"
	if !has(v, "role") && has(v, "from") {
		roleKey, contentKey = "from", "value"
	}
	role, err := getText(v, roleKey)
	if err != nil {
		return m, err
	}
	weight := get(v, "weight")
	m = Message{Role: roles[strings.ToLower(role)], fields: v, ignored: weight.IsNumber() && !weight.IsTruthy()}
	if m.Role == "" {
		return m, fmt.Errorf("the role %.40q is unknown: use system, user, assistant or tool", role)
	}
	if has(v, "function_call") {
		return m, errors.New(`templates don't read "function_call": write it as "tool_calls"`)
	}
	callsTools, err := parseToolCalls(v)
	if err == nil && (has(v, contentKey) || !callsTools) {
		m.Content, err = parseContent(v, contentKey)
	}
	return m, err
}

// parseToolCalls puts a message's calls into the form that templates expect, and reports whether it has any.
func parseToolCalls(message jinja.Value) (bool, error) {
	calls, err := getList(message, "tool_calls")
	if len(calls) == 0 {
		message.AsDict().Set("tool_calls", jinja.None()) // templates would mistake an empty list for a call
		return false, err
	}
	for _, call := range calls {
		if function := get(call, "function"); has(function, "arguments") {
			function.AsDict().Set("arguments", unquote(get(function, "arguments")))
		}
	}
	message.AsDict().Set("tool_calls", jinja.NewList(calls))
	return true, nil
}

// parseContent reads a string, or a list of parts such as {"type": "text", "text": "..."}.
func parseContent(message jinja.Value, key string) (string, error) {
	parts := get(message, key)
	if !parts.IsList() {
		return getText(message, key)
	}
	var content strings.Builder
	for i, part := range parts.AsList().Items {
		text, err := getText(part, "text")
		if err != nil {
			return "", fmt.Errorf("part %d of %q is not text: remove images and sound", i+1, key)
		}
		content.WriteString(text)
	}
	return content.String(), nil
}
