package source

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"shoal/internal/chat"
	"shoal/internal/data"
	"shoal/internal/table"
)

// chats converts files of chats. It returns two parts for training, and two more if files are held out.
func (f *Files) chats(ctx context.Context, s *Set) ([]data.Part, error) {
	r, err := f.newChatReader()
	if err != nil {
		return nil, err
	}
	files, err := f.gatherChats()
	if err != nil {
		return nil, err
	}
	c, err := f.tokenize(ctx, slices.Concat(files.train, files.held),
		fmt.Sprint(len(files.train), r.template.Default, r.template.Source),
		func() (*converted, error) { return r.readAll(ctx, files) })
	if err != nil {
		return nil, err
	}
	parts := c.addTo(s)
	if c.HasChats {
		s.Notes = append(s.Notes, r.templateNotes()...)
	}
	s.noteSplit(f, append(files.notes(), c.Split...))
	s.noteSkipped(f.Paths[0], files.rest)
	return parts, nil
}

func (r *chatReader) readAll(ctx context.Context, files *selection) (c *converted, err error) {
	c = new(converted)
	var seen overlap
	var firstHeld int
	for i, paths := range [][]string{files.train, files.held} {
		if len(paths) == 0 || err != nil {
			break
		}
		tokens, lengths := newSpool(ctx), newSpool(ctx)
		firstHeld = len(seen)
		err = r.read(ctx, paths, func(sample chat.Sample) error { return writeSample(tokens, lengths, &seen, sample) })
		c.parts = append(c.parts, tokens.input(paths[0]), lengths.input(paths[0]))
		if i == 0 { // held-out chats don't shape the model
			c.Contents, c.Chat, firstHeld = r.contents(), r.usage(), data.TrainingChats(len(seen))
		}
	}
	if err = cmp.Or(err, r.bad.check()); err != nil {
		c.close()
		return nil, err
	}
	c.Notes, c.Split, c.HasChats = r.allNotes(), seen.notes(firstHeld, "chats"), r.hasChats()
	c.Longest, c.Bound = r.longest, r.longest > r.Context || r.failed
	return c, nil
}

func writeSample(tokens, lengths *spool, seen *overlap, s chat.Sample) error {
	b := make([]byte, 0, 4*len(s.IDs))
	for i, id := range s.IDs {
		marked := uint32(id)
		if s.Learned[i] {
			marked |= data.Learned
		}
		b = binary.LittleEndian.AppendUint32(b, marked)
	}
	seen.add(b)
	if _, err := tokens.Write(b); err != nil {
		return err
	}
	return binary.Write(lengths, binary.LittleEndian, uint32(len(s.IDs)))
}

// IsChat reports whether the files at paths hold chats rather than plain texts.
func IsChat(paths []string) bool {
	files, err := (&Files{Paths: paths}).gatherChats()
	if err != nil {
		return false
	}
	if form := tableForm(files.train[0], chat.Parser{}); form != nil {
		return form[0] != chat.FormText && mostlyRecords(slices.Concat(files.train, files.held, files.rest))
	}
	_, head, err := peek(files.train[0])
	return err == nil && hasChats(string(head))
}

// IsRecords reports whether the files at paths are meant to hold records, valid or not.
func IsRecords(paths []string) bool {
	if len(paths) == 0 {
		return false
	}
	files, err := (&Files{Paths: paths}).gatherChats()
	return err == nil && holdsRecords(files.train[0])
}

// holdsRecords reports whether a file is a table, or is meant to be JSON.
func holdsRecords(path string) bool {
	_, head, err := peek(path)
	return err == nil && (meantAsJSON(path, string(head)) || tableFormat(path, knows(chat.Parser{})) != table.None)
}

// chatKeys matches the JSON keys of a chat. It works on a partial record, so it also recognizes a damaged or very long
// chat.
var chatKeys = regexp.MustCompile(`[{,\s]"(messages|conversations|prompt|completion|instruction)"\s*:\s*["\[]`)

// hasChats reports whether a file that starts with head holds chats as JSON.
func hasChats(head string) bool {
	if pythonDict.MatchString(head) { // reading it as chats says what is wrong
		return chatKeys.MatchString(strings.ReplaceAll(head, "'", `"`))
	}
	if json, _ := isJSON(head); !json {
		return false
	}
	var first chat.Record
	file := recordFile{input: &input{data.Part{Bytes: []byte(head)}, int64(len(head))}, limit: maxRecord}
	file.each(context.Background(), func(_ int, value []byte, bad error) error { // reading reports any error
		if bad != nil {
			return nil
		}
		first, _ = chat.Parser{}.Parse(value)
		return errors.New("one is enough")
	})
	return first.Form != chat.FormText && (first.Form != "" || chatKeys.MatchString(head))
}

// heldOutSuffix matches the suffix that marks a held-out file, such as "-held" in log-held.jsonl.
var heldOutSuffix = regexp.MustCompile(`(?i)[-_.](held|held[-_]?out|val|valid|validation|dev|eval|test)(\.|$)`)

// gatherChats is like gather, but leaves out what lies beside the chats in a folder.
func (f *Files) gatherChats() (*selection, error) {
	s, err := gatherPairs(f.Paths)
	if err != nil {
		return nil, err
	}
	names := map[string]bool{}
	for _, path := range s.train {
		names[filepath.Base(path)] = true
	}
	all := slices.Concat(s.train, s.held)
	beside, held := f.besideChats(all), s.held
	s.train = nil
	for _, path := range all {
		name := filepath.Base(path)
		switch twin := heldOutSuffix.ReplaceAllString(name, "$2"); {
		case beside[path]:
			s.rest = append(s.rest, path)
			held = slices.DeleteFunc(held, func(p string) bool { return p == path })
		case slices.Contains(held, path):
		case twin != name && names[twin]:
			held = append(held, path)
		default:
			s.train = append(s.train, path)
		}
	}
	if s.held = held; len(s.train) == 0 {
		return nil, fmt.Errorf("data: %s has no JSON files and no tables: %s", f.Paths[0], onePerLine)
	}
	if !f.legacy {
		s.splitUnpaired(false)
	}
	return s, nil
}

// besideChats returns the files from folders that are clearly not meant to hold chats, such as a README or a picture.
// Beside chats as JSON, a text is never a table. Beside tables, other JSON only describes them.
func (f *Files) besideChats(paths []string) map[string]bool {
	var tables, others []string
	beside, anyJSON := map[string]bool{}, false
	for _, path := range paths {
		is, head, err := peek(path)
		json, texts := isJSON(string(head))
		switch {
		case slices.Contains(f.Paths, path) || err != nil:
		case is.media:
			beside[path] = true
		case is.plain && !json && filepath.Ext(path) != ".jsonl":
			if beside[path] = true; tableFormat(path, knows(f.parser())) != table.None {
				tables = append(tables, path)
			}
		case is.table != table.None:
			tables = append(tables, path)
		case texts || hasChats(string(head)) || filepath.Ext(path) == ".jsonl":
			anyJSON = true
		case json:
			others = append(others, path)
		}
	}
	if !anyJSON && len(tables) > 0 {
		for _, path := range others {
			beside[path] = true
		}
		for _, path := range tables {
			beside[path] = false
		}
	}
	return beside
}
