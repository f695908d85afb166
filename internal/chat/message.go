package chat

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ardanlabs/jinja"
)

// A Message is one turn of a chat.
type Message struct {
	Role    string // system, user, assistant or tool
	Content string

	fields     jinja.Value // the message as the file has it, with keys such as tool_calls
	taken      []string    // the keys of fields that the parser has used
	ignored    bool        // an answer that only serves as context
	mark       string      // the key that says so
	thought    string      // reasoning that is not part of Content
	thoughtKey string
}

// thoughtKeys are the keys under which data sets and templates keep an answer's reasoning.
var thoughtKeys = []string{"reasoning_content", "reasoning", "thinking"}

func (m *Message) setThought(key, thought string) {
	if strings.TrimSpace(thought) != "" {
		m.thought, m.thoughtKey = thought, key
	}
}

// split returns an answer's reasoning, wherever it is kept, and the rest.
func (m Message) split() (thought, rest string) {
	before, after, found := strings.Cut(m.Content, endThink)
	if !found || m.Role != "assistant" {
		return strings.TrimSpace(m.thought), m.Content
	}
	return strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(before), beginThink)), after
}

// value returns the message as a template sees it. Its reasoning is under each of keys, and no other.
func (m Message) value(keys []string) jinja.Value {
	v := jinja.NewDict()
	if m.fields.IsDict() {
		for _, key := range m.fields.AsDict().Keys {
			if has(m.fields, key) && key != m.thoughtKey {
				v.AsDict().Set(key, get(m.fields, key))
			}
		}
	}
	v.AsDict().Set("role", jinja.NewString(m.Role))
	v.AsDict().Set("content", jinja.NewString(m.Content))
	for i := 0; i < len(keys) && m.thought != ""; i++ {
		v.AsDict().Set(keys[i], jinja.NewString(m.thought))
	}
	return v
}

// roles maps the role names found in data sets to the role names that templates expect.
var roles = map[string]string{
	"system": "system", "developer": "system",
	"user": "user", "human": "user", "prompter": "user",
	"assistant": "assistant", "gpt": "assistant", "model": "assistant", "chatgpt": "assistant", "bot": "assistant",
	"ai": "assistant", "function_call": "assistant", "tool_call": "assistant",
	"tool": "tool", "ipython": "tool", "observation": "tool", "function": "tool", "function_response": "tool",
	"tool_response": "tool",
}

// spelled returns the first of the names that an object has, in any letter case, or "".
func spelled(object jinja.Value, names ...string) string {
	for _, name := range names {
		if has(object, name) {
			return name
		}
	}
	for i := 0; object.IsDict() && i < object.AsDict().Len(); i++ {
		if key := object.AsDict().Keys[i]; slices.Contains(names, strings.ToLower(key)) && has(object, key) {
			return key
		}
	}
	return ""
}

func isMessage(v jinja.Value) bool {
	return spelled(v, "role", "from") != "" && spelled(v, "content", "value", "text", "parts", "tool_calls") != ""
}

func isChat(v jinja.Value) bool {
	return v.IsList() && v.AsList().Len() > 0 && isMessage(v.AsList().Get(0))
}

// messages reads the list of messages under a key.
func (r *reader) messages(record jinja.Value, key string) (messages []Message, err error) {
	list := unquote(get(record, key))
	if isMessage(list) {
		list = jinja.NewList([]jinja.Value{list})
	}
	if !list.IsList() {
		return nil, fmt.Errorf(`%q must be a list, as in [{"role": "user", "content": "..."}]`, key)
	}
	for i, v := range list.AsList().Items {
		m, err := r.message(v)
		if err != nil {
			return nil, fmt.Errorf("message %d: %w", i+1, err)
		}
		messages = append(messages, m)
	}
	return messages, nil
}

func (r *reader) message(v jinja.Value) (m Message, err error) {
	roleKey, contentKeys := cmp.Or(spelled(v, "role", "from"), "role"), []string{"content", "value", "text", "parts"}
	if roleKey == "from" {
		contentKeys = []string{"value", "content", "text"}
	}
	contentKey := cmp.Or(spelled(v, contentKeys...), contentKeys[0])
	role, err := getText(v, roleKey)
	if err != nil {
		return m, err
	}
	role = strings.ToLower(strings.TrimSpace(role))
	m = Message{Role: roles[role], fields: v, taken: []string{roleKey, contentKey, "function_call"}}
	if m.Role == "" {
		return m, fmt.Errorf("the role %.40q is unknown: use system, user, assistant or tool", role)
	}
	r.readMarks(&m)
	if err := parseToolCalls(v); err != nil {
		return m, err
	}
	if has(v, "function_call") {
		err = addCalls(v, get(v, "function_call"))
	}
	switch {
	case err != nil:
	case strings.HasSuffix(role, "_call"):
		err = addCalls(v, get(v, contentKey))
	case has(v, contentKey) || !has(v, "tool_calls"):
		err = r.readContent(&m, contentKey)
	}
	if key := spelled(v, thoughtKeys...); !r.Legacy && m.Role == "assistant" && m.thought == "" &&
		key != "" && get(v, key).IsString() {
		m.setThought(key, get(v, key).AsString())
		m.taken = append(m.taken, key)
	}
	return m, err
}

