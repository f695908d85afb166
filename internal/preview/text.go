package preview

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"shoal/internal/chat"
	"shoal/internal/data"
	"shoal/internal/generate"
	"shoal/internal/task"
	"shoal/internal/text"
	"shoal/internal/tokenizer"
	"shoal/kernel"
	"shoal/model"
	"shoal/report"
)

const (
	heldOutTexts = 3
	candidates   = 16 // held-out chats among which the shorter half is used

	answerTokens = 128 // in an answer of a chat
	rambleTokens = 40  // before training, and in a text, which has no end
	leadTokens   = 24  // of a held-out text that the model goes on from
	tokenBytes   = 3   // for these figures, a token is as long as this many bytes
)

// texts is the quiz for a language model.
type texts struct {
	model    model.LanguageModel
	tok      *tokenizer.Tokenizer // nil if each byte is a token
	template *chat.Template       // nil unless the run learns chats
	system   string
	options  generate.Options
	asked    []question
}

type question struct {
	report.Preview
	prompt, expected, latest []int32
}

func newTexts(t *task.Task, m model.LanguageModel, prompts []string) (quiz, error) {
	q := &texts{model: m}
	if err := q.loadTokenizer(t); err != nil {
		return nil, err
	}
	for _, prompt := range prompts {
		if err := q.addPrompt(prompt); err != nil {
			return nil, wrongPrompt(fmt.Errorf("%.40q: %w", prompt, err))
		}
	}
	if len(prompts) > 0 {
		return q, nil
	}
	return q, q.addHeldOut(t)
}

func (q *texts) loadTokenizer(t *task.Task) (err error) {
	switch id := t.Identity(); {
	case id.Chat != nil:
		load := chat.Load
		if id.Reading == 0 { // it gets the prompts that it is trained on
			load = chat.LoadLegacy
		}
		if q.template, err = load(t.Parent); err == nil && id.Chat.Template != "" {
			q.template, err = q.template.Plain()
		}
		if err != nil {
			return errors.New("the model's chat template can't be read") // err may name a path
		}
		q.tok, q.system, q.options.Stop = q.template.Tokenizer, id.Chat.System, []int32{id.Chat.EndID}
	case !id.Tokenized && t.Run.Data.Bytes(), t.Parent == nil && t.Run.Model.Vocab == 256:
		q.options.Vocab = 256
		return nil
	case t.Parent == nil:
		return errors.New("the data is token ids, and there is no tokenizer that turns them into text")
	default:
		if q.tok, err = tokenizer.Load(t.Parent); err != nil {
			return errors.New("the model has no tokenizer that can be read") // err may name a path
		}
	}
	if eos, ok := q.tok.EOS(); ok {
		q.options.Stop = append(q.options.Stop, eos)
	}
	return nil
}

func (q *texts) addPrompt(prompt string) error {
	if strings.TrimSpace(prompt) == "" || utf8.RuneCountInString(prompt) > report.MaxPreviewText {
		return fmt.Errorf("give 1 to %d characters", report.MaxPreviewText)
	}
	ids, err := q.encode(prompt)
	if err == nil && len(ids) >= q.model.Positions() {
		err = fmt.Errorf("it has %d tokens, but the model reads only %d: shorten it", len(ids), q.model.Positions())
	}
	q.asked = append(q.asked, question{Preview: report.Preview{Prompt: prompt}, prompt: ids})
	return err
}

func (q *texts) encode(prompt string) (ids []int32, err error) {
	switch {
	case q.template != nil && q.system != "":
		return q.template.Prompt([]chat.Message{{Role: "system", Content: q.system}, {Role: "user", Content: prompt}})
	case q.template != nil:
		return q.template.Prompt([]chat.Message{{Role: "user", Content: prompt}})
	case q.tok != nil:
		return append(q.tok.Prefix(), q.tok.Encode(prompt)...), nil
	}
	for _, b := range []byte(prompt) {
		ids = append(ids, int32(b))
	}
	return ids, nil
}

// decode leaves out control tokens.
func (q *texts) decode(ids []int32, startsText bool) string {
	var b strings.Builder
	if q.tok == nil {
		for _, id := range ids {
			b.WriteByte(byte(id))
		}
		return strings.ToValidUTF8(b.String(), "\uFFFD")
	}
	d := q.tok.NewDecoder(startsText)
	for _, id := range ids {
		if !q.control(id) {
			b.WriteString(d.Next(id))
		}
	}
	return b.String() + d.Flush()
}

func (q *texts) control(id int32) bool {
	_, is := q.tok.FindControl(q.tok.Token(id))
	return is
}

