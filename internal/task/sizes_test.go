package task

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"shoal/fsdp"
	"shoal/internal/data"
	"shoal/internal/task/tasktest"
	"shoal/model"
	"shoal/runfile"
)

// chatDraft returns a draft that tunes a tiny model on chats whose answers have the given numbers of words.
func chatDraft(t *testing.T, positions int, words []int) *runfile.Draft {
	t.Helper()
	var chats strings.Builder
	for i, n := range words {
		fmt.Fprintf(&chats, `{"messages": [{"role": "user", "content": "%d?"}, {"role": "assistant", "content": "a%s"}]}`,
			i, strings.Repeat(" a", n))
		chats.WriteByte('\n')
	}
	path := filepath.Join(t.TempDir(), "chats.jsonl")
	if err := os.WriteFile(path, []byte(chats.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	shape := tasktest.TinyLlama
	shape.Context = positions
	d := runfile.Read([]byte("{}"))
	d.Set("model.from", tasktest.Parent(t, shape, BuildModel))
	d.Set("data.source", "chat")
	d.Set("data.path", path)
	return d
}

func openDraft(t *testing.T, d *runfile.Draft) *Task {
	t.Helper()
	if err := FineTune(t.Context(), d, nil); err != nil {
		t.Fatal(err)
	}
	run, err := d.Run()
	if err != nil {
		t.Fatal(err)
	}
	tk, err := New(t.Context(), run, Inputs{DataOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(tk.Close)
	return tk
}

// Sizes average MeanSize, follow the order of a step, and grow faster than the tokens. They need no chunks, so a joiner
// that has fetched none knows them too.
func TestSizes(t *testing.T) {
	d := chatDraft(t, 512, []int{1, 200, 3, 40, 5, 90, 7, 8, 9, 150})
	d.Set("train.batch", 9)
	tk := openDraft(t, d)
	order := tk.Order(0)
	var lengths []int64
	for _, i := range order {
		var b model.Batch
		if err := tk.Data.Read([]int{i}, &b); err != nil {
			t.Fatal(err)
		}
		if got := tk.Data.(data.Uneven).Length(i); got != int(b.Lengths[0]) {
			t.Errorf("sample %d has %d tokens, not %d", i, b.Lengths[0], got)
		}
		lengths = append(lengths, PassTokens+int64(b.Lengths[0]))
	}
	tk.Close()
	sizes, total := tk.Sizes().Step(0), int64(0)
	for i, size := range sizes {
		total += size
		for j, other := range sizes {
			if lengths[i] > 2*lengths[j] && 10*size*lengths[j] < 11*other*lengths[i] {
				t.Errorf("lengths %v have sizes %v: attention is missing", lengths, sizes)
			}
		}
	}
	if mean := total / 9; len(sizes) != 9 || mean < fsdp.MeanSize*98/100 || mean > fsdp.MeanSize*102/100 {
		t.Errorf("sizes %v", sizes)
	}
	if held := tk.Sizes().Eval(); len(held) != 1 || held[0] < 2*fsdp.MeanSize {
		t.Errorf("held-out sizes %v", held)
	}
}
