package tokenizer

import (
	"strings"

	"golang.org/x/text/unicode/norm"
)

type normalizer func(text string, at position) string

func (t *Tokenizer) normalize(text string, at position) string {
	for _, n := range t.normalizers {
		text = n(text, at)
	}
	return text
}

func (t *Tokenizer) addNormalizer(s *step) error {
	var n normalizer
	switch s.Type {
	case "NFC":
		n = func(text string, _ position) string { return nfc(text) }
	case "Prepend":
		n = func(text string, at position) string {
			if at == continued || text == "" {
				return text
			}
			return s.Prepend + text
		}
	case "Replace":
		if s.Pattern.String == "" {
			return unsupported("normalizer Replace with the Regex", s.Pattern.Regex)
		}
		n = func(text string, _ position) string { return strings.ReplaceAll(text, s.Pattern.String, s.Content) }
	default:
		return unsupported("normalizer", s.Type)
	}
	t.normalizers = append(t.normalizers, n)
	return nil
}

// nfc composes characters. It removes the joiners that package norm inserts after every 30 combining marks.
func nfc(text string) string {
	parts := strings.Split(text, norm.GraphemeJoiner)
	for i, part := range parts {
		parts[i] = strings.ReplaceAll(norm.NFC.String(part), norm.GraphemeJoiner, "")
	}
	return strings.Join(parts, norm.GraphemeJoiner)
}
