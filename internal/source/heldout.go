package source

// This file decides by their names which files are held out.

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// A selection is the files of a data set, by their use.
type selection struct {
	train, held, rest []string
	parts             map[string]string // what the name of each file, or else of its folder, says that it is
	unpaired          bool              // the held-out files have no training file with a matching name
}

// partOfPath returns the part that the last of a path's names refers to that refers to any.
func partOfPath(path string) string {
	for _, name := range slices.Backward(strings.Split(filepath.ToSlash(path), "/")) {
		for _, word := range words.FindAllString(name, -1) {
			word = strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(word), "set"), "data")
			if part := cmp.Or(partNames[word], morePartNames[word]); part != "" {
				return part
			}
		}
	}
	return ""
}

// words matches the words of a name, also in faqTest.
var words = regexp.MustCompile(`(?i:h[eo]ld[-_ ]?out)|\p{Lu}?\p{Ll}+|\p{Lu}+`)

// morePartNames are not used to pair names, because that would change which files earlier runs have paired.
var morePartNames = map[string]string{"evaluation": partVal, "held": partVal, "holdout": partVal, "heldout": partVal,
	"hold-out": partVal, "hold_out": partVal, "hold out": partVal, "held-out": partVal, "held_out": partVal,
	"held out": partVal}

// onlyHeldOut matches a name that says nothing but that it is held out, such as validation.jsonl or test-00001.parquet.
var onlyHeldOut = regexp.MustCompile(
	`(?i)^(val|valid|validation|dev|eval|evaluation|test|testing|h[eo]ld[-_ ]?out)([-_ ]?(set|data))?` +
		`([-_]?\d[^.]*)?(\.\w+)*$`)

// splitUnpaired holds out files although no names pair up. Among many texts, a few may have such words in their names
// by chance, so there all must have them.
func (s *selection) splitUnpaired(texts bool) {
	count := map[string]int{}
	for _, path := range s.train {
		if !isDocumentation(path) {
			count[s.parts[path]]++
		}
	}
	if len(s.held) > 0 || texts && (count[partTrain] == 0 || count[""] > 0) {
		return
	}
	is := func(part string) func(string) bool {
		return func(path string) bool {
			return s.parts[path] == part && (count[partTrain] > 0 || onlyHeldOut.MatchString(filepath.Base(path)))
		}
	}
	val, others := partition(s.train, is(partVal))
	test, others := partition(others, is(partTest))
	if !slices.ContainsFunc(others, func(path string) bool { return !isDocumentation(path) }) {
		return
	}
	if s.train, s.held = others, val; val == nil {
		s.held = test
	} else {
		s.rest = append(s.rest, test...)
	}
	s.unpaired = s.held != nil
}

func partition(paths []string, f func(string) bool) (yes, no []string) {
	for _, path := range paths {
		if f(path) {
			yes = append(yes, path)
		} else {
			no = append(no, path)
		}
	}
	return yes, no
}

// notes says what a user might not expect of the files' use.
func (s *selection) notes() (notes []string) {
	if s.unpaired && len(s.held) > 0 {
		notes = append(notes, "held out, as the name says: "+someNames(s.held, ""))
	}
	odd, _ := partition(s.train, func(p string) bool { return s.parts[p] == partVal || s.parts[p] == partTest })
	if odd != nil {
		notes = append(notes, fmt.Sprintf("trained on, although the name suggests held-out data: %s; "+
			"to hold data out, name the files train and val", someNames(odd, "")))
	}
	return notes
}

// someNames lists the first few paths, without the folder that they are in.
func someNames(paths []string, folder string) string {
	const shown = 3
	var names []string
	for _, path := range paths[:min(shown, len(paths))] {
		if inner, ok := strings.CutPrefix(path, folder); ok && folder != "" {
			path = strings.TrimPrefix(inner, string(filepath.Separator))
		}
		names = append(names, path)
	}
	if len(paths) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(paths)-shown)
	}
	return strings.Join(names, ", ")
}

// overlap counts the held-out samples that are training samples too.
type overlap []uint64 // the hash of each sample

var sampleSeed = maphash.MakeSeed()

func (o *overlap) add(sample []byte) { *o = append(*o, maphash.Bytes(sampleSeed, sample)) }

// notes returns a note if any sample from first on is also among those before it.
func (o overlap) notes(first int, what string) []string {
	train := slices.Sorted(slices.Values(o[:first]))
	n := 0
	for _, hash := range o[first:] {
		if _, found := slices.BinarySearch(train, hash); found {
			n++
		}
	}
	if n == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%d of the %d held-out %s are training %[3]s too, so the evaluation will look too good: "+
		"remove the duplicates", n, len(o)-first, what)}
}
