package chat

import (
	"slices"
	"strings"

	"github.com/ardanlabs/jinja"
)

// UnusedKeys returns the keys of a record and its messages that hold text which the model never sees.
func (t *Template) UnusedKeys(r Record) []string {
	used := strings.Split(r.Form, "/")
	if used[0] == "instruction" {
		used = append(used, inputKeys(r.fields)...)
	}
	if r.Form != FormText {
		used = append(used, "tools")
	}
	if system, err := getText(r.fields, "system"); err == nil && system == r.System() {
		used = append(used, "system")
	}
	unused := textKeys(r.fields, used...)
	for _, m := range r.Messages {
		for _, key := range textKeys(m.fields, "role", "content", "from", "value") {
			if !strings.Contains(t.Source, key) {
				unused = append(unused, key)
			}
		}
	}
	return unused
}

// textKeys returns the keys of an object that hold text.
func textKeys(object jinja.Value, except ...string) []string {
	if !object.IsDict() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(object.AsDict().Keys), func(key string) bool {
		return slices.Contains(except, key) || !hasText(get(object, key))
	})
}

// HasText reports whether a JSON value is or contains a string that is not blank.
func HasText(value []byte) bool {
	v, err := fromJSON(value)
	return err == nil && hasText(v)
}

func hasText(v jinja.Value) bool {
	if v.IsList() {
		return slices.ContainsFunc(v.AsList().Items, hasText)
	}
	return v.IsString() && strings.TrimSpace(v.AsString()) != "" || len(textKeys(v)) > 0
}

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
