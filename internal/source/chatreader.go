package source

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"shoal/internal/chat"
	"shoal/internal/data"
	"shoal/internal/ordered"
	"shoal/internal/setting"
	"shoal/internal/text"
)

// A chatReader turns files of chats into samples that fit the context, and keeps track of what it finds.
type chatReader struct {
	*Files
	template *chat.Template
	earlier  *chat.Template // as earlier releases rendered it; nil if there is nothing to compare
	endNote  string

	file *recordFile
	line int    // of the current record
	form string // of the current file

	forms   []string // of all files
	records int
	system  string // the system text that all chats so far share
	longest int    // the context that the longest sample needs
	filled  int    // records with a text or an answer that is not empty
	failed  bool   // a chat has failed, perhaps in a turn that a shorter context would skip
	unused  unusedKeys
	bad     badLines
	tallies []tally
	notes   []string
}

// A tally counts the chats to which a remark applies.
type tally struct {
	chat.Remark
	n     int
	first string // the file and line of the first such chat
}

// The limit of the context is added to the reasons that end in a space.
var (
	cut       = chat.Remark{What: "cut off the end of", Why: "longer than "}
	tooLong   = chat.Remark{What: "left out", Why: "no answer begins within "}
	blank     = chat.Remark{What: "left out", Why: "the question or the answer is empty"}
	rewritten = chat.Remark{What: "made several samples from", Why: "the chat template rewrites earlier turns"}
	empty     = chat.Remark{What: "found an empty answer in", Why: "the model learns to say nothing there"}
	complete  = chat.Remark{What: "added no second special token to", Why: "the text has its own at the start or end"}
	corrected = chat.Remark{What: "corrected the samples of", Why: "earlier releases of Shoal read such records wrongly"}
)

const (
	maxChat  = 4 << 20 // bytes; sixteen times what the longest context holds
	compared = 1000    // records are also read as earlier releases did, to tell the user of any difference
)

func (f *Files) newChatReader() (*chatReader, error) {
	if f.Parent == nil {
		return nil, errors.New("data: chats need a tokenizer: set model.from to a pretrained model that has one")
	}
	if f.Context < 1 {
		return nil, fmt.Errorf("data: model.context is %d: a sample has at least 1 token", f.Context)
	}
	if bytes, err := learnedBytes(f.Parent); err != nil || bytes {
		return nil, cmp.Or(err, errors.New("model.from: this model reads bytes and has no token to end an answer, "+
			"so it can't learn chats: start from a pretrained model, or give the data as text:FILE"))
	}
	r, load := &chatReader{Files: f, bad: badLines{skip: f.SkipBad}}, chat.Load
	if f.legacy {
		load = chat.LoadLegacy
	}
	var err error
	if r.template, err = load(f.Parent); err == nil && !f.legacy {
		err = r.ensureEnd()
		r.earlier, _ = r.template.Legacy() // if they refused it, they made no samples
	}
	if err != nil {
		return nil, fmt.Errorf("model.from: %w", err)
	}
	return r, nil
}

// ensureEnd replaces a template whose answers end with a token that the model can't learn to write. Base models often
// come with the template of their chat version.
func (r *chatReader) ensureEnd() (err error) {
	t := r.template
	if began := r.Began; began != nil && began.Chat != nil && !r.EvalOnly { // the weights may not be at hand
		if began.Chat.Template != "" && !t.Default {
			r.template, err = t.Plain()
		}
		return err
	}
	if !r.untrained(t.End) {
		return nil
	}
	untrained := fmt.Sprintf("the chat template ends answers with %s, which the model was never trained on",
		t.Tokenizer.Token(t.End))
	plain, err := t.Plain()
	if err != nil || !r.FixedHead || r.untrained(plain.End) {
		r.endNote = untrained + ", so it may not learn to stop: start from the model's chat version"
		return nil
	}
	r.template, r.endNote = plain, fmt.Sprintf(`%s, so it learns a plain one with "User:", `+
		`"Assistant:" and %s`, untrained, t.Tokenizer.Token(plain.End))
	return nil
}

// untrained reports whether the parent can't tell a token from others. Tuning on chats moves a token only a little: the
// likeness of SmolLM2's falls from 0.9999 to 0.991. So one that the model calls its end token gets more trust.
func (r *chatReader) untrained(id int32) bool {
	limit := 0.99
	if eos, ok := r.template.Tokenizer.EOS(); ok && eos == id {
		limit = 0.999
	}
	return r.Likeness != nil && r.Likeness(id) > limit
}

