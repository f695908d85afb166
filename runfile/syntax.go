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
)

// syntax says why a file is no YAML: by what usually spoils one, else in the YAML parser's words.
func syntax(file []byte, err error) *Fault {
	if bytes.ContainsFunc(file, func(r rune) bool { return r < ' ' && !strings.ContainsRune("\t\n\r\f\x1b", r) }) {
		return &Fault{Problem: "this is no run file: it isn't text; files to train on are named by --data"}
	}
	problem := words(err)
	escape := strings.Contains(problem, "escape character") || strings.Contains(problem, "hexdecimal")
	ours := false
	for i, line := range strings.Split(string(file), "\n") {
		rest := strings.TrimLeft(line, " ")
		switch {
		case !utf8.ValidString(line):
			return &Fault{Line: i + 1, Problem: "this isn't UTF-8, save the file in that encoding"}
		case strings.HasPrefix(rest, "```"):
			return &Fault{Line: i + 1, Problem: "a Markdown fence (```), leave out this line and the one at the other end"}
		case strings.HasPrefix(rest, "//"):
			return &Fault{Line: i + 1, Problem: "a comment begins with #, not with //"}
		case strings.HasPrefix(rest, "\t"):
			return &Fault{Line: i + 1, Problem: "a tab, indent with spaces"}
		case escape && strings.Contains(line, `"`) && strings.Contains(line, `\`):
			return &Fault{Line: i + 1, Problem: backslash}
		}
		key, _, _ := strings.Cut(strings.Trim(line, "{\" \r"), ":")
		ours = ours || slices.Contains(sections(), strings.Trim(key, `" `))
	}
	if !ours {
		return &Fault{Problem: "this is no run file: it has none of " + strings.Join(sections(), ", ") + "; files to train on are named by --data"}
	}
	lines := bytes.SplitAfter(file, []byte("\n"))
	first := sort.Search(len(lines)-1, func(i int) bool { // the parser's own number is often that of a line before
		return words(decode(bytes.Join(lines[:i+1], nil))) == problem
	})
	return &Fault{Line: first + 1, Problem: "an indentation, a quote, a bracket or a colon is wrong here (" + problem + ")"}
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

// words are what the YAML parser says, without a line.
func words(err error) string {
	if err == nil {
		return ""
	}
	text, _, _ := strings.Cut(strings.TrimPrefix(err.Error(), "yaml: "), "\n")
	if line, rest, ok := strings.Cut(text, ": "); ok && strings.HasPrefix(line, "line ") {
		return rest
	}
	return text
}

// betweenWords are spaces that YAML wants to be usual ones.
var betweenWords = regexp.MustCompile(`(?m)^\p{Zs}+|\p{Zs}*[:,{]\p{Zs}*`)

// usualSpaces is a file with usual spaces where web pages have others, such as the no-break space.
func usualSpaces(file []byte) []byte {
	return betweenWords.ReplaceAllFunc(file, func(found []byte) []byte {
		return bytes.Map(func(r rune) rune {
			if unicode.IsSpace(r) {
				return ' '
			}
			return r
		}, found)
	})
}

// backslash is what is wrong with "C:\data".
const backslash = `in double quotes a \ begins a special character, use single quotes`
