package source

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"shoal/internal/data"
	"shoal/internal/ordered"
	"shoal/internal/tokenizer"
)

// loadTokenizer sets f.tokenizer if the files are texts and the parent has a tokenizer.
func (f *Files) loadTokenizer() (err error) {
	if f.Parent == nil || !isText(f.Kind) {
		return nil
	}
	if bytes, err := learnedBytes(f.Parent); err != nil || bytes {
		return err
	}
	f.tokenizer, err = tokenizer.Load(f.Parent)
	if err == nil || errors.Is(err, fs.ErrNotExist) && f.Vocab == 256 { // only a byte-level model needs no tokenizer
		return nil
	}
	return fmt.Errorf("model.from: %w", err)
}

// learnedBytes reports whether Shoal trained a model with each byte as a token.
func learnedBytes(model fs.FS) (bool, error) {
	var config struct {
		Data data.Identity `json:"shoal_data"`
	}
	if _, err := tokenizer.ReadJSON(model, "config.json", &config); err != nil {
		return false, fmt.Errorf("model.from: %w", err)
	}
	return isText(config.Data.Kind) && !config.Data.Tokenized, nil
}

func isText(kind string) bool { return kind == "text" || kind == "texts" || kind == "jsonl" }

// A tokenWriter turns documents into ids. Each ends with the model's end-of-text token.
type tokenWriter struct {
	t        *tokenizer.Tokenizer
	emit     func(ids []int32) error
	legacy   bool
	complete int // documents that had a special token of their own at the start or the end
	queue    ordered.Queue
}

// tokenWriter returns one that writes little-endian 32-bit ids.
func (f *Files) tokenWriter(w io.Writer) *tokenWriter {
	return &tokenWriter{t: f.tokenizer, legacy: f.legacy,
		emit: func(ids []int32) error { return binary.Write(w, binary.LittleEndian, ids) }}
}

// add tokenizes a document on all cores. Its last ids are emitted by a later add, or by flush.
func (w *tokenWriter) add(document io.Reader) error {
	more, end := w.wrap()
	if err := w.t.Blocks(document, func(size int, encode func() []int32) error {
		return w.queue.Go(size, func() func() error {
			ids := encode()
			return func() error { return more(ids) }
		})
	}); err != nil {
		return err
	}
	return w.queue.Go(0, func() func() error { return end })
}

func (w *tokenWriter) flush() error { return w.queue.Wait(nil) }

// wrap returns the functions that take one document's ids and end it. They put the special tokens around the ids,
// unless the text was formatted with them beforehand.
func (w *tokenWriter) wrap() (more func(ids []int32) error, end func() error) {
	prefix := w.t.Prefix()
	eos, hasEOS := w.t.EOS()
	begins, ends := false, false
	more = func(ids []int32) error {
		if len(prefix) > 0 && len(ids) > 0 {
			if begins = !w.legacy && ids[0] == prefix[0]; !begins {
				ids = append(prefix, ids...)
			}
			prefix = nil
		}
		for _, id := range slices.Backward(ids) {
			if strings.TrimSpace(w.t.Decode([]int32{id})) != "" { // templates put a newline after the end token
				ends = !w.legacy && hasEOS && id == eos
				break
			}
		}
		return w.emit(ids)
	}
	return more, func() error {
		if begins || ends {
			w.complete++
		}
		if ends {
			return nil
		}
		return w.emit(append(prefix, endOfText(w.t)...))
	}
}

func noteComplete(n int) []string {
	if n == 0 {
		return nil
	}
	return []string{fmt.Sprintf("texts that already have the start or the end token get no second one: %d", n)}
}

// endOfText returns the ids that separate documents.
func endOfText(t *tokenizer.Tokenizer) []int32 {
	if id, ok := t.EOS(); ok {
		return []int32{id}
	}
	return t.Encode("\n\n")
}
