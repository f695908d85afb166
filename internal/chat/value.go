package chat

import (
	"fmt"
	"strconv"

	"github.com/ardanlabs/jinja"
)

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

// getText returns the string under a key, or a number or a truth value as the file spells it.
func getText(object jinja.Value, key string) (string, error) {
	switch v := get(object, key); {
	case v.IsString():
		return v.AsString(), nil
	case has(object, spelling+key):
		return get(object, spelling+key).AsString(), nil
	case v.IsBool():
		return strconv.FormatBool(v.AsBool()), nil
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
