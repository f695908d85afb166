package chat

// This file makes the Go Jinja library behave like the Jinja environment in Hugging Face's transformers.

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/ardanlabs/jinja"
)

const stringLiteral = `'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*"`

var (
	tagPattern = regexp.MustCompile(
		`(?s)\{#.*?#\}|\{\{(?:` + stringLiteral + `|[^'"])*?\}\}|\{%(?:` + stringLiteral + `|[^'"])*?%\}`)
	literalOrToJSON = regexp.MustCompile(`(?s)` + stringLiteral + `|\|\s*tojson\b`)
	escapePattern   = regexp.MustCompile(`\\(?:u[[:xdigit:]]{4}|U[[:xdigit:]]{8}|x[[:xdigit:]]{2}|.)`)
)

func compile(source string, legacy bool) (t *jinja.Template, err error) {
	defer templateError(&err)
	source = strings.TrimSuffix(strings.ReplaceAll(source, "\r\n", "\n"), "\n") // as Jinja does
	if !legacy {
		if source, err = guard(source); err != nil {
			return nil, err
		}
	}
	var adapted strings.Builder
	done := 0
	for _, at := range tagPattern.FindAllStringIndex(source, -1) {
		tag := literalOrToJSON.ReplaceAllStringFunc(source[at[0]:at[1]], adaptTerm)
		if at[0] == done {
			// The library trims the nearest text even if other tags lie in between. Give it a space to trim instead.
			tag = " " + tag[:2] + "-" + strings.TrimPrefix(tag[2:], "-")
		}
		adapted.WriteString(source[done:at[0]] + tag)
		done = at[1]
	}
	return jinja.Compile(adapted.String() + source[done:])
}

// adaptTerm replaces the tojson filter with ours. In string literals, it resolves the escape sequences that the library
// doesn't support.
func adaptTerm(term string) string {
	if term[0] == '|' {
		return "| python_json"
	}
	return escapePattern.ReplaceAllStringFunc(term, func(escape string) string {
		switch r, _, _, err := strconv.UnquoteChar(escape, 0); {
		case err != nil || escape == `\n`:
			return escape
		case strings.ContainsRune(`\'"`, r):
			return `\` + string(r)
		default:
			return string(r)
		}
	})
}

func (t *Template) execute(vars map[string]jinja.Value) (text string, err error) {
	defer templateError(&err)
	vars["python_json"] = jinja.NewCallable("tojson", toJSON)
	vars["strftime_now"] = jinja.NewCallable("strftime_now", fixedDate)
	if t.legacy {
		return t.compiled.RenderValues(vars)
	}
	b := newBudget(t.Source, vars)
	b.install(vars)
	if text, err = t.compiled.RenderValues(vars); err == nil && !b.done {
		err = errors.New("it has a tag that Shoal doesn't support")
	}
	return text, err
}

// templateError must be called with defer. It attributes an error, or a panic in the library, to the template.
func templateError(err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("%v", r)
	}
	if *err != nil {
		*err = fmt.Errorf("the chat template fails (%w)", *err)
	}
}

// dateFields holds the parts of the date 26 July 2024, which Llama 3's templates use when they have no clock.
var dateFields = strings.NewReplacer("%Y", "2024", "%y", "24", "%m", "07", "%-m", "7", "%B", "July", "%b", "Jul",
	"%d", "26", "%-d", "26", "%A", "Friday", "%a", "Fri", "%H", "00", "%I", "12", "%M", "00", "%S", "00", "%p", "AM",
	"%%", "%")

// fixedDate stands in for the clock. With the real date, a run's data would change overnight.
func fixedDate(args []jinja.Value, _ map[string]jinja.Value) (jinja.Value, error) {
	if len(args) != 1 || !args[0].IsString() {
		return jinja.None(), errors.New("strftime_now takes a format")
	}
	return jinja.NewString(dateFields.Replace(args[0].AsString())), nil
}
