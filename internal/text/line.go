package text

import (
	"strings"
	"unicode"
)

// maxLine is the maximum length of a Line in bytes.
const maxLine = 2000

// Line turns s into one harmless line. It removes control characters (and so escape sequences), direction marks and
// invisible characters, and limits the length. All text from other members goes through Line before it reaches a
// terminal, a page, a log or a report.
func Line(s string) string {
	var parts []string
	for line := range strings.Lines(s) {
		if line = strings.TrimSpace(strings.Map(visible, line)); line != "" {
			parts = append(parts, line)
		}
	}
	s = strings.Join(parts, "; ")
	if len(s) > maxLine {
		s = strings.ToValidUTF8(s[:maxLine], "") + "…"
	}
	return s
}

// Lines is like Line, but keeps line breaks and spaces, and has at most n characters.
func Lines(s string, n int) string {
	s = strings.Map(func(r rune) rune {
		if r == '\n' {
			return r
		}
		return visible(r)
	}, strings.ReplaceAll(s, "\r\n", "\n"))
	return Cut(strings.TrimSpace(s), n)
}

// MaxName is the maximum length of a device's name, in characters.
const MaxName = 40

// Name is Line for the name that a device gives itself.
func Name(s string) string { return Cut(Line(s), MaxName) }

// Cut shortens s to at most n characters. If it has to, the last of them is "…".
func Cut(s string, n int) string {
	if r := []rune(s); len(r) > n {
		return string(r[:n-1]) + "…"
	}
	return s
}

func visible(r rune) rune {
	switch {
	case unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp):
		return ' '
	case unicode.Is(unicode.Cf, r):
		return -1
	}
	return r
}
