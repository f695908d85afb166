package runfile

import (
	"bytes"
	"errors"
	"io"
	"regexp"
	"slices"
	"sort"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"shoal/internal/setting"
)

// syntaxFault explains why file is not valid YAML. It looks for common mistakes first, and falls back on the parser's
// message.
func syntaxFault(file []byte, err error) *Fault {
	if bytes.ContainsFunc(file, func(r rune) bool { return r < ' ' && !strings.ContainsRune("\t\n\r\f\x1b", r) }) {
		return &Fault{Problem: "this is not a run file: it isn't text; " + dataHint}
	}
	problem := parserMessage(err)
	escape := strings.Contains(problem, "escape character") || strings.Contains(problem, "hexdecimal")
	ours := false
	for i, line := range strings.Split(string(file), "\n") {
		rest := strings.TrimLeft(line, " ")
		switch {
		case !utf8.ValidString(line):
			return &Fault{Line: i + 1, Problem: "this isn't UTF-8, save the file in that encoding"}
		case strings.HasPrefix(rest, "```"):
			return &Fault{Line: i + 1, Problem: "a Markdown fence (```) is not YAML, remove it at both ends"}
		case strings.HasPrefix(rest, "//"):
			return &Fault{Line: i + 1, Problem: "a comment begins with #, not with //"}
		case strings.HasPrefix(rest, "\t"):
			return &Fault{Line: i + 1, Problem: "tabs are not allowed, indent with spaces"}
		case escape && strings.Contains(line, `"`) && strings.Contains(line, `\`):
			return &Fault{Line: i + 1, Problem: backslash}
		}
		key, _, _ := strings.Cut(strings.Trim(line, "{\" \r"), ":")
		ours = ours || slices.Contains(sections(), strings.Trim(key, `" `))
	}
	if !ours {
		return &Fault{Problem: "this is not a run file: it has none of " + strings.Join(sections(), ", ") + "; " + dataHint}
	}
	lines := bytes.SplitAfter(file, []byte("\n"))
	first := sort.Search(len(lines)-1, func(i int) bool { // the parser often reports too early a line
		return parserMessage(decode(bytes.Join(lines[:i+1], nil))) == problem
	})
	return &Fault{Line: first + 1, Problem: "check the indentation, quotes, brackets and colons (" + problem + ")"}
}

// decode reads all documents of a file.
func decode(file []byte) error {
	d := yaml.NewDecoder(bytes.NewReader(file))
	for {
		switch err := d.Decode(new(yaml.Node)); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
	}
}

// parserMessage returns the YAML parser's message without its line number.
func parserMessage(err error) string {
	if err == nil {
		return ""
	}
	text, _, _ := strings.Cut(strings.TrimPrefix(err.Error(), "yaml: "), "\n")
	if line, rest, ok := strings.Cut(text, ": "); ok && strings.HasPrefix(line, "line ") {
		return rest
	}
	return text
}

// syntaxSpaces matches Unicode spaces in positions where YAML needs ASCII spaces.
var syntaxSpaces = regexp.MustCompile(`(?m)^\p{Zs}+|\p{Zs}*[:,{]\p{Zs}*`)

// asciiSpaces replaces the special spaces in text copied from a web page, such as the no-break space.
func asciiSpaces(file []byte) []byte {
	return syntaxSpaces.ReplaceAllFunc(file, func(found []byte) []byte {
		return bytes.Map(func(r rune) rune {
			if unicode.IsSpace(r) {
				return ' '
			}
			return r
		}, found)
	})
}

// dataHint is for users who pass their training data in place of a run file.
const dataHint = setting.TrainingFiles

// backslash explains what is wrong with "C:\data".
const backslash = `in double quotes a \ begins a special character, use single quotes`
