//go:build !js

package modeldir

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing/fstest"

	"shoal/internal/chat"
	"shoal/internal/data"
	"shoal/internal/modelfile"
	"shoal/internal/pretrained"
	"shoal/internal/tokenizer"
)

// A speech is how a language model reads and writes text.
type speech struct {
	tokenizer *tokenizer.Tokenizer
	template  *chat.Template // nil if it only continues texts
	system    string
	ends      []int32 // the usual one comes first
}

// readSpeech reads it from a model's files. trained describes the chats that the model has learned, and may be nil.
func readSpeech(files map[string][]byte, trained *data.Chat) (s speech, err error) {
	folder := fstest.MapFS{}
	for name, content := range files {
		folder[name] = &fstest.MapFile{Data: content}
	}
	if s.template, err = chat.Load(folder); errors.Is(err, chat.ErrNoTemplate) {
		s.tokenizer, err = tokenizer.Load(folder)
	} else if err == nil {
		s.tokenizer, s.ends = s.template.Tokenizer, []int32{s.template.End}
		if s.template.Default {
			s.template = nil
		}
	}
	if err != nil {
		return s, err
	}
	if trained != nil {
		s.system = trained.System
	}
	others, err := endTokens(files)
	for _, id := range others {
		if !slices.Contains(s.ends, id) && s.tokenizer.Token(id) != "" {
			s.ends = append(s.ends, id)
		}
	}
	return s, err
}

// example returns a prompt of a chat model.
func (s speech) example() (string, error) {
	return s.template.PromptText([]chat.Message{{Role: "user", Content: "Hello"}})
}

// modelfile returns a Modelfile for the weights in from. start is what ollama puts before each prompt by itself.
func (s speech) modelfile(from, start string, context int) (file []byte, notes []string, err error) {
	m := modelfile.Model{From: from, Context: context, System: s.system}
	for _, id := range s.ends {
		m.Stops = append(m.Stops, s.tokenizer.Token(id))
	}
	if s.template != nil {
		strip := stripper(s.tokenizer)
		m.Prompt = func(messages []chat.Message) (string, error) {
			text, err := s.template.PromptText(messages)
			return strip(strings.TrimPrefix(text, start)), err
		}
	}
	return modelfile.Write(m)
}

// stripper returns a function that removes the white space which added tokens swallow. ollama would make tokens of it.
func stripper(t *tokenizer.Tokenizer) func(string) string {
	var before, after []string
	for _, token := range t.Added() {
		if token.LStrip {
			before = append(before, regexp.QuoteMeta(token.Content))
		}
		if token.RStrip {
			after = append(after, regexp.QuoteMeta(token.Content))
		}
	}
	return func(text string) string {
		if len(before) > 0 {
			text = regexp.MustCompile(`\s+(`+strings.Join(before, "|")+`)`).ReplaceAllString(text, "$1")
		}
		if len(after) > 0 {
			text = regexp.MustCompile(`(`+strings.Join(after, "|")+`)\s+`).ReplaceAllString(text, "$1")
		}
		return text
	}
}

// addModelfile gives a whole chat model a Modelfile. A failure is only told, since the model is worth saving anyway.
func (c *companions) addModelfile(notice func(string)) {
	if !c.chats || c.layout != wholeLayout {
		return
	}
	files := maps.Clone(c.files)
	files[pretrained.ConfigFile] = c.config.encode()
	s, err := readSpeech(files, c.trained)
	if err == nil && s.template != nil {
		start := ""
		if prefix := s.tokenizer.Prefix(); len(prefix) > 0 {
			start = s.tokenizer.Token(prefix[0])
		}
		var file []byte
		if file, _, err = s.modelfile(".", start, 0); err == nil {
			c.files[modelfileName] = append([]byte(folderAdvice), file...)
		}
	}
	if err != nil {
		notice(fmt.Sprintf("the model gets no %s: %v", modelfileName, err))
	}
}

const folderAdvice = "# ollama reads only some architectures from a folder like this one.\n" +
	"# If it refuses this one or fails to run it, make a GGUF file with `shoal export`.\n"
