package source

import (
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
)

// chats converts files of chats. It returns two parts for training, and two more if files are held out.
func (f *Files) chats(ctx context.Context, s *Set) (parts []data.Part, err error) {
	r, err := newChatReader(f.Parent, f.Context)
	if err != nil {
		return nil, err
	}
	lists, rest, err := gatherChats(f.Paths)
	if err != nil {
		return nil, err
	}
	for i, paths := range lists {
		tokens, lengths := newSpool(ctx), newSpool(ctx)
		err := r.read(ctx, paths, func(sample chat.Sample) error { return writeSample(tokens, lengths, sample) })
		parts = append(parts, tokens.input(paths[0]).Part, lengths.input(paths[0]).Part)
		if err != nil {
			for _, p := range parts {
				p.Close()
			}
			return nil, err
		}
		if i == 0 { // held-out chats don't shape the model
			s.Contents, s.chat = r.contents(), r.usage()
		}
	}
	s.Notes = append(s.Notes, r.notes()...)
	s.noteSkipped(f.Paths[0], rest)
	return parts, nil
}

func writeSample(tokens, lengths *spool, s chat.Sample) error {
	marked := make([]uint32, len(s.IDs))
	for i, id := range s.IDs {
		if marked[i] = uint32(id); s.Learned[i] {
			marked[i] |= data.Learned
		}
	}
	if err := binary.Write(tokens, binary.LittleEndian, marked); err != nil {
		return err
	}
	return binary.Write(lengths, binary.LittleEndian, uint32(len(marked)))
}

// IsChat reports whether the files at paths hold chats rather than plain texts.
func IsChat(paths []string) bool {
	lists, _, err := gatherChats(paths)
	if err != nil {
		return false
	}
	_, head, err := peek(lists[0][0])
	return err == nil && hasChats(string(head))
}

// IsRecords reports whether the files at paths are meant to hold JSON records, valid or not.
func IsRecords(paths []string) bool {
	if len(paths) == 0 {
		return false
	}
	lists, _, err := gatherChats(paths)
	if err != nil {
		return false
	}
	_, head, err := peek(lists[0][0])
	return err == nil && meantAsJSON(lists[0][0], string(head))
}

// chatKeys matches the JSON keys of a chat. It works on a partial record, so it also recognizes a damaged or very long
// chat.
var chatKeys = regexp.MustCompile(`[{,\s]"(messages|conversations|prompt|completion|instruction)"\s*:\s*["\[]`)

// hasChats reports whether a file that starts with head holds chats.
func hasChats(head string) bool {
	if pythonDict.MatchString(head) { // reading it as chats says what is wrong
		return chatKeys.MatchString(strings.ReplaceAll(head, "'", `"`))
	}
	if json, _ := isJSON(head); !json {
		return false
	}
	var first chat.Record
	in := input{data.Part{Bytes: []byte(head)}, int64(len(head))}
	_ = in.eachRecord(func(_ int64, value []byte) error { // errors are reported when the file is read
		first, _ = chat.Parse(value)
		return errors.New("one is enough")
	})
	return first.Form != chat.FormText && chatKeys.MatchString(head)
}

// heldOutSuffix matches the suffix that marks a held-out file, such as "-held" in log-held.jsonl.
var heldOutSuffix = regexp.MustCompile(`(?i)[-_.](held|held[-_]?out|val|valid|validation|dev|eval|test)(\.|$)`)

// gatherChats returns the list of training files, followed by that of the held-out files if there are any.
func gatherChats(paths []string) (lists [][]string, rest []string, err error) {
	all, held, rest, err := gather(paths)
	if err != nil {
		return nil, nil, err
	}
	names := map[string]bool{}
	for _, path := range all {
		names[filepath.Base(path)] = true
	}
	var train []string
	for _, path := range slices.Concat(all, held) {
		name := filepath.Base(path)
		switch twin := heldOutSuffix.ReplaceAllString(name, "$2"); {
		case !slices.Contains(paths, path) && isBesideChats(path):
			rest = append(rest, path)
			held = slices.DeleteFunc(held, func(p string) bool { return p == path })
		case slices.Contains(held, path):
		case twin != name && names[twin]:
			held = append(held, path)
		default:
			train = append(train, path)
		}
	}
	switch {
	case len(train) == 0:
		return nil, nil, fmt.Errorf("data: %s has no JSON files: %s", paths[0], onePerLine)
	case len(held) == 0:
		return [][]string{train}, rest, nil
	}
	return [][]string{train, held}, rest, nil
}

// isBesideChats reports whether a file in a folder is clearly not meant to hold chats, such as a README or a picture.
func isBesideChats(path string) bool {
	is, head, err := peek(path)
	json, _ := isJSON(string(head))
	return err == nil && (is.media || is.plain && !json && filepath.Ext(path) != ".jsonl")
}
