package tokenizer

import (
	"cmp"
	"strings"

	"github.com/dlclark/regexp2/v2"
)

// A splitter is one step of the pre-tokenizer. It appends the pieces of text to words.
type splitter func(words []string, text string, at position) []string

// gpt2Pattern is the pattern that the ByteLevel step implies.
const gpt2Pattern = `'s|'t|'re|'ve|'m|'ll|'d| ?\p{L}+| ?\p{N}+| ?[^\s\p{L}\p{N}]+|\s+(?!\S)|\s+`

// words cuts text into the pieces within which tokens are merged.
func (t *Tokenizer) words(text string, first position) []string {
	words := []string{text}
	for _, split := range t.splitters {
		pieces, at := make([]string, 0, len(words)), first
		for _, word := range words {
			pieces, at = split(pieces, word, at), afterCut
		}
		words = pieces
	}
	return words
}

func (t *Tokenizer) addSplitter(s *step) error {
	switch s.Type {
	case "ByteLevel":
		return t.addByteLevel(s)
	case "Metaspace":
		return t.addMetaspace(s)
	case "Digits":
		if s.IndividualDigits {
			return t.addPattern(`\p{N}`)
		}
		return t.addPattern(`\p{N}+`)
	case "Split":
		if s.Behavior != "Isolated" { // "invert" has no effect on this behavior
			return unsupported("pre_tokenizer Split with the behavior", s.Behavior)
		}
		return t.addPattern(cmp.Or(s.Pattern.Regex, regexp2.Escape(s.Pattern.String)))
	}
	return unsupported("pre_tokenizer", s.Type)
}

func (t *Tokenizer) addByteLevel(s *step) error {
	if !isFalse(s.AddPrefixSpace) {
		t.addRewrite(func(text string, at position) string {
			if at == continued {
				return text
			}
			return " " + strings.TrimPrefix(text, " ")
		})
	}
	if !isFalse(s.UseRegex) {
		if err := t.addPattern(gpt2Pattern); err != nil {
			return err
		}
	}
	t.addRewrite(func(text string, _ position) string { return spellBytes(text) })
	return nil
}

func (t *Tokenizer) addMetaspace(s *step) error {
	scheme, space := s.prependScheme(), s.Replacement
	if scheme != "always" && scheme != "first" && scheme != "never" {
		return unsupported("prepend_scheme", scheme)
	}
	t.addRewrite(func(text string, at position) string {
		text = strings.ReplaceAll(text, " ", space)
		if scheme == "always" && at != continued || scheme == "first" && at == atStart {
			return space + strings.TrimPrefix(text, space)
		}
		return text
	})
	if isFalse(s.Split) {
		return nil
	}
	return t.addPattern(regexp2.Escape(space) + "[^" + regexp2.Escape(space) + "]*")
}

// addRewrite adds a step that changes each word.
func (t *Tokenizer) addRewrite(rewrite normalizer) {
	t.splitters = append(t.splitters, func(words []string, text string, at position) []string {
		return append(words, rewrite(text, at))
	})
}

// addPattern adds a step that splits the text before and after each match. Tokenizers' patterns use lookahead, which
// the standard regexp package lacks.
func (t *Tokenizer) addPattern(pattern string) error {
	re, err := regexp2.Compile(pattern, regexp2.Multiline, regexp2.OptionMaxBacktrackingStackSize(-1))
	// regexp2 would mistake intersections and POSIX classes for plain characters.
	if err != nil || strings.Contains(pattern, "&&") || strings.Contains(pattern, "[[:") {
		return unsupported("pre_tokenizer Split with the pattern", pattern)
	}
	t.splitters = append(t.splitters, func(words []string, text string, _ position) []string {
		matches, _ := re.FindAllStringIndex(text, -1) // only a limit on time or stack could make it fail
		done := 0
		for _, match := range matches {
			for _, cut := range match {
				if cut > done {
					words, done = append(words, text[done:cut]), cut
				}
			}
		}
		if done < len(text) {
			words = append(words, text[done:])
		}
		return words
	})
	return nil
}
