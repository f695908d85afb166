package source

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"shoal/internal/data"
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

// A tokenWriter writes documents as little-endian 32-bit ids. Each ends with the model's end-of-text token.
type tokenWriter struct {
	w io.Writer
	t *tokenizer.Tokenizer
}

func (w tokenWriter) add(document io.Reader) error {
	write := func(ids []int32) error { return binary.Write(w.w, binary.LittleEndian, ids) }
	if err := write(w.t.Prefix()); err != nil {
		return err
	}
	if err := w.t.EncodeReader(document, write); err != nil {
		return err
	}
	return write(endOfText(w.t))
}

// endOfText returns the ids that separate documents.
func endOfText(t *tokenizer.Tokenizer) []int32 {
	if id, ok := t.EOS(); ok {
		return []int32{id}
	}
	return t.Encode("\n\n")
}

// muchText is the size in bytes above which a text takes more than a few seconds to tokenize.
const muchText = 8 << 20

// announceTokenizing tells the user if tokenizing will be slow. Errors are reported when the files are read.
func (f *Files) announceTokenizing() {
	if f.Notice == nil || f.tokenizer == nil && f.Kind != "chat" {
		return
	}
	train, held, _, _ := gather(f.Paths)
	size := int64(0)
	for _, path := range slices.Concat(train, held) {
		if st, err := os.Stat(path); err == nil {
			size += st.Size()
		}
	}
	if size >= muchText {
		f.Notice(fmt.Sprintf("tokenizing %d MiB, which takes a while", size>>20))
	}
}
