package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"shoal/internal/chat"
	"shoal/internal/data"
)

// A chatReader turns files of chats into samples that fit the context, and keeps track of what it finds.
type chatReader struct {
	template *chat.Template
	context  int

	in     *input // the current file
	offset int64  // of the current record
	form   string // of the current file

	forms   []string // of all files
	records int
	system  string // the system text that all chats so far share
	longest int    // the context that the longest sample needs
	filled  int    // records with a text or an answer that is not empty
	unused  unusedKeys

	unanswered, empty, rewritten, cut, tooLong tally
}

// A tally counts the chats that meet some condition, such as being too long.
type tally struct {
	n     int
	first string // the file and line of the first such chat
}

func newChatReader(parent fs.FS, context int) (*chatReader, error) {
	if parent == nil {
		return nil, errors.New("data: chats need a tokenizer: set model.from to a pretrained model that has one")
	}
	if context < 1 {
		return nil, fmt.Errorf("data: model.context is %d: a sample has at least 1 token", context)
	}
	if bytes, err := learnedBytes(parent); err != nil || bytes {
		return nil, cmp.Or(err, errors.New("model.from: this model reads bytes and has no token to end an answer, "+
			"so it can't learn chats: start from a pretrained model, or give the data as text:FILE"))
	}
	template, err := chat.Load(parent)
	if err != nil {
		return nil, fmt.Errorf("model.from: %w", err)
	}
	return &chatReader{template: template, context: context, unused: unusedKeys{}}, nil
}

// read passes the samples of the files to emit. It is an error if there are none.
func (r *chatReader) read(ctx context.Context, paths []string, emit func(chat.Sample) error) error {
	before, found := *r, false
	for _, path := range paths {
		if err := r.readFile(ctx, path, func(s chat.Sample) error { found = true; return emit(s) }); err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
	}
	switch {
	case r.empty.n > before.empty.n && r.filled == before.filled:
		return fmt.Errorf("data: %s: every answer is empty, so the model would learn to say nothing: fill them in", paths[0])
	case found:
		return nil
	case r.tooLong.n > before.tooLong.n:
		return fmt.Errorf("data: %s: no answer begins within model.context, which is %d: set it to %d",
			paths[0], r.context, r.longest)
	case r.unanswered.n > before.unanswered.n:
		return fmt.Errorf("data: %s: no chat has an answer to learn: add messages with the role assistant", paths[0])
	}
	return fmt.Errorf("data: %s: it has no chats: %s", paths[0], onePerLine)
}

func (r *chatReader) readFile(ctx context.Context, path string, emit func(chat.Sample) error) (err error) {
	if r.in, err = openText(ctx, path); err != nil {
		return err
	}
	defer r.in.Close()
	r.form = ""
	return r.in.eachRecord(func(offset int64, value []byte) error {
		r.offset = offset
		samples, err := r.samples(value)
		for i := 0; i < len(samples) && err == nil; i++ {
			err = emit(samples[i])
		}
		return cmp.Or(err, ctx.Err())
	})
}

// samples returns the samples of one record.
func (r *chatReader) samples(value []byte) ([]chat.Sample, error) {
	record, err := chat.Parse(value)
	if err != nil {
		return nil, err
	}
	if r.form = cmp.Or(r.form, record.Form); record.Form != r.form {
		return nil, fmt.Errorf("it has %s, but the lines before have %s: use one form per file", record.Form, r.form)
	}
	if !slices.Contains(r.forms, r.form) {
		r.forms = append(r.forms, r.form)
	}
	if r.records++; r.records == 1 {
		r.system = record.System()
	} else if r.system != record.System() {
		r.system = ""
	}
	r.inspect(record)
	if record.Form == chat.FormText {
		return r.splitText(record.Text), nil
	}
	samples, err := r.template.Samples(record)
	if err != nil {
		return nil, err
	}
	return r.fit(samples), nil
}

