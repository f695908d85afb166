package report

import (
	"math"
	"strings"

	"shoal/internal/text"
)

// Limits of Previews.
const (
	MaxPreviews       = 8
	MaxPreviewText    = 600     // characters
	MaxPreviewPicture = 6 << 10 // bytes of a URL
)

// Previews shows what the model answered before the run, and what it answers now. All its text is plain text, which
// may have line breaks but no other control characters.
type Previews struct {
	// Private means that Items come from the run's files. Only those who may read the data may see them.
	Private bool      `json:"private"`
	Step    int       `json:"step"`    // after which the model gave the answers in Now; 0 while there are none
	Items   []Preview `json:"items"`   // may be empty
	Note    string    `json:"note"`    // why there are no answers, or no newer ones; otherwise empty
	Seconds float64   `json:"seconds"` // what they have cost the run since it began or resumed
}

// Preview is one question, and the model's answers. An answer that was cut short ends in "…".
type Preview struct {
	Prompt   string `json:"prompt"`             // empty for a picture
	Picture  string `json:"picture,omitempty"`  // for a vision model: a small PNG or JPEG, as a data: URL
	Expected string `json:"expected,omitempty"` // the answer that the held-out data has
	Before   string `json:"before"`             // before the first step; empty if it is not known
	Now      string `json:"now"`                // after Previews.Step
}

// Clean returns a copy of p that is within the limits, and has no control characters and no URL other than a picture's
// own bytes. p may be nil.
func (p *Previews) Clean() *Previews {
	if p == nil {
		return nil
	}
	q := &Previews{Private: p.Private, Step: max(0, p.Step), Items: []Preview{}, Note: text.Line(p.Note)}
	if p.Seconds > 0 && !math.IsInf(p.Seconds, 1) {
		q.Seconds = p.Seconds
	}
	for _, item := range p.Items[:min(len(p.Items), MaxPreviews)] {
		for _, s := range []*string{&item.Prompt, &item.Expected, &item.Before, &item.Now} {
			*s = text.Lines(*s, MaxPreviewText)
		}
		if !isPicture(item.Picture) {
			item.Picture = ""
		}
		q.Items = append(q.Items, item)
	}
	return q
}

func isPicture(url string) bool {
	const base64 = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/="
	kind, content, _ := strings.Cut(url, ";base64,")
	return (kind == "data:image/png" || kind == "data:image/jpeg") && len(url) <= MaxPreviewPicture &&
		strings.Trim(content, base64) == ""
}

// Contributor is a device that has taken part in a run, in this start or an earlier one.
type Contributor struct {
	Peer string `json:"peer"`
	Name string `json:"name"` // what it calls itself; may be empty
	Kind string `json:"kind"` // "daemon" or "browser"
	// Samples counts only the work that the model has learned from. Devices that were all needed for a sample, as in a
	// pipeline, each get a part of it.
	Samples float64 `json:"samples"`
	Share   float64 `json:"share"` // of all devices' Samples, from 0 to 1
	Here    bool    `json:"here"`  // it is in the run now, or was at its end
}
