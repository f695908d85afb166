package session

import (
	"cmp"
	"encoding/json"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"shoal/fsdp"
	"shoal/internal/text"
	"shoal/report"
	"shoal/status"
	"shoal/swarm"
)

// A story is what a run shows to people besides its figures: whose work it is, and what the model has answered. It is
// part of the history, so late joiners fetch it and checkpoints keep it. Members also send each other parts of it, as
// notes in the log (docs/internals/protocol.md, rule 64).
type story struct {
	// Credits has neither Share nor Here. If the log has credits of its own, these are from before this start.
	Credits  []report.Contributor `json:"credits,omitempty"`
	Steps    int                  `json:"steps,omitempty"`    // that Credits cover
	Previews *report.Previews     `json:"previews,omitempty"` // never modified
}

const (
	maxCredits = 1024 // beyond that, the devices that have done the least are dropped
	maxNoted   = 256  // credits in a note
	maxCurve   = 200  // points in Status.HeldOut
)

// decodeStory reads a story from another peer or a file. If that fails, the story is empty: the run doesn't need it.
func decodeStory(b []byte) (s story) {
	if json.Unmarshal(b, &s) != nil {
		return story{}
	}
	return s.clean()
}

func (s story) clean() story {
	return story{Credits: addCredits(nil, s.Credits...), Steps: s.Steps, Previews: s.Previews.Clean()}
}

func (s story) encode() []byte {
	b, _ := json.Marshal(s) // all its numbers are finite
	return b
}

// addCredits adds news to list, which it may change.
func addCredits(list []report.Contributor, news ...report.Contributor) []report.Contributor {
	at := make(map[string]int, len(list))
	for i, c := range list {
		at[c.Peer] = i
	}
	for _, c := range news {
		if !(c.Samples >= 0 && c.Samples <= math.MaxInt64) {
			c.Samples = 0
		}
		c.Peer = text.Cut(text.Line(c.Peer), 128)
		i, known := at[c.Peer]
		if !known {
			i, at[c.Peer] = len(list), len(list)
			list = append(list, report.Contributor{Peer: c.Peer})
		}
		list[i].Name, list[i].Kind = cmp.Or(text.Name(c.Name), list[i].Name), text.Name(c.Kind)
		list[i].Samples += c.Samples
	}
	if len(list) > maxCredits {
		list = ranked(list, nil)[:maxCredits]
	}
	return list
}

// ranked returns a copy of credits with their shares, the largest first.
func ranked(credits []report.Contributor, here map[string]bool) []report.Contributor {
	list, all := append([]report.Contributor{}, credits...), 0.0
	slices.SortStableFunc(list, func(a, b report.Contributor) int {
		return cmp.Or(cmp.Compare(b.Samples, a.Samples), cmp.Compare(a.Peer, b.Peer))
	})
	for _, c := range list {
		all += c.Samples
	}
	for i := range list {
		if list[i].Share, list[i].Here = 0, here[list[i].Peer]; all > 0 {
			list[i].Share = list[i].Samples / all
		}
	}
	return list
}

// story returns a snapshot.
func (h *history) story() story {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.Story.clone()
}

func (s story) clone() story {
	s.Credits = slices.Clone(s.Credits)
	return s
}

// addMembers lists the members of a view, even if they never compute anything.
func (h *history) addMembers(members []swarm.Member) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, m := range members {
		name := text.Name(m.Offer.Name)
		if i := h.creditOf(m.Peer); i < 0 || name != "" && h.Story.Credits[i].Name != name {
			h.Story.Credits = addCredits(h.Story.Credits, report.Contributor{Peer: m.Peer, Name: name, Kind: m.Offer.Kind})
			if i = h.creditOf(m.Peer); i >= 0 { // see intern
				c := &h.Story.Credits[i]
				c.Peer, c.Name, c.Kind = h.text(c.Peer), h.text(c.Name), h.text(c.Kind)
			}
		}
	}
}

func (h *history) creditOf(peer string) int {
	return slices.IndexFunc(h.Story.Credits, func(c report.Contributor) bool { return c.Peer == peer })
}

