package fsdp

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"shoal/kernel"
	"shoal/kernel/ref"
)

func leavesOf(data []byte) func(int) []byte {
	return func(i int) []byte { return data[4*Granule*i : min(len(data), 4*Granule*(i+1))] }
}

func TestHashInPieces(t *testing.T) {
	const first = 3 * Granule
	dev := ref.New()
	for _, n := range []int{1, hashPiece, hashPiece + 1, 2*hashPiece + Granule + 5} {
		x, p, end := make([]float32, n), dev.Alloc(kernel.Other, kernel.F32, n), leaves(first+n)
		ref.FillUniform(x, 1, 0, 1)
		dev.Upload(p, kernel.Bytes(x))
		want := cover(first/Granule, end, end, leavesOf(kernel.Bytes(x)))
		if got := new(Engine).hashRun(dev, p, first, end); !slices.Equal(got, want) || dev.Sync() != nil {
			t.Errorf("%d elements have other hashes in pieces than at once (%v)", n, dev.Sync())
		}
	}
}

func TestHashText(t *testing.T) {
	text := strings.Repeat("0123456789abcdef", 4)
	var h Hash
	if err := h.UnmarshalText([]byte(text)); err != nil || h.String() != text {
		t.Errorf("%s, %v; want %s", h, err, text)
	}
	b, err := json.Marshal(map[int]Hash{7: h})
	if want := `{"7":"` + text + `"}`; err != nil || string(b) != want {
		t.Errorf("%s, %v; want %s", b, err, want)
	}
	for _, bad := range []string{"", text[1:], text + "0", "x" + text[1:]} {
		if err := new(Hash).UnmarshalText([]byte(bad)); err == nil {
			t.Errorf("%q was accepted", bad)
		}
		o := Outcome{Kind: EntryDone, StateHash: bad}
		if _, ok := o.Hash(); ok || (o.check(0) == nil) != (bad == "") {
			t.Errorf("an outcome with the hash %q: %v, %v", bad, ok, o.check(0))
		}
	}
}

func TestMissingHashAllocatesNothing(t *testing.T) {
	var o Outcome
	if n := testing.AllocsPerRun(10, func() { o.Hash() }); n != 0 {
		t.Errorf("%v allocations, want 0", n)
	}
}
