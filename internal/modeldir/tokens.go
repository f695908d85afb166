//go:build !js

package modeldir

import (
	"errors"

	"shoal/internal/chat"
	"shoal/internal/tokenizer"
)

func (m *Model) loadTokenizer() (*codec, error) {
	t, err := tokenizer.Load(m.folder)
	if err != nil {
		return nil, err
	}
	ends, err := endTokens(m.companions)
	if err != nil {
		return nil, err
	}
	start := t.Encode("\n")
	if eos, ok := t.EOS(); ok {
		start, ends = []int32{eos}, append(ends, eos) // in training, a text starts where another one ends
	}
	encode := func(text string) []int32 {
		if ids := append(t.Prefix(), t.Encode(text)...); len(ids) > 0 {
			return ids
		}
		return start
	}
	return &codec{encode: encode, decoder: func() decoder { return t.NewDecoder(false) }, ends: ends}, nil
}

// loadTemplate returns nil if the model has no chat template.
func (m *Model) loadTemplate() (*template, error) {
	if !m.Continues() || m.byteTokens() {
		return nil, nil
	}
	load := chat.Load
	if d := m.Config.Data; d != nil && d.Chat != nil && d.Reading == 0 { // it gets the prompts that it was trained on
		load = chat.LoadLegacy
	}
	t, err := load(m.folder)
	if errors.Is(err, chat.ErrNoTemplate) || err == nil && t.Default {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	ends, err := endTokens(m.companions)
	if err != nil {
		return nil, err
	}
	encode := func(messages []Message) ([]int32, error) {
		list := make([]chat.Message, len(messages))
		for i, message := range messages {
			list[i] = chat.Message{Role: message.Role, Content: message.Content}
		}
		return t.Prompt(list)
	}
	return &template{encode: encode, ends: append(ends, t.End),
		decoder: func() decoder { return answerDecoder{t.Tokenizer.NewDecoder(true), t.Tokenizer} }}, nil
}

// An answerDecoder skips control tokens, because the template would refuse them in the next turn's history.
type answerDecoder struct {
	decoder
	tokenizer *tokenizer.Tokenizer
}

func (d answerDecoder) Next(id int32) string {
	if _, control := d.tokenizer.FindControl(d.tokenizer.Token(id)); control {
		return ""
	}
	return d.decoder.Next(id)
}
