package modeldir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"shoal/internal/setting"
)

// Message has the same fields as shoal.Message, which documents them.
type Message struct{ Role, Content string }

// Answer has the same fields as shoal.Answer, which documents them.
type Answer struct {
	Text     string
	Complete bool
	Dropped  int
}

// A template converts between chats and tokens.
type template struct {
	encode  func([]Message) ([]int32, error)
	decoder func() decoder
	ends    []int32 // the tokens that end an answer
}

// Chats reports whether the model has a chat template.
func (m *Model) Chats() (bool, error) {
	t, err := m.template()
	return t != nil, err
}

// System returns the system text that all training chats had, or "".
func (m *Model) System() string {
	if id := m.Config.Data; id != nil && id.Chat != nil {
		return id.Chat.System
	}
	return ""
}

// Chat verifies the model, then writes its answer to w. The model sees the history, followed by s.Prompt.
func (m *Model) Chat(ctx context.Context, w io.Writer, history []Message, s Sampling) (a Answer, err error) {
	t, err := m.template()
	if err := cmp.Or(err, s.Check()); err != nil {
		return a, err
	}
	if t == nil {
		return a, errors.New("the model has no chat template: it can only continue a text")
	}
	messages := slices.Concat(history, []Message{{Role: "user", Content: s.Prompt}})
	prompt, dropped, err := t.fit(messages, m.run.Model.Longest(), s.Tokens)
	if err != nil {
		return a, setting.Invalid("", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.load(ctx); err != nil {
		return a, err
	}
	o := s.options()
	o.Stop = t.ends
	var text strings.Builder
	complete, err := m.stream(ctx, io.MultiWriter(&text, w), prompt, o, t.decoder())
	return Answer{Text: text.String(), Complete: complete, Dropped: dropped}, err
}

// fit encodes a chat. It drops the oldest turns, but not the system text, to leave room for the answer. It reserves at
// most a quarter of the model's positions, because most answers are far shorter than their token limit.
func (t *template) fit(messages []Message, positions, answer int) (ids []int32, dropped int, err error) {
	byUser := func(m Message) bool { return m.Role == "user" }
	first := slices.IndexFunc(messages, byUser)
	for {
		if ids, err = t.encode(messages); err != nil {
			return nil, 0, err
		}
		turn := 1 + slices.IndexFunc(messages[first+1:], byUser)
		if turn == 0 || len(ids)+min(answer, positions/4) <= positions {
			break
		}
		messages, dropped = slices.Delete(messages, first, first+turn), dropped+turn
	}
	if len(ids) > positions {
		return nil, 0, fmt.Errorf("the prompt has %d tokens, but the model takes at most %d: shorten it", len(ids), positions)
	}
	return ids, dropped, nil
}