// readMarks reads the keys that say whether a message is learned.
func (r *reader) readMarks(m *Message) {
	for _, key := range m.fields.AsDict().Keys {
		v := get(m.fields, key)
		learn, ok := readMark(r.fold(key), v)
		if !ok || r.Legacy && (key != "weight" || !v.IsNumber()) || learn && m.Role != "assistant" {
			continue
		}
		if m.taken = append(m.taken, key); !learn {
			m.ignored, m.mark = true, key
		}
	}
}

// readMark reports whether a key and its value say that an answer is to be learned. ok is false if they say neither.
func readMark(key string, v jinja.Value) (learn, ok bool) {
	word := strings.ToLower(strings.TrimSpace(printed(v)))
	yes, no := word == "true", word == "false"
	if key != "label" { // other labels are classes
		yes = yes || slices.Contains([]string{"1", "1.0", "yes"}, word)
		no = no || slices.Contains([]string{"0", "0.0", "-0.0", "no"}, word)
	}
	switch key {
	case "weight", "loss_weight", "train", "training", "trainable", "loss", "loss_mask", "learn", "label", "kto_tag":
		return yes, yes || no
	case "masked", "mask", "ignore":
		return no, yes || no
	}
	return false, false
}

// parseToolCalls puts a message's calls into the form that templates expect.
func parseToolCalls(message jinja.Value) error {
	calls, err := getList(message, "tool_calls")
	if len(calls) == 0 {
		message.AsDict().Set("tool_calls", jinja.None()) // templates would mistake an empty list for a call
		return err
	}
	for _, call := range calls {
		if function := get(call, "function"); has(function, "arguments") {
			function.AsDict().Set("arguments", unquote(get(function, "arguments")))
		}
	}
	message.AsDict().Set("tool_calls", jinja.NewList(calls))
	return nil
}

// addCalls adds to a message's tool_calls. functions is {"name": ..., "arguments": ...}, or a list of these.
func addCalls(message, functions jinja.Value) error {
	if functions = unquote(functions); !functions.IsList() {
		functions = jinja.NewList([]jinja.Value{functions})
	}
	calls, _ := getList(message, "tool_calls") // parseToolCalls has checked it
	for _, function := range functions.AsList().Items {
		if !has(function, "name") {
			return errors.New(`a tool call must be JSON, as in {"name": "...", "arguments": {...}}`)
		}
		calls = append(calls, jinja.FromGoValue(map[string]any{"type": "function"}))
		calls[len(calls)-1].AsDict().Set("function", function)
	}
	message.AsDict().Set("tool_calls", jinja.NewList(calls))
	return parseToolCalls(message)
}

// readContent reads a text, or a list of parts such as {"type": "text", "text": "..."}.
func (r *reader) readContent(m *Message, key string) (err error) {
	parts := get(m.fields, key)
	if !parts.IsList() {
		m.Content, err = r.text(m.fields, key, m.Role)
		return err
	}
	var content, thought strings.Builder
	for i, part := range parts.AsList().Items {
		kind := printed(get(part, "type"))
		textKey := cmp.Or(spelled(part, "text", "value", "content", kind), "text")
		text, err := getText(part, textKey)
		switch {
		case part.IsString():
			content.WriteString(part.AsString())
		case kind == "tool_call":
			if err := addCalls(m.fields, get(part, textKey)); err != nil {
				return err
			}
		case err == nil && slices.Contains(thoughtKeys, kind) && !r.Legacy:
			thought.WriteString(text)
		case err == nil && (textKey == "text" || strings.HasSuffix(kind, "text")):
			content.WriteString(text)
		default:
			return fmt.Errorf("part %d of %q is not text: remove images and sound", i+1, key)
		}
	}
	m.Content = content.String()
	m.setThought("thinking", thought.String())
	return nil
}

// text is like getText, but also takes an object or a list, and returns it as JSON.
func (r *reader) text(object jinja.Value, key, role string) (string, error) {
	v := get(object, key)
	if !v.IsDict() && !v.IsList() {
		return getText(object, key)
	}
	if role != "tool" {
		r.remark("wrote a value as JSON in", fmt.Sprintf("%.40q is an object or a list, not a text", key))
	}
	return jsonStyle{comma: ", ", colon: ": "}.format(v), nil
}