// inspect looks for what the user may have overlooked in a record.
func (r *chatReader) inspect(record chat.Record) {
	for _, key := range r.template.UnusedKeys(record) {
		r.unused.add(key)
	}
	all, empty := record.Answers()
	if empty > 0 {
		r.count(&r.empty)
	}
	if all > empty || record.Text != "" {
		r.filled++
	}
}

// splitText cuts a text into as many samples as it needs. All of its tokens are learned.
func (r *chatReader) splitText(text string) (samples []chat.Sample) {
	t := r.template.Tokenizer
	ids := slices.Concat(t.Prefix(), t.Encode(text), endOfText(t))
	r.longest = max(r.longest, len(ids)-1)
	for len(ids) > 1 {
		n := min(len(ids), r.context+1)
		samples = append(samples, chat.Sample{IDs: ids[:n], Learned: slices.Repeat([]bool{true}, n)})
		ids = ids[n-1:]
	}
	return samples
}

// fit cuts the samples of one chat to the context, and drops those that are left with nothing to learn.
func (r *chatReader) fit(samples []chat.Sample) (kept []chat.Sample) {
	needed := 0
	for _, s := range samples {
		needed = max(needed, len(s.IDs)-1) // the last token is only predicted
		n := min(len(s.IDs), r.context+1)
		for n > 1 && !s.Learned[n-1] {
			n--
		}
		if n > 1 {
			kept = append(kept, chat.Sample{IDs: s.IDs[:n], Learned: s.Learned[:n]})
		}
	}
	r.longest = max(r.longest, needed)
	switch {
	case len(samples) == 0:
		r.count(&r.unanswered)
	case len(kept) == 0:
		r.count(&r.tooLong)
	case needed > r.context:
		r.count(&r.cut)
	}
	if len(kept) > 1 {
		r.count(&r.rewritten)
	}
	return kept
}

// count adds the current record to t.
func (r *chatReader) count(t *tally) {
	if t.n++; t.n == 1 {
		t.first = fmt.Sprintf("line %d of %s", r.in.lineAt(r.offset), r.in.Path)
	}
}

// hasChats reports whether any record was a chat rather than a plain text.
func (r *chatReader) hasChats() bool { return !slices.Equal(r.forms, []string{chat.FormText}) }

// contents describes the records for the user.
func (r *chatReader) contents() string {
	if !r.hasChats() {
		return "texts, learned in full"
	}
	return "chats as " + strings.Join(r.forms, " and ")
}

// maxSystem limits the size of the saved system text, because every peer receives it with the run's description.
const maxSystem = 32 << 10

// usage returns what users of the trained model must know, or nil if there were no chats.
func (r *chatReader) usage() *data.Chat {
	if !r.hasChats() {
		return nil
	}
	t := r.template
	c := &data.Chat{EndID: t.End, EndToken: t.Tokenizer.Token(t.End)}
	if len(r.system) <= maxSystem {
		c.System = r.system
	}
	if t.Default {
		c.Template = t.Source
	}
	return c
}

func (r *chatReader) notes() (notes []string) {
	add := func(t tally, what, why string) {
		if t.n > 0 {
			notes = append(notes, fmt.Sprintf("%s %d of %d chats, first at %s: %s", what, t.n, r.records, t.first, why))
		}
	}
	limit := fmt.Sprintf("model.context, which is %d (%d would fit all)", r.context, r.longest)
	add(r.cut, "cut off the end of", "longer than "+limit)
	add(r.tooLong, "left out", "no answer begins within "+limit)
	add(r.unanswered, "left out", "no answer from the assistant")
	add(r.rewritten, "made several samples from", "the chat template rewrites earlier answers")
	add(r.empty, "found an empty answer in", "the model learns to say nothing there")
	notes = append(notes, r.unused.notes("move it into a prompt or an answer")...)
	if len(r.system) > maxSystem {
		notes = append(notes, "the system text has more than 32 KiB, so it is not stored with the model")
	}
	if r.template.Default && r.hasChats() {
		notes = append(notes, `the model has no chat template, so it learns a plain one with "User:" and "Assistant:"`)
	}
	return notes
}
