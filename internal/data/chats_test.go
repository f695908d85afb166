package data

import (
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"shoal/model"
)

func uint32s(list ...uint32) []byte {
	b, _ := binary.Append(nil, binary.LittleEndian, list)
	return b
}

func TestChats(t *testing.T) {
	tokens, lengths := uint32s(1, 2, 3|Learned, 4|Learned, 5, 0|Learned), uint32s(4, 2)
	train, held, err := open(t, Shape{Context: 3, Vocab: 6, Eval: 5}, "chat", tokens, lengths)
	if err != nil || held != nil {
		t.Fatal(held, err)
	}
	var b model.Batch
	for _, indices := range [][]int{{0, 0, 0}, {1, 0}} { // the second reuses the batch
		if err := train.Read(indices, &b); err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Equal(b.Tokens, []int32{5, 0, 0, 1, 2, 3}) || !slices.Equal(b.Labels, []int32{0, -1, -1, -1, 3, 4}) ||
		!slices.Equal(b.Lengths, []int32{1, 3}) {
		t.Errorf("got %+v", b)
	}
}

func TestChatsHeldOut(t *testing.T) {
	const n = 100_000
	files := [][]byte{make([]byte, 12*n), slices.Repeat(uint32s(3), n), uint32s(0, 0), uint32s(2)}
	for _, c := range []struct {
		files, eval        int
		all                bool
		train, held, chunk int
	}{
		{2, n, false, 90_000, 10_000, 1},
		{2, 7, false, 90_000, 7, 1},
		{2, 7, true, n, n, 0},
		{4, 7, false, n, 1, 3},
	} {
		train, held, err := open(t, Shape{Context: 2, Vocab: 1, Eval: c.eval, All: c.all}, "chat", files[:c.files]...)
		if err != nil {
			t.Fatal(err)
		}
		if train.Len() != c.train || held.Len() != c.held || !slices.Equal(held.Chunks(0), []int{c.chunk}) {
			t.Errorf("%+v: got %d, %d and %v", c, train.Len(), held.Len(), held.Chunks(0))
		}
	}
}

// The files may come from another peer.
func TestChatsRefused(t *testing.T) {
	for want, lengths := range map[string][]byte{
		"0 bytes are not":    nil,
		"3 bytes are not":    {2, 0, 0},
		"has 1 tokens":       uint32s(1, 3),
		"has 4 tokens":       uint32s(4),
		"samples need 12":    uint32s(3),
		"it has the token 9": uint32s(2, 2),
	} {
		train, _, err := open(t, Shape{Context: 2, Vocab: 9}, "chat", uint32s(1, 2, 3, 9|Learned), lengths)
		if err == nil {
			err = train.Check()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
