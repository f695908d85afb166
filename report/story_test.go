//go:build !js

package report

import (
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

// markup is text that must stay text.
const markup = "<script>\"x\"</script>\x1b[2J\u202e"

func TestWordsStayText(t *testing.T) {
	for _, r := range []Report{sample(2), onIslands(2)} {
		r.About, r.By, r.Peers[0].Name = "about"+markup, "by"+markup, "name"+markup
		if r.Islands != nil {
			r.Islands.Devices[0].Name, r.Islands.Devices[3].Out = r.Peers[0].Name, ""
		}
		r.Contributors = []Contributor{{Peer: r.Peers[0].PeerID, Name: "name" + markup, Kind: markup, Share: 1}}
		r.Previews = &Previews{Step: 4, Note: "note" + markup, Items: []Preview{{Prompt: "prompt" + markup,
			Before: "before" + markup, Now: "now" + markup, Expected: "expected" + markup, Picture: "javascript:x"}}}
		page, err := r.HTML()
		var table strings.Builder
		if err != nil || r.Table(&table, 60) != nil {
			t.Fatal(err)
		}
		for _, word := range []string{"about", "by", "name", "note", "prompt", "before", "now", "expected"} {
			if !strings.Contains(string(page), word+"&lt;script&gt;") {
				t.Errorf("the page lacks the %s", word)
			}
		}
		if s := string(page); strings.Contains(s, "<script") || strings.Contains(s, "javascript:") ||
			strings.ContainsAny(s+table.String(), "\x1b\u202e") || !strings.Contains(table.String(), "name<script>") {
			t.Errorf("got\n%s%s", table.String(), page)
		}
	}
}

func TestSharesOfUsedIslands(t *testing.T) {
	r := onIslands(2)
	r.Islands.Devices[0].Used, r.Islands.Devices[2].Used = 1.5, 0.5
	rows, _ := r.deviceRows(4)
	if rows[0].Share != 0.75 || rows[1].Share != 0 || rows[2].Share != 0.25 {
		t.Errorf("got %+v", rows)
	}
}

// Whatever another peer sends, clean previews are within the limits, and cleaning them again changes nothing.
func TestCleanPreviews(t *testing.T) {
	r := rand.New(rand.NewPCG(46, 1))
	pieces := []string{"a", " ", "\n", "\r", "\x1b", "\x9b", "\u009b", "\u202e", "…", "\"", "data:image/png;base64,",
		"data:image/svg+xml;base64,", strings.Repeat("é", 300)}
	random := func() (s string) {
		for range r.IntN(6) {
			s += pieces[r.IntN(len(pieces))]
		}
		return s
	}
	for range 300 {
		p := &Previews{Note: random()}
		for range r.IntN(12) {
			p.Items = append(p.Items, Preview{random(), random(), random(), random(), random()})
		}
		if p = p.Clean(); len(p.Items) > MaxPreviews || !reflect.DeepEqual(p, p.Clean()) {
			t.Fatalf("got %+v, and then %+v", p, p.Clean())
		}
		for _, item := range p.Items {
			all := item.Prompt + item.Expected + item.Before + item.Now + item.Picture
			if !utf8.ValidString(all) || utf8.RuneCountInString(item.Now) > MaxPreviewText ||
				strings.ContainsFunc(all, func(c rune) bool { return c != '\n' && !unicode.IsGraphic(c) }) ||
				strings.ContainsAny(item.Picture, "\" +") {
				t.Fatalf("got %+q", item)
			}
		}
	}
}