// credit adds each member's samples in a step, unless the credits that this peer has fetched have them already.
func (h *history) credit(step int, members []swarm.Member, samples []float64) {
	h.addMembers(members)
	h.mu.Lock()
	defer h.mu.Unlock()
	if step < h.Story.Steps {
		return
	}
	h.Story.Steps = step + 1
	for rank, m := range members {
		if i := h.creditOf(m.Peer); i >= 0 {
			h.Story.Credits[i].Samples += samples[rank]
		}
	}
}

// told takes in a note from the log.
func (h *history) told(note []byte) {
	s := decodeStory(note)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.Story.Previews = cmp.Or(s.Previews, h.Story.Previews); s.Credits != nil {
		h.Story.Credits, h.Story.Steps = s.Credits, s.Steps
	}
}

// note returns what this peer has to tell the others, or nil: answers that the log doesn't have yet and, if settle is
// set, its credits.
func (s *session) note(settle bool) []byte {
	var news story
	agreed := s.history.story()
	if own := s.ownPreviews(); own != nil && !reflect.DeepEqual(own, agreed.Previews) {
		news.Previews = own
	}
	if settle {
		news.Credits, news.Steps = ranked(agreed.Credits, nil)[:min(len(agreed.Credits), maxNoted)], agreed.Steps
	}
	if news.Previews == nil && !settle {
		return nil
	}
	return news.encode()
}

// previewer is a *preview.Previewer, which a browser doesn't have.
type previewer interface {
	fsdp.Viewer
	Start(step int, earlier *report.Previews)
	Advance(step int)
	Due(seconds float64) bool
	Finish()
	Current() *report.Previews
	Close()
}

// ownPreviews returns nil unless this peer makes previews, and knows the earlier ones by now.
func (s *session) ownPreviews() *report.Previews {
	if !s.previewing.Load() {
		return nil
	}
	return s.previewer.Current()
}

// startPreviews is called once this peer knows the run's history.
func (s *session) startPreviews() {
	if s.previewer != nil {
		s.previewer.Start(s.history.steps(), s.history.story().Previews)
		s.previewing.Store(true)
	}
}

// tellStory adds the story to a status that has its members.
func (s *session) tellStory(to *status.Status) {
	now, here := s.history.story(), map[string]bool{}
	var members []report.Contributor // some may not be in a view yet
	for _, m := range to.Members {
		here[m.Peer], members = true, append(members, report.Contributor{Peer: m.Peer, Name: m.Name, Kind: m.Kind})
	}
	if v := s.view.Load(); v != nil && len(to.Members) == 0 { // the log has ended
		here = peersOf(v)
	}
	to.Previews, to.Contributors = cmp.Or(s.ownPreviews(), now.Previews), ranked(addCredits(now.Credits, members...), here)
}

func peersOf(v *swarm.View) map[string]bool {
	here := map[string]bool{}
	for _, m := range v.Members {
		here[m.Peer] = true
	}
	return here
}

// curve returns Status.HeldOut. It always has the first and the last evaluation.
func curve(evals []report.StepEval) [][2]report.Number {
	points, n := [][2]report.Number{}, min(len(evals), maxCurve)
	for i := range n {
		v := evals[i*(len(evals)-1)/max(1, n-1)]
		points = append(points, [2]report.Number{report.Number(v.Step), v.Loss})
	}
	return points
}

// learnName remembers what a device calls itself, for notices.
func (s *session) learnName(peer, name string) {
	s.naming.Lock()
	defer s.naming.Unlock()
	if name = text.Name(name); name != "" {
		if s.names == nil || len(s.names) > 2*maxCredits {
			s.names = map[string]string{}
		}
		s.names[swarm.Short(peer)] = name
	}
}

// withNames adds their names to the peers in a line. The id stays, because anybody can take any name.
func (s *session) withNames(line string) string {
	s.naming.Lock()
	defer s.naming.Unlock()
	var pairs []string
	for id, name := range s.names {
		if strings.Contains(line, id) {
			pairs = append(pairs, id, id+" "+strconv.Quote(name))
		}
	}
	return strings.NewReplacer(pairs...).Replace(line)
}