// read passes the samples of the files to emit. It is an error if there are none.
func (r *chatReader) read(ctx context.Context, paths []string, emit func(chat.Sample) error) error {
	filled, before, found := r.filled, slices.Clone(r.tallies), false
	for _, path := range paths {
		if err := r.readFile(ctx, path, func(s chat.Sample) error { found = true; return emit(s) }); err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
	}
	added := slices.DeleteFunc(slices.Clone(r.tallies), func(t tally) bool { return slices.Contains(before, t) })
	has := func(remark chat.Remark) bool {
		return slices.ContainsFunc(added, func(t tally) bool { return t.Remark == remark })
	}
	switch {
	case found && (r.filled > filled || !has(empty)):
		return nil
	case r.bad.check() != nil:
		return r.bad.check()
	case has(empty) && r.filled == filled, has(blank) && len(added) == 1:
		return fmt.Errorf("data: %s: every answer is empty, so the model would learn to say nothing: fill them in", paths[0])
	case has(tooLong):
		return fmt.Errorf("data: %s: no answer begins within model.context, which is %d: set it to %d",
			paths[0], r.Context, r.longest)
	case has(chat.Unanswered):
		return fmt.Errorf("data: %s: no chat has an answer to learn: add messages with the role assistant", paths[0])
	case len(added) > 0:
		return fmt.Errorf("data: %s: no chat has an answer to learn: %s", paths[0], added[len(added)-1].Why)
	}
	if r.file.table {
		return fmt.Errorf("data: %s: it has no rows below the names of its columns", paths[0])
	}
	return fmt.Errorf("data: %s: it has no chats: %s", paths[0], onePerLine)
}

func (r *chatReader) readFile(ctx context.Context, path string, emit func(chat.Sample) error) (err error) {
	if r.file, err = r.openChats(ctx, path); err != nil {
		return err
	}
	defer func() { r.file.Close() }()
	r.form, r.notes = "", append(r.notes, r.file.notes...)
	r.meter.next(path)
	var q ordered.Queue
	return q.Wait(r.file.each(ctx, func(line int, value []byte, bad error) error {
		r.meter.at(r.file.at, r.file.size)
		compare := r.records < compared
		return q.Go(len(value), func() func() error {
			e := encoded{bad: bad}
			if bad == nil {
				e = r.encode(value, compare)
			}
			return func() error { return r.add(line, value, &e, emit) }
		})
	}))
}

// encoded is what can be said about a record without knowing those before it.
type encoded struct {
	record   *chat.Record // nil if it can't be parsed, or is a table's row that is not filled in
	samples  []chat.Sample
	bad      error
	tokens   int  // of a text
	complete bool // a text has its own special tokens
	differs  bool // earlier releases made other samples
}

// encode tokenizes a record. It changes nothing in r, because it runs on all cores.
func (r *chatReader) encode(value []byte, compare bool) (e encoded) {
	switch e.record, e.bad = r.parse(value); {
	case e.record == nil:
	case e.record.Form == chat.FormText:
		r.splitText(&e)
	default:
		e.samples, e.bad = r.template.Samples(e.record, r.Context)
		e.differs = compare && e.bad == nil && r.differs(value, &e)
	}
	return e
}

// add takes the records in the order of the file.
func (r *chatReader) add(line int, value []byte, e *encoded, emit func(chat.Sample) error) error {
	r.line = line
	samples, bad := r.samples(value, e)
	switch {
	case errors.Is(bad, chat.ErrRunaway):
		return r.file.errorf("%s: %w", r.file.place(line), bad)
	case bad != nil:
		return r.bad.add(r.file, line, bad)
	}
	r.bad.good++
	for _, s := range samples {
		if err := emit(s); err != nil {
			return err
		}
	}
	return nil
}

// parse reads a record. It returns nil for a table's row that is not filled in.
func (r *chatReader) parse(value []byte) (*chat.Record, error) {
	switch {
	case !utf8.Valid(value):
		return nil, text.ErrNotUTF8
	case r.file.table && value[0] == '"':
		return nil, rowError(value)
	case len(value) > maxChat && !r.legacy && !isLongText(value):
		return nil, fmt.Errorf("it has more than %d MiB: cut it into shorter chats", maxChat>>20)
	}
	record, err := r.parser().Parse(value)
	switch {
	case errors.Is(err, chat.ErrNoForm) && r.file.table:
		return nil, nil
	case err != nil:
		return nil, err
	}
	return &record, nil
}

// isLongText reports whether a record is a plain text, without the memory that it takes to parse one.
func isLongText(value []byte) bool {
	var record struct{ Text, Messages, Conversations, Completion, Output, Response present }
	return json.Unmarshal(value, &record) == nil && bool(record.Text &&
		!(record.Messages || record.Conversations || record.Completion || record.Output || record.Response))
}

// present is set if a JSON key has a value.
type present bool

func (p *present) UnmarshalJSON(value []byte) error {
	*p = string(value) != "null"
	return nil
}

// samples returns the samples of one record, and counts what is remarkable about it.
func (r *chatReader) samples(value []byte, e *encoded) ([]chat.Sample, error) {
	record, samples := e.record, e.samples
	switch {
	case errors.Is(e.bad, chat.ErrNoForm) && r.bad.good == 0 && r.Columns == nil:
		var object map[string]json.RawMessage
		json.Unmarshal(value, &object) // Parse has checked it
		keys := slices.Sorted(maps.Keys(object))
		return nil, fmt.Errorf("its keys are %.40q: %s", keys[:min(len(keys), 10)], r.nameColumns(nil))
	case record == nil && e.bad != nil:
		return nil, e.bad
	case record == nil:
		r.records++
		r.count(blank)
		return nil, nil
	}
	if r.form = cmp.Or(r.form, record.Form); (record.Form == chat.FormText) != (r.form == chat.FormText) {
		return nil, fmt.Errorf("it has %s, but the lines before have %s: use one form per file", record.Form, r.form)
	}
	if e.bad != nil {
		r.failed = true
		return nil, e.bad
	}
	if e.complete {
		r.count(complete)
	}
	if e.differs && r.records < compared {
		r.count(corrected)
	}
	if r.longest = max(r.longest, e.tokens-1); record.Form != chat.FormText {
		samples = r.fit(samples)
	}
	r.inspect(record)
	return samples, nil
}

