package chat

import (
	"cmp"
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
	if err := t.check(messages, nil); err != nil {
		return nil, err
	}
	text, err := t.render(messages, nil, true)
	return t.Tokenizer.Encode(text), err
}

// Samples tokenizes a chat. Each answer is learned up to and including its end token, and is preceded by exactly the
// prompt that generation would use. A chat usually yields one sample. It yields several if the template rewrites
// earlier turns, as Qwen3's does. A chat without an answer yields no samples.
func (t *Template) Samples(r Record) ([]Sample, error) {
	if err := t.check(r.Messages, r.tools); err != nil {
		return nil, err
	}
	var samples []Sample
	var covered string // the text of the last sample
	for i := range r.Messages {
		if !r.learns(i) {
			continue
		}
		prompt, whole, err := t.renderAnswer(r.Messages[:i+1], r.tools)
		if err != nil {
			return nil, fmt.Errorf("message %d: %w", i+1, err)
		}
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
		samples[len(samples)-1].extend(ids, commonPrefix(ids, t.Tokenizer.Encode(prompt[from:])))
		covered = whole
	}
	return samples, nil
}

// extend appends ids to s and marks ids[answer:] as learned. Unless s is empty, ids[0] repeats the last token of s.
func (s *Sample) extend(ids []int32, answer int) {
	for i := min(1, len(s.IDs)); i < len(ids); i++ {
		s.IDs, s.Learned = append(s.IDs, ids[i]), append(s.Learned, i >= answer)
	}
}

// renderAnswer renders messages, the last of which is an answer. It returns the text up to and including that answer's
// end token, and also the text that precedes the answer.
func (t *Template) renderAnswer(messages []Message, tools []jinja.Value) (prompt, whole string, err error) {
	earlier := messages[:len(messages)-1]
	prompt, promptErr := t.render(earlier, tools, true)
	whole, wholeErr := t.render(messages, tools, false)
	if err := cmp.Or(promptErr, wholeErr); err != nil {
		return "", "", err
	}
	start := commonPrefix([]byte(prompt), []byte(whole))
	if start < len(prompt) { // harmless if only the opening of the answer differs, as with a forced <think>
		history, err := t.render(earlier, tools, false)
		if err != nil || start < commonPrefix([]byte(prompt), []byte(history)) {
			return "", "", cmp.Or(err, errors.New("the chat template changes a question once it is answered: "+
				"put another template into the model's folder, as chat_template.jinja"))
		}
	}
	end := t.Tokenizer.Token(t.End)
	answer, _, found := strings.Cut(whole[start:], end)
	if !found {
		return "", "", fmt.Errorf("the chat template doesn't end this answer with %q: remove the chat", end)
	}
	return whole[:start], whole[:start+len(answer)+len(end)], nil
}

func commonPrefix[T comparable](a, b []T) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// check refuses a chat that the model would not see as it was written.
func (t *Template) check(messages []Message, tools []jinja.Value) error {
	dropsTools := len(tools) > 0 && !strings.Contains(t.Source, "tools")
	for i, m := range messages {
		if err := t.checkText(m.value()); err != nil {
			return fmt.Errorf("message %d %w", i+1, err)
		}
		dropsTools = dropsTools || has(m.fields, "tool_calls") && !strings.Contains(t.Source, "tool_calls")
	}
	if dropsTools {
		return errors.New("the model's chat template would drop this chat's tools: " +
			"write them into the messages' text, or use a model that supports tools")
	}
	if err := t.checkText(jinja.NewList(tools)); err != nil {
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
