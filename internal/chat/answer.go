package chat

// This file renders one answer, and the prompt that precedes it.

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const beginThink, endThink = "<think>", "</think>"

// emptyThought matches reasoning without text at the start of an answer. Its opening may be part of the prompt.
var emptyThought = regexp.MustCompile(`^\s*(` + beginThink + `)?\s*` + endThink)

var errChangesQuestion = errors.New("the chat template changes a question once it is answered: " +
	"put another template into the model's folder, as chat_template.jinja")

// renderAnswer returns the prompt that generation would use for message i, and the text to learn after it, up to and
// including the end token.
func (t *Template) renderAnswer(r *Record, i int) (prompt, answer string, err error) {
	prompt, promptErr := t.render(r, r.Messages[:i], true)
	whole, wholeErr := t.render(r, r.Messages[:i+1], false)
	if err := cmp.Or(promptErr, wholeErr); err != nil {
		return "", "", err
	}
	thought, _ := r.Messages[i].split()
	answer, follows := strings.CutPrefix(whole, prompt)
	switch {
	case follows && (t.legacy || !t.thinks() || shows(answer, thought)):
	case t.legacy:
		start := commonPrefix([]byte(prompt), []byte(whole))
		prompt, answer = whole[:start], whole[start:]
	default:
		if answer, err = t.composeAnswer(r, i, prompt); err != nil {
			return "", "", err
		}
	}
	end := t.Tokenizer.Token(t.End)
	answer, _, found := strings.Cut(answer, end)
	if !found {
		return "", "", fmt.Errorf("the chat template doesn't end this answer with %q: remove the chat", end)
	}
	if emptyThought.MatchString(answer) && !strings.Contains(r.Messages[i].Content, endThink) {
		r.remark("learned an empty "+beginThink+" block in",
			`the model learns to answer without thinking; to keep it thinking, add each answer's "reasoning"`)
	}
	return prompt, answer + end, nil
}

func (t *Template) thinks() bool { return strings.Contains(t.Source, "think>") }

// composeAnswer returns the text of message i where the template's own is of no use: it lacks the reasoning, or it
// doesn't follow the prompt.
func (t *Template) composeAnswer(r *Record, i int, prompt string) (string, error) {
	thought, rest := r.Messages[i].split()
	bare := r.Messages[i]
	if t.thinks() {
		bare.Content, bare.thought = rest, ""
	}
	answer, err := t.renderTurn(r, r.Messages[:i], bare)
	if err != nil {
		return "", err
	}
	opening := beginThink + "\n"
	switch end := strings.TrimSpace(prompt); {
	case strings.HasSuffix(end, beginThink):
		opening = ""
	case thought == "" || !t.thinks() || strings.HasSuffix(end, endThink):
		r.remark("put the answer after the prompt of generation in", "the chat template lays out finished chats differently")
		return answer, nil
	}
	if thought != "" {
		thought += "\n"
		r.remark("kept the reasoning of", "the chat template would drop it")
	}
	return opening + thought + endThink + "\n\n" + strings.TrimLeft(emptyThought.ReplaceAllString(answer, ""), " \n"), nil
}

// renderTurn returns what the template writes for an answer to earlier messages, after it has opened the turn.
func (t *Template) renderTurn(r *Record, earlier []Message, answer Message) (string, error) {
	// The simplest chat shows what the template puts between that opening and an answer's text.
	plain := &Record{options: r.options}
	prompt, promptErr := t.render(plain, probe[:1], true)
	simple, simpleErr := t.render(plain, probe, false)
	probed, probedErr := t.render(r, slices.Concat(earlier, probe[1:]), false)
	whole, wholeErr := t.render(r, slices.Concat(earlier, []Message{answer}), false)
	if err := cmp.Or(promptErr, simpleErr, probedErr, wholeErr); err != nil {
		return "", err
	}
	simple, _, _ = strings.Cut(simple, probe[1].Content)
	gap := simple[commonPrefix([]byte(prompt), []byte(simple)):]
	if at := strings.LastIndex(probed, gap+probe[1].Content); at >= 0 && !strings.Contains(gap, t.Tokenizer.Token(t.End)) {
		if turn, ok := strings.CutPrefix(whole, probed[:at]); ok {
			return turn, nil
		}
	}
	return "", errChangesQuestion
}
