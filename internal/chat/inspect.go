package chat

// This file finds what a user should be told about a record: above all, text that the model doesn't get.

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/ardanlabs/jinja"
)

// A Remark is something that the user should know about a record. What comes before a count, as in "left out".
type Remark struct{ What, Why string }

// A Key is a key of a record or a message whose value the model never sees.
type Key struct {
	Name string
	Text bool // the value holds text
}

func (r *Record) remark(what, why string) {
	if remark := (Remark{what, why}); !slices.Contains(r.Remarks, remark) {
		r.Remarks = append(r.Remarks, remark)
	}
}

// UnusedKeys returns the keys of a JSON object that have a value, except for one.
func UnusedKeys(object []byte, except string) []Key {
	v, _ := fromJSON(object) // anything else has no keys
	return unusedKeys(v, except)
}

func unusedKeys(object jinja.Value, except ...string) (keys []Key) {
	for i := 0; object.IsDict() && i < object.AsDict().Len(); i++ {
		key := object.AsDict().Keys[i]
		v := get(object, key)
		if slices.Contains(except, key) {
			continue
		}
		if all := texts(v); len(all) > 0 || v.IsNumber() || v.IsBool() || v.IsTruthy() && !v.IsString() {
			keys = append(keys, Key{key, slices.ContainsFunc(all, func(text string) bool {
				return strings.ContainsFunc(text, unicode.IsLetter) // a table's numbers are strings too
			})})
		}
	}
	return keys
}

// texts returns the strings in v that are not blank, except for those under certain keys.
func texts(v jinja.Value, except ...string) (list []string) {
	switch {
	case v.IsList():
		for _, item := range v.AsList().Items {
			list = append(list, texts(item, except...)...)
		}
	case v.IsDict():
		for _, key := range v.AsDict().Keys {
			if !slices.Contains(except, key) {
				list = append(list, texts(get(v, key), except...)...)
			}
		}
	case v.IsString() && strings.TrimSpace(v.AsString()) != "":
		list = []string{v.AsString()}
	}
	return list
}

// shows reports whether a template's output has all the texts. It may have quoted them or changed their white space.
func shows(output string, texts ...string) bool {
	return !slices.ContainsFunc(texts, func(text string) bool {
		if text = strings.TrimSpace(text); strings.Contains(output, text) {
			return false
		}
		for _, style := range []jsonStyle{{}, {ascii: true}, {python: true}} {
			if quoted := style.quote(text); strings.Contains(output, quoted[1:len(quoted)-1]) {
				return false
			}
		}
		return !strings.Contains(strings.Join(strings.Fields(output), " "), strings.Join(strings.Fields(text), " "))
	})
}

// switches removes the words of a system text that SmolLM3's template obeys instead of showing them.
var switches = strings.NewReplacer("/no_think", "", "/think", "", "/system_override", "")

// inspectMessage checks that output has all of a message. If it is learned, output is what is learned.
func (t *Template) inspectMessage(r *Record, m Message, output string, learned bool) {
	lost := func(what string) { r.remark("lost text of", "the model's chat template drops "+what) }
	thought, rest := m.split()
	if !shows(output, rest) && (m.Role != "system" || !shows(output, switches.Replace(rest))) {
		lost("text of a message with the role " + m.Role)
	}
	switch {
	case !learned || thought == "":
	case m.thoughtKey != "" && !shows(output, m.thought):
		r.Unused = append(r.Unused, Key{m.thoughtKey, true})
	case !shows(output, thought):
		lost("an answer's reasoning")
	case m.thoughtKey != "" && !slices.Contains(t.thoughtKeys, m.thoughtKey):
		r.remark("learned the reasoning of", fmt.Sprintf("it is under %q", m.thoughtKey))
	}
	if !shows(output, texts(get(m.fields, "tool_calls"), "id", "type")...) {
		lost("a part of a tool call")
	}
	for _, key := range unusedKeys(m.fields, append(m.taken, "tool_calls")...) {
		if !t.reads(key.Name) || !shows(output, texts(get(m.fields, key.Name))...) {
			r.Unused = append(r.Unused, key)
		}
	}
}

// inspectChat looks for messages that are not learned although the user may expect it.
func (t *Template) inspectChat(r *Record, last int) {
	marked := false
	for i, m := range r.Messages {
		switch {
		case m.Role != "assistant":
		case m.mark != "":
			marked = true
			r.remark("didn't learn an answer in", fmt.Sprintf("%.40q says not to", m.mark))
		case i == 0 && !m.ignored && last > 0:
			r.remark("didn't learn the first message of", "it is an answer without a question")
		}
	}
	switch {
	case last < 0 && !marked:
		r.remark(Unanswered.What, Unanswered.Why)
	case last >= 0 && r.Messages[len(r.Messages)-1].Role != "assistant":
		r.remark("left out the last message of", "no answer follows it")
	}
	for _, key := range unusedKeys(r.options) {
		if !t.reads(key.Name) {
			r.Unused = append(r.Unused, key)
		}
	}
}

// Unanswered is the remark on a chat without an answer.
var Unanswered = Remark{"left out", "no answer from the assistant"}

// Answers counts the answers that are learned, and those of them that have neither text nor a tool call.
func (r *Record) Answers() (all, empty int) {
	for i, m := range r.Messages {
		if !r.learns(i) {
			continue
		}
		if all++; strings.TrimSpace(m.Content) == "" && !has(m.fields, "tool_calls") {
			empty++
		}
	}
	return all, empty
}

// learns reports whether message i is an answer to learn.
func (r *Record) learns(i int) bool {
	return i > 0 && r.Messages[i].Role == "assistant" && !r.Messages[i].ignored
}
