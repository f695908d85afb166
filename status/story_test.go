package status

import (
	"strings"
	"testing"
	"unicode/utf8"

	"shoal/report"
)

func TestNamesAndAnswers(t *testing.T) {
	const codes = "\x1b[2J\u202e\r"
	s := example()
	s.About, s.By, s.Members[0].Name = "Reads <b>logs</b>"+codes, "Ada"+codes, "desk"+codes+strings.Repeat("k", 99)
	s.Contributors = []report.Contributor{{Peer: s.Peer, Name: s.Members[0].Name, Share: 0.75},
		{Peer: s.Waiting[0], Name: "laptop", Share: 0.25}}
	s.Previews = &report.Previews{Step: 100, Private: true,
		Items: []report.Preview{{Prompt: "Pier 3" + codes, Before: strings.Repeat("la ", 500), Now: "{\n}" + codes}}}
	var b strings.Builder
	if err := s.Write(&b); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"about     Reads <b>logs</b>", "by        Ada", "asked     Pier 3", "(step 100)",
		"0  desk [2J …", `"laptop" 25%`, `waiting for …AAAAAAA3 "laptop"`} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("no %q in\n%s", want, &b)
		}
	}
	for line := range strings.Lines(b.String()) {
		if strings.ContainsAny(line, "\x1b\u202e\r") || utf8.RuneCountInString(line) > width+1 {
			t.Errorf("got the line %q", line)
		}
	}
	if w := s.WithoutData(); len(w.Previews.Items) != 0 || len(s.Previews.Items) != 1 {
		t.Errorf("a watcher gets %+v, and a member %+v", w.Previews, s.Previews)
	}
}
