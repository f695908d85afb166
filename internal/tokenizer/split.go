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
		return t.addSplit(cmp.Or(s.Pattern.Regex, regexp2.Escape(s.Pattern.String)), s.Behavior, s.Invert)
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

// addPattern adds a step that splits the text before and after each match.
func (t *Tokenizer) addPattern(pattern string) error { return t.addSplit(pattern, "Isolated", false) }

// addSplit adds a step that cuts the text into delimiters and the stretches between them. The delimiters are the
// matches of pattern or, with invert, all the rest. behavior says what becomes of them. Tokenizers' patterns use
// lookahead, which the standard regexp package lacks.
func (t *Tokenizer) addSplit(pattern, behavior string, invert bool) error {
	removes, merges := behavior == "Removed", behavior == "MergedWithPrevious"
	if !removes && !merges && behavior != "Isolated" {
		return unsupported("pre_tokenizer Split with the behavior", behavior)
	}
	re, err := regexp2.Compile(pattern, regexp2.Multiline, regexp2.OptionMaxBacktrackingStackSize(-1))
	// regexp2 would mistake intersections and POSIX classes for plain characters.
	if err != nil || strings.Contains(pattern, "&&") || strings.Contains(pattern, "[[:") {
		return unsupported("pre_tokenizer Split with the pattern", pattern)
	}
	t.splitters = append(t.splitters, func(words []string, text string, _ position) []string {
		matches, _ := re.FindAllStringIndex(text, -1) // only a limit on time or stack could make it fail
		done, open := 0, false                        // open: the last word can take a delimiter
		cut := func(end int, delimiter bool) {
			switch {
			case end == done:
				return
			case delimiter && removes:
			case delimiter && merges && open:
				words[len(words)-1] += text[done:end]
			default:
				words = append(words, text[done:end])
			}
			done, open = end, !delimiter
		}
		for _, match := range matches {
			cut(match[0], invert)
			cut(match[1], !invert)
			if match[0] == match[1] && !invert { // an empty delimiter still closes the word
				open = false
			}
		}
		cut(len(text), invert)
		return words
	})
	return nil
}