// differs reports whether earlier releases made other samples from a record. The user must hear of that.
func (r *chatReader) differs(value []byte, e *encoded) bool {
	if r.earlier == nil || r.file.table || r.Columns != nil || len(e.record.Remarks) > 0 {
		return false
	}
	old, err := chat.Parser{Legacy: true}.Parse(value)
	if err != nil {
		return false
	}
	oldSamples, err := r.earlier.Samples(&old, r.Context)
	return err == nil && !slices.EqualFunc(e.samples, oldSamples, func(a, b chat.Sample) bool {
		return slices.Equal(a.IDs, b.IDs) && slices.Equal(a.Learned, b.Learned)
	})
}

// inspect keeps what the user should hear about a record.
func (r *chatReader) inspect(record *chat.Record) {
	if !slices.Contains(r.forms, record.Form) {
		r.forms = append(r.forms, record.Form)
	}
	if r.records++; r.unused.records == 0 {
		r.system = record.System()
	} else if r.system != record.System() {
		r.system = ""
	}
	r.unused.add(record.Unused)
	for _, remark := range record.Remarks {
		r.count(remark)
	}
	all, blank := record.Answers()
	if blank > 0 {
		r.count(empty)
	}
	if all > blank || record.Text != "" {
		r.filled++
	}
}

// splitText cuts a text into as many samples as it needs. All of its tokens are learned.
func (r *chatReader) splitText(e *encoded) {
	var ids []int32
	w := tokenWriter{t: r.template.Tokenizer, legacy: r.legacy, emit: func(more []int32) error {
		ids = append(ids, more...)
		return nil
	}}
	if text := e.record.Text; r.legacy || len(text) <= maxChat {
		more, end := w.wrap()
		e.bad = cmp.Or(more(w.t.Encode(text)), end())
	} else {
		e.bad = cmp.Or(w.add(strings.NewReader(text)), w.flush())
	}
	e.tokens, e.complete = len(ids), w.complete > 0
	learned := slices.Repeat([]bool{true}, min(len(ids), r.Context+1))
	for len(ids) > 1 {
		n := min(len(ids), r.Context+1)
		e.samples = append(e.samples, chat.Sample{IDs: ids[:n], Learned: learned[:n]})
		ids = ids[n-1:]
	}
}

// fit cuts the samples of one chat to the context, and drops those that are left with nothing to learn.
func (r *chatReader) fit(samples []chat.Sample) (kept []chat.Sample) {
	needed := 0
	for _, s := range samples {
		needed = max(needed, len(s.IDs)-1) // the last token is only predicted
		n := min(len(s.IDs), r.Context+1)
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
	case len(kept) == 0:
		r.count(tooLong)
	case needed > r.Context:
		r.count(cut)
	}
	if len(kept) > 1 {
		r.count(rewritten)
	}
	return kept
}

// count adds the current record to the tally of a remark.
func (r *chatReader) count(remark chat.Remark) {
	const maxTallies = 30 // a remark may name a key, and records may use ids as keys
	if i := slices.IndexFunc(r.tallies, func(t tally) bool { return t.Remark == remark }); i >= 0 {
		r.tallies[i].n++
	} else if len(r.tallies) < maxTallies {
		r.tallies = append(r.tallies, tally{remark, 1, r.file.place(r.line) + " of " + r.file.Path})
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

func (r *chatReader) allNotes() []string {
	notes := append(r.notes, r.bad.notes()...)
	for _, t := range r.tallies {
		if strings.HasSuffix(t.Why, " ") {
			t.Why += fmt.Sprintf("model.context, which is %d (%d would fit all)", r.Context, r.longest)
		}
		notes = append(notes, fmt.Sprintf("%s %d of %d chats, first at %s: %s", t.What, t.n, r.records, t.first, t.Why))
	}
	notes = append(notes, r.unused.notes("move it into a question or an answer, or "+setting.NameColumns+
		"QUESTION,ANSWER")...)
	if len(r.system) > maxSystem {
		notes = append(notes, "the system text has more than 32 KiB, so it is not stored with the model")
	}
	return notes
}

// templateNotes returns what the user should know about the template, if there are chats.
func (r *chatReader) templateNotes() []string {
	switch {
	case r.endNote != "":
		return []string{r.endNote}
	case r.template.Default && r.Began == nil:
		return []string{`the model has no chat template, so it learns a plain one with "User:" and "Assistant:"`}
	}
	return nil
}
