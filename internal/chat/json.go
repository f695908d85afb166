package chat

// Templates print tools as JSON, so the order of keys and the spelling of values decide the tokens. This file reads
// and writes JSON as Python does.

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/ardanlabs/jinja"
)

// fromJSON decodes a value and keeps the order of its keys.
func fromJSON(text []byte) (jinja.Value, error) {
	if !json.Valid(text) { // this also limits the depth
		return jinja.None(), errors.New("it is not valid JSON")
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	token, _ := d.Token()
	return nextValue(d, token), nil
}

// An object also has each of its numbers as the file spells it, under spelling and the key. No list of keys shows that.
const spelling = "\xff"

// nextValue reads the value that begins with token from valid JSON.
func nextValue(d *json.Decoder, token json.Token) (v jinja.Value) {
	switch token {
	case json.Delim('['):
		for v = jinja.NewList(nil); d.More(); {
			token, _ := d.Token()
			v.AsList().Append(nextValue(d, token))
		}
	case json.Delim('{'):
		for v = jinja.NewDict(); d.More(); {
			key, _ := d.Token()
			token, _ := d.Token()
			v.AsDict().Set(key.(string), nextValue(d, token))
			if number, ok := token.(json.Number); ok {
				v.AsDict().Data[spelling+key.(string)] = jinja.NewString(string(number))
			}
		}
	default:
		return jinja.FromGoValue(token)
	}
	_, _ = d.Token() // the closing bracket
	return v
}

// toJSON implements the tojson filter as transformers defines it. The Jinja library's version differs: it sorts keys
// when it indents, and writes 1.0 as 1.
func toJSON(args []jinja.Value, options map[string]jinja.Value) (jinja.Value, error) {
	if len(args) != 1 {
		return jinja.None(), errors.New("tojson takes its options by name")
	}
	s := jsonStyle{comma: ", ", colon: ": ",
		ascii: options["ensure_ascii"].IsTruthy(), sorted: options["sort_keys"].IsTruthy()}
	if indent := options["indent"]; indent.IsInt() {
		s.comma, s.newline, s.indent = ",", "\n", strings.Repeat(" ", int(indent.AsInt()))
	}
	if pair := options["separators"]; pair.IsList() {
		s.comma, s.colon = pair.AsList().Get(0).AsString(), pair.AsList().Get(1).AsString()
	}
	return jinja.NewString(s.format(args[0])), nil
}

type jsonStyle struct {
	comma, colon, indent string
	newline              string // with the current indentation
	ascii, sorted        bool
	python               bool // not JSON, but Python's repr
}

// printed returns what Jinja prints for v.
func printed(v jinja.Value) string {
	switch {
	case v.IsString():
		return v.AsString()
	case v.IsUndefined():
		return ""
	}
	return jsonStyle{comma: ", ", colon: ": ", python: true}.format(v)
}

func (s jsonStyle) format(v jinja.Value) string {
	inner := s
	inner.newline += s.indent
	var items []string
	switch {
	case v.IsList():
		for _, item := range v.AsList().Items {
			items = append(items, inner.format(item))
		}
		return "[" + s.join(items) + "]"
	case v.IsDict():
		keys := slices.Clone(v.AsDict().Keys)
		if s.sorted {
			slices.Sort(keys)
		}
		for _, key := range keys {
			items = append(items, s.quote(key)+s.colon+inner.format(v.AsDict().Data[key]))
		}
		return "{" + s.join(items) + "}"
	case v.IsString():
		return s.quote(v.AsString())
	case s.python && (v.IsBool() || v.IsNone()):
		return v.String()
	case v.IsBool():
		return strconv.FormatBool(v.AsBool())
	case v.IsInt():
		return strconv.FormatInt(v.AsInt(), 10)
	case v.IsFloat():
		return formatFloat(v.AsFloat())
	}
	return "null"
}

func (s jsonStyle) join(items []string) string {
	if len(items) == 0 {
		return ""
	}
	return s.newline + s.indent + strings.Join(items, s.comma+s.newline+s.indent) + s.newline
}

func (s jsonStyle) quote(text string) string {
	if s.python {
		return pythonQuote(text)
	}
	var b strings.Builder
	for _, r := range text {
		switch i := strings.IndexRune("\"\\\b\f\n\r\t", r); {
		case i >= 0:
			b.WriteString(`\` + `"\bfnrt`[i:i+1])
		case r < ' ' || s.ascii && r > '~':
			for _, unit := range utf16.AppendRune(nil, r) {
				fmt.Fprintf(&b, `\u%04x`, unit)
			}
		default:
			b.WriteRune(r)
		}
	}
	return `"` + b.String() + `"`
}

func pythonQuote(text string) string {
	mark := '\''
	if strings.Contains(text, "'") && !strings.Contains(text, `"`) {
		mark = '"'
	}
	var b strings.Builder
	for _, r := range text {
		switch {
		case r == mark:
			b.WriteString(`\` + string(r))
		case r == '\\' || r == '\n' || r == '\r' || r == '\t' || r > 0xff && !strconv.IsPrint(r):
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		case !strconv.IsPrint(r):
			fmt.Fprintf(&b, `\x%02x`, r)
		default:
			b.WriteRune(r)
		}
	}
	return string(mark) + b.String() + string(mark)
}

func formatFloat(f float64) string {
	switch size := math.Abs(f); {
	case size != 0 && size < 1e-4 || size >= 1e16:
		return strconv.FormatFloat(f, 'e', -1, 64)
	case f == math.Trunc(f):
		return strconv.FormatFloat(f, 'f', 1, 64)
	}
	return strconv.FormatFloat(f, 'f', -1, 64)
}
