package source

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"shoal/internal/chat"
	"shoal/internal/text"
)

// joinLines adds each record's "text", or the record itself if it is a string.
func (c *corpus) joinLines(ctx context.Context, j documentWriter, file *recordFile) error {
	values, without, other := 0, 0, 0 // other counts values without text, except nulls
	var first, lacks string           // the first value without text, and what it has instead
	err := file.each(ctx, func(line int, value []byte, bad error) error {
		c.meter.at(file.at, file.size)
		var content, lack string
		switch {
		case bad != nil:
		case file.table && value[0] == '"':
			bad = rowError(value)
		case c.tokenizer != nil && !utf8.Valid(value): // the decoder would silently replace it
			bad = text.ErrNotUTF8
		default:
			content, lack, bad = c.textOf(value)
		}
		if bad != nil {
			return c.bad.add(file, line, bad)
		}
		values++
		if c.bad.good++; lack == "" {
			return j.add(strings.NewReader(content))
		}
		if without++; without == 1 {
			first, lacks = file.place(line), lack
		}
		if lack != isNull && !file.table {
			other++
		}
		return nil
	})
	c.notes = append(c.notes, file.notes...)
	switch wrong := fmt.Sprintf(`%s has no text under the key "text", %s`, first, lacks); {
	case err != nil:
		return err
	case values+c.bad.bad == 0 && file.line == 0 && !strings.Contains(file.head(), "["):
		return file.errorf("it has no JSON")
	case without == 0:
		return nil
	case without == values:
		return file.errorf("%w", notTextError(wrong))
	case 2*other >= values: // it looks like a mistake
		return file.errorf("%s", wrong)
	}
	c.notes = append(c.notes, fmt.Sprintf(
		`%s: %d of %d values have no text under the key "text" and are left out, the first is on %s`,
		file.Path, without, values, first))
	return nil
}

// rowError returns the fault of a table's row, which has become a JSON string.
func rowError(value []byte) error {
	var why string
	return cmp.Or(json.Unmarshal(value, &why), errors.New(why))
}

const isNull = "but null"

// textOf returns a value's text. If there is none, lack describes what the value has instead.
func (c *corpus) textOf(value json.RawMessage) (text, lack string, err error) {
	if value[0] == '"' {
		return text, "", json.Unmarshal(value, &text)
	}
	var object map[string]json.RawMessage
	if json.Unmarshal(value, &object) != nil {
		return "", "", errors.New(`it is not a JSON object, as in {"text": "..."}`)
	}
	var keys []string
	for key := range object {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	key := chat.FormText
	if i := slices.IndexFunc(keys, isTextKey); object[key] == nil && i >= 0 && !c.legacy {
		key = keys[i]
	}
	switch raw, ok := object[key]; {
	case ok && raw[0] == '"':
		var unused []chat.Key
		if len(object) > 1 {
			unused = chat.UnusedKeys(value, key)
		}
		c.unused.add(unused)
		return text, "", json.Unmarshal(raw, &text)
	case ok || object == nil:
		return "", fmt.Sprintf("but %.40s", cmp.Or(string(raw), "null")), nil
	}
	for i, key := range keys {
		keys[i] = fmt.Sprintf("%.40q", key)
	}
	return "", fmt.Sprintf("its keys are %.200s: rename the one with the text", strings.Join(keys, ", ")), nil
}

func isTextKey(key string) bool { return strings.EqualFold(strings.TrimSpace(key), chat.FormText) }

func hasTextKey(keys []string) bool { return slices.ContainsFunc(keys, isTextKey) }
