// Package jsonobj reads the keys of a JSON file such as config.json. It remembers the first problem, so that a reader
// can take key after key and check once at the end.
package jsonobj

import (
	"encoding/json"
	"fmt"
	"slices"

	"shoal/internal/text"
)

// An Object is a JSON object that remembers the first problem with its keys.
type Object struct {
	Name string // for errors
	Keys map[string]json.RawMessage
	Err  error
}

// Parse reads the content of the file with the given name.
func Parse(name string, content []byte) (*Object, error) {
	o := &Object{Name: name}
	if err := json.Unmarshal(text.UTF8(content), &o.Keys); err != nil {
		return nil, fmt.Errorf("%s is damaged or not a JSON object: %w", name, err)
	}
	return o, nil
}

// Fail records a problem, unless there is one already.
func (o *Object) Fail(format string, args ...any) {
	if o.Err == nil {
		o.Err = fmt.Errorf("%s: %s", o.Name, fmt.Sprintf(format, args...))
	}
}

// Has reports whether a key is present and not null.
func (o *Object) Has(key string) bool { return o.Keys[key] != nil && string(o.Keys[key]) != "null" }

// Get returns a key's value, or fallback if it has none.
func Get[T any](o *Object, key string, fallback T) T {
	if !o.Has(key) {
		return fallback
	}
	var value T
	if json.Unmarshal(o.Keys[key], &value) != nil {
		o.Fail("%s has the wrong type: %.40s", key, text.Line(string(o.Keys[key])))
		return fallback
	}
	return value
}

// Positive is like Get, but requires a number above 0. If fallback is 0, the key must be present.
func Positive[T int | float64](o *Object, key string, fallback T) T {
	value := Get(o, key, fallback)
	if value <= 0 {
		o.Fail("%s must be a positive number", key)
		return 1
	}
	return value
}

// Require checks that a key is absent or has one of the supported values. Those values must be synonyms.
func Require[T comparable](o *Object, key string, supported ...T) {
	if !slices.Contains(supported, Get(o, key, supported[0])) {
		o.Fail("%s is %.40s, but only %v is supported: choose another model",
			key, text.Line(string(o.Keys[key])), supported[0])
	}
}
