package chat

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ardanlabs/jinja"
)

// A Sample is a sequence of tokens to train on.
type Sample struct {
	IDs     []int32
	Learned []bool // for each token, whether predicting it counts in the loss
}

// Prompt returns the tokens after which the model writes its answer to messages.
func (t *Template) Prompt(messages []Message) ([]int32, error) {
	r := &Record{Messages: messages}
	if err := t.check(r); err != nil {
		return nil, err
	}
	text, err := t.render(r, messages, true)
	return t.Tokenizer.Encode(text), err
}

// Samples tokenizes a chat. Each answer is learned up to and including its end token, and is preceded by exactly the
// prompt that generation would use. A chat usually yields one sample. It yields several if the template rewrites
// earlier turns, as Qwen3's does. A chat without an answer yields no samples.
//
// Samples adds to r.Remarks and r.Unused. It doesn't cut the samples, but of the answers that begin after context
// tokens, it renders only the last. Otherwise the time would grow with the square of a chat's length.
func (t *Template) Samples(r *Record, context int) ([]Sample, error) {
	if err := t.check(r); err != nil {
		return nil, err
	}
	last := len(r.Messages) - 1
	for last >= 0 && !r.learns(last) {
		last--
	}
	t.inspectChat(r, last)
	var samples []Sample
	var covered string  // the text of the last sample
	var long, over bool // the last prompt was too long; all later ones will be
	inspected := 0
	for i := range last + 1 {
		// A template may drop earlier reasoning when the user speaks, so only then can a prompt get shorter.
		asked := i > 0 && r.Messages[i-1].Role == "user"
		if !r.learns(i) || i < last && (over || long && !asked) {
			continue
		}
		prompt, answer, err := t.renderAnswer(r, i)
		if err != nil {
			return nil, fmt.Errorf("message %d: %w", i+1, err)
		}
		whole := prompt + answer
		// No token spans an end token, so tokenizing can resume at the last one.
		from := len(covered) - len(t.Tokenizer.Token(t.End))
		if covered == "" || !strings.HasPrefix(prompt, covered) {
			samples, from = append(samples, Sample{}), 0
		}
		ids := t.Tokenizer.Encode(whole[from:])
		if len(ids) == 0 || ids[len(ids)-1] != t.End {
			return nil, fmt.Errorf(`message %d: the tokenizer splits %q: set "normalized" to false for it in tokenizer.json`,
				i+1, t.Tokenizer.Token(t.End))
		}
		s, start := &samples[len(samples)-1], commonPrefix(ids, t.Tokenizer.Encode(prompt[from:]))
		s.extend(ids, start)
		covered, long = whole, len(s.IDs)-len(ids)+start > context
		if over = long && asked; long {
			continue
		}
		if inspected == 0 && !shows(prompt, texts(jinja.NewList(r.tools), "type")...) {
			r.remark("lost text of", "the model's chat template drops a part of a tool's description")
		}
		for ; inspected < i; inspected++ {
			t.inspectMessage(r, r.Messages[inspected], prompt, false)
		}
		t.inspectMessage(r, r.Messages[i], answer, true)
		inspected++
	}
	return samples, nil
}

// extend appends ids to s and marks ids[answer:] as learned. Unless s is empty, ids[0] repeats the last token of s.
func (s *Sample) extend(ids []int32, answer int) {
	for i := min(1, len(s.IDs)); i < len(ids); i++ {
		s.IDs, s.Learned = append(s.IDs, ids[i]), append(s.Learned, i >= answer)
	}
}

func commonPrefix[T comparable](a, b []T) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// check refuses a chat that the model would not see as it was written.
func (t *Template) check(r *Record) error {
	dropsTools := len(r.tools) > 0 && !strings.Contains(t.Source, "tools")
	for i, m := range r.Messages {
		if err := t.checkText(m.value(thoughtKeys[:1])); err != nil {
			return fmt.Errorf("message %d %w", i+1, err)
		}
		dropsTools = dropsTools || has(m.fields, "tool_calls") && !strings.Contains(t.Source, "tool_calls")
	}
	if dropsTools {
		return errors.New("the model's chat template would drop this chat's tools: " +
			"write them into the messages' text, or use a model that supports tools")
	}
	if err := t.checkText(jinja.NewList(append([]jinja.Value{r.options}, r.tools...))); err != nil {
		return fmt.Errorf("a tool %w", err)
	}
	return nil
}

// checkText refuses control tokens anywhere in v, because they would end a turn or forge one.
func (t *Template) checkText(v jinja.Value) error {
	if id, found := t.Tokenizer.FindControl(jsonStyle{}.format(v)); found {
		return fmt.Errorf("contains the control token %q: remove it, the chat template adds such tokens itself",
			t.Tokenizer.Token(id))
	}
	return nil
}
