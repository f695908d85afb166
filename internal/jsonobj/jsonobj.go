package pretrained

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"slices"

	"shoal/internal/text"
)

// An object is a JSON object that remembers the first problem with its keys.
type object struct {
	name string // for errors
	keys map[string]json.RawMessage
	err  error
}

func readObject(fsys fs.FS, name string) (*object, error) {
	content, err := readFile(fsys, name)
	if err != nil {
		return nil, err
	}
	o := &object{name: name}
	if err := json.Unmarshal(text.UTF8(content), &o.keys); err != nil {
		return nil, fmt.Errorf("%s is damaged or not a JSON object: %w", name, err)
	}
	return o, nil
}

func readConfig(fsys fs.FS) (*object, error) {
	if !has(fsys, ConfigFile) {
		return nil, missing(fsys, ConfigFile)
	}
	return readObject(fsys, ConfigFile)
}

func (o *object) fail(format string, args ...any) {
	if o.err == nil {
		o.err = fmt.Errorf("%s: %s", o.name, fmt.Sprintf(format, args...))
	}
}

// has reports whether a key is present and not null.
func (o *object) has(key string) bool { return o.keys[key] != nil && string(o.keys[key]) != "null" }

// get returns a key's value, or fallback if it has none.
func get[T any](o *object, key string, fallback T) T {
	if !o.has(key) {
		return fallback
	}
	var value T
	if json.Unmarshal(o.keys[key], &value) != nil {
		o.fail("%s has the wrong type: %.40s", key, text.Line(string(o.keys[key])))
		return fallback
	}
	return value
}

// positive is like get, but requires a number above 0. If fallback is 0, the key must be present.
func positive[T int | float64](o *object, key string, fallback T) T {
	value := get(o, key, fallback)
	if value <= 0 {
		o.fail("%s must be a positive number", key)
		return 1
	}
	return value
}

// require checks that a key is absent or has one of the supported values. Those values must be synonyms.
func require[T comparable](o *object, key string, supported ...T) {
	if !slices.Contains(supported, get(o, key, supported[0])) {
		o.fail("%s is %.40s, but only %v is supported: choose another model",
			key, text.Line(string(o.keys[key])), supported[0])
	}
}