// length converts a number of tokens for a model that reads bytes.
func (q *texts) length(tokens int) int {
	if q.tok == nil {
		return tokenBytes * tokens
	}
	return tokens
}

// addHeldOut asks for the first answer of a few short chats, or for the rest of a few texts.
func (q *texts) addHeldOut(t *task.Task) error {
	var order []int
	for i := range min(t.Eval.Len(), candidates) {
		order = append(order, i)
	}
	if chats, ok := t.Eval.(data.Uneven); ok {
		slices.SortStableFunc(order, func(a, b int) int { return chats.Length(a) - chats.Length(b) })
		slices.Sort(order[:(len(order)+1)/2])
	}
	for _, i := range order {
		var b model.Batch
		if err := t.Eval.Read([]int{i}, &b); err != nil {
			return errors.New("the held-out samples can't be read") // err may name a path
		}
		n := 1 + slices.IndexFunc(b.Labels, func(label int32) bool { return label >= 0 })
		most := answerTokens
		if q.template == nil {
			n, most = min(q.length(leadTokens), (len(b.Tokens)+1)/2), q.length(rambleTokens)
		}
		if n == 0 || b.Labels[n-1] < 0 {
			continue
		}
		k := question{prompt: b.Tokens[:n:n], expected: b.Labels[n-1 : min(len(b.Labels), n-1+most)]}
		end := slices.IndexFunc(k.expected, func(id int32) bool { return id < 0 || slices.Contains(q.options.Stop, id) })
		if end >= 0 {
			k.expected = k.expected[:end]
		}
		k.Prompt, k.Expected = q.decode(q.lastTurn(k.prompt), true), q.show(k.expected, end < 0)
		if q.asked = append(q.asked, k); len(q.asked) == heldOutTexts {
			break
		}
	}
	if len(q.asked) == 0 {
		return errors.New("the held-out samples are too short")
	}
	return nil
}

// lastTurn returns the user's last message in a prompt, or all of it if that can't be found. Two prompts that differ
// only in that message show what the template puts around it.
func (q *texts) lastTurn(prompt []int32) []int32 {
	if q.template == nil {
		return prompt
	}
	a, errA := q.encode("a")
	b, errB := q.encode("b")
	at := 0
	for at < min(len(a), len(b)) && a[at] == b[at] {
		at++
	}
	if errA != nil || errB != nil || at == len(a) {
		return prompt
	}
	opening, closing := a[:at], a[at+1:]
	for i, id := range opening {
		if q.control(id) {
			opening = a[i:at]
		}
	}
	if n := len(prompt) - len(closing); n > 0 && slices.Equal(prompt[n:], closing) {
		prompt = prompt[:n]
	}
	for i := len(prompt) - len(opening) - 1; i >= 0; i-- {
		if slices.Equal(prompt[i:i+len(opening)], opening) {
			return prompt[i+len(opening):]
		}
	}
	return prompt
}

// show returns an answer's text. It is never empty, because that would mean unknown.
func (q *texts) show(ids []int32, cut bool) string {
	s := text.Lines(q.decode(ids, q.template != nil), report.MaxPreviewText)
	if cut {
		return strings.TrimSuffix(s, "…") + "…"
	}
	return cmp.Or(s, "(nothing)")
}

func (q *texts) questions() (items []report.Preview) {
	for _, k := range q.asked {
		items = append(items, k.Preview)
	}
	return items
}

var errLate = errors.New("the answer has taken too long")

func (q *texts) open(dev kernel.Device, params map[string]kernel.Buffer, base generate.Base, before bool) (
	answer, func()) {
	g, o := generate.With(dev, q.model, params, base), q.options
	if o.MaxTokens = answerTokens; before || q.template == nil {
		o.MaxTokens = q.length(rambleTokens)
	}
	return func(ctx context.Context, i int, late func() bool) (string, error) {
		k := &q.asked[i]
		// A model that has learned something says what the data says, or else what it said the last time.
		if o.Drafts = nil; !before {
			o.Drafts = [][]int32{slices.Concat(k.prompt, k.expected), slices.Concat(k.prompt, k.latest)}
		}
		var ids []int32
		why, err := g.Generate(ctx, k.prompt, o, func(id int32) error {
			if ids = append(ids, id); late() {
				return errLate
			}
			return nil
		})
		if err != nil && !errors.Is(err, errLate) {
			return "", err
		}
		k.latest = ids
		return q.show(ids, why != generate.Stopped), nil
	}, g.Close
}
