package status

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"

	plain "shoal/internal/text"
)

// maxShares limits the devices in the paragraph of shares.
const maxShares = 8

// label returns what a table calls a device: its name, cut to n characters, or else the end of its id.
func label(name, peer string, n int) string { return cmp.Or(cut(name, n), short(peer)) }

// named returns the end of a peer's id, and its name if it has one. The id stays, because anybody can take any name.
func (s *Status) named(peer string) string {
	for _, c := range s.Contributors {
		if name := plain.Name(c.Name); c.Peer == peer && name != "" {
			return fmt.Sprintf("%s %q", short(peer), name)
		}
	}
	return short(peer)
}

func (s *Status) shares() string {
	var list []string
	for _, c := range s.Contributors[:min(len(s.Contributors), maxShares)] {
		list = append(list, fmt.Sprintf("%s %.0f%%", s.named(c.Peer), 100*c.Share))
	}
	if more := len(s.Contributors) - len(list); more > 0 {
		list = append(list, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(list, ", ")
}

// previews writes the first question and its answers, or the guesses for all pictures.
func (s *Status) previews(b *bytes.Buffer) {
	p := s.Previews.Clean()
	if p == nil {
		return
	}
	if len(p.Items) == 0 {
		paragraph(b, "answers", "none: "+p.Note)
		return
	}
	item, asked := p.Items[0], "asked"
	if item.Picture != "" {
		var expected, before, now []string
		for _, k := range p.Items {
			expected, before, now = append(expected, k.Expected), append(before, k.Before), append(now, k.Now)
		}
		join := func(list []string) string { return strings.Trim(strings.Join(list, ", "), ", ") }
		item.Prompt, item.Before, item.Now, asked = join(expected), join(before), join(now), "pictures"
	}
	for _, row := range [][2]string{{asked, item.Prompt}, {"before", item.Before}, {"answers", item.Now}} {
		text := cut(strings.ReplaceAll(row[1], "\n", " "), 2*(width-margin)-20)
		if text != "" && row[0] == "answers" {
			paragraph(b, row[0], fmt.Sprintf("%s (step %d)", text, p.Step))
		} else if text != "" {
			paragraph(b, row[0], text)
		}
	}
}
