package session

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"shoal/fsdp"
	"shoal/internal/text"
	"shoal/report"
	"shoal/swarm"
)

// history records the run's steps and views for the report. A late joiner fetches it from the other members.
type history struct {
	mu sync.Mutex
	past
	stale bool            // the run has rolled back, and this peer has not fetched the new history yet
	ids   []string        // current block of storage for member lists
	texts strings.Builder // current block of storage for peer ids and reasons
}

// past is a whole history, or one part of it as sent in JSON. Losses has one element per committed step.
type past struct {
	Losses      report.Losses     `json:"losses"`
	StepHashes  []fsdp.StepHash   `json:"step_hashes"`
	Evaluations []fsdp.Evaluation `json:"evaluations,omitempty"`
	Views       []report.View     `json:"views"`
	Samples     int64             `json:"samples"`        // in all committed steps, including those after this part
	Story       story             `json:"story,omitzero"` // only in the first part
}

// position is a position in a history: a number of steps and a view number.
type position struct {
	Steps int    `json:"steps"`
	View  uint64 `json:"view"`
}

// partRequest requests the part of a history that follows a position. The Until field says where to stop. It is needed
// because the run doesn't wait for a peer on standby, so the history may have grown past what that peer wants.
type partRequest struct {
	position
	Until *position `json:"until,omitempty"`
}

// These limits on the size of a part keep the memory for serving a history independent of the run's length.
const (
	partSteps = 4096
	partViews = 256
)

// addStep adds a step. losses and hashes cover all steps so far, and are shared with the engine.
func (h *history) addStep(step int, samples int64, losses []float64, hashes []fsdp.StepHash) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if step != len(h.Losses) || len(losses) != step+1 {
		return
	}
	h.Losses, h.StepHashes = losses, hashes
	h.Samples += samples
}

// addSteps adds steps that were committed together, and the state hash after them. samples is the run's total.
func (h *history) addSteps(losses []float64, end fsdp.StepHash, samples int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.Losses, h.StepHashes, h.Samples = append(h.Losses, losses...), append(h.StepHashes, end), samples
}

// resume replaces the steps with those of a checkpoint.
func (h *history) resume(r *fsdp.Resume) {
	h.set(past{Losses: r.Losses, StepHashes: r.StepHashes, Evaluations: r.Evaluations, Views: h.copy().Views,
		Story: decodeStory(r.Story)})
}

// addEvaluation adds an evaluation, unless it is nil or already there.
func (h *history) addEvaluation(v *fsdp.Evaluation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if n := len(h.Evaluations); v != nil && (n == 0 || h.Evaluations[n-1].Step < v.Step) {
		h.Evaluations = append(h.Evaluations, *v)
	}
}

// addView adds a view whose first step is step.
func (h *history) addView(v *swarm.View, step int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if n := len(h.Views); n > 0 && h.Views[n-1].Number >= v.Number {
		return
	}
	row := report.View{Number: v.Number, Reason: v.Reason, Step: step, Members: make([]string, len(v.Members))}
	for i, p := range v.Members {
		row.Members[i] = p.Peer
	}
	h.Views = append(h.Views, row)
	h.intern(len(h.Views) - 1)
}

// intern makes view i reuse the strings of recent views, and stores new strings in blocks. A long run has many views of
// the same few peers, and each small, long-lived allocation would pin a whole page of the heap.
func (h *history) intern(i int) {
	const near, block = 8, 256
	v := &h.Views[i]
	var texts []string
	for _, before := range h.Views[max(0, i-near):i] {
		texts = append(append(texts, before.Members...), before.Reason)
	}
	keep := func(s string) string {
		s = text.Line(s)
		if at := slices.Index(texts, s); at >= 0 {
			return texts[at]
		}
		return h.text(s)
	}
	v.Reason = keep(v.Reason)
	if i > 0 && slices.Equal(v.Members, h.Views[i-1].Members) {
		v.Members = h.Views[i-1].Members
		return
	}
	if cap(h.ids)-len(h.ids) < len(v.Members) {
		h.ids = make([]string, 0, max(block, len(v.Members)))
	}
	begin := len(h.ids)
	for _, id := range v.Members {
		h.ids = append(h.ids, keep(id))
	}
	v.Members = h.ids[begin:len(h.ids):len(h.ids)]
}

// text copies s into the current block and returns the copy.
func (h *history) text(s string) string {
	const block = 8 << 10
	if h.texts.Cap()-h.texts.Len() < len(s) {
		h.texts = strings.Builder{}
		h.texts.Grow(max(block, len(s)))
	}
	begin := h.texts.Len()
	h.texts.WriteString(s)
	return h.texts.String()[begin:]
}

// set replaces the history.
func (h *history) set(p past) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.past, h.ids, h.texts, h.stale = p, nil, strings.Builder{}, false
	for i := range h.Views {
		h.intern(i)
	}
}

// markStale marks the history as stale after a rollback. It isn't served to other peers until set is called.
func (h *history) markStale() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stale = true
}

// setUnknown replaces the history with the given number of steps whose losses are unknown.
func (h *history) setUnknown(steps int) {
	p := past{Losses: make([]float64, steps)}
	for i := range p.Losses {
		p.Losses[i] = math.NaN()
	}
	h.set(p)
}

// copy returns a snapshot.
func (h *history) copy() past {
	h.mu.Lock()
	defer h.mu.Unlock()
	return past{Losses: slices.Clone(h.Losses), StepHashes: slices.Clone(h.StepHashes),
		Evaluations: slices.Clone(h.Evaluations), Views: slices.Clone(h.Views), Samples: h.Samples,
		Story: h.Story.clone()}
}

// encode answers an encoded request for a part of the history. It returns nil if this peer can't answer.
func (h *history) encode(ask []byte) []byte {
	var k partRequest
	if json.Unmarshal(ask, &k) != nil {
		return nil
	}
	p, ok := h.part(k)
	if !ok {
		return nil
	}
	b, err := json.Marshal(p)
	if err != nil {
		return nil // plain fields only: can't happen
	}
	return b
}

func (h *history) part(k partRequest) (p past, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stale || k.Steps < 0 || k.Steps > len(h.Losses) {
		return past{}, false
	}
	until := cmp.Or(k.Until, &position{math.MaxInt, math.MaxUint64})
	end := min(len(h.Losses), k.Steps+partSteps, max(k.Steps, until.Steps))
	p.Losses, p.Samples = h.Losses[k.Steps:end:end], h.Samples
	if k.position == (position{}) {
		p.Story = h.Story.clone()
	}
	for _, s := range h.StepHashes {
		if (s.Step > k.Steps || k.Steps == 0) && s.Step <= end {
			p.StepHashes = append(p.StepHashes, s)
		}
	}
	for _, v := range h.Evaluations { // each travels with the step that follows it
		if v.Step >= k.Steps && v.Step < end {
			p.Evaluations = append(p.Evaluations, v)
		}
	}
	for _, v := range h.Views {
		if v.Number > k.View && v.Number <= until.View && len(p.Views) < partViews {
			p.Views = append(p.Views, v)
		}
	}
	return p, true
}

const (
	historyTries = 5
	historyPause = 200 * time.Millisecond
)

// A standing is where a run stands when it admits a peer, as the log's last outcome says.
type standing struct {
	steps   int
	samples int64

	// What that outcome itself added, which the member that is asked for the history may not have applied yet.
	loss       *float64         // of the last step; may be nil
	evaluation *fsdp.Evaluation // may be nil
}

// joinHistory fetches the history up to this peer's first view.
func (s *session) joinHistory(ctx context.Context, v *swarm.View, at standing) error {
	if err := s.history.fetch(ctx, s.node, v.Number, at); err != nil {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		s.cfg.Log.Warn("the report will lack what happened before this peer joined", "err", err)
		s.history.setUnknown(at.steps)
	}
	s.history.addView(v, at.steps)
	s.history.addMembers(v.Members)
	s.history.addEvaluation(at.evaluation)
	return nil
}

// fetch replaces the history with that of the other members, up to a view.
func (h *history) fetch(ctx context.Context, node *swarm.Node, view uint64, at standing) error {
	var err error
	for range historyTries {
		var p past
		tell := func(ask []byte) ([]byte, error) { return node.History(ctx, ask) }
		p, err = collect(tell, position{at.steps, view})
		if err == nil && len(p.Losses) == at.steps-1 && at.loss != nil {
			p.Losses = append(p.Losses, *at.loss)
		}
		if err == nil && len(p.Losses) == at.steps {
			p.Samples = at.samples
			h.set(p)
			return nil
		}
		if err == nil {
			err = fmt.Errorf("got %d of %d steps", len(p.Losses), at.steps)
		}
		timer := time.NewTimer(historyPause)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return context.Cause(ctx)
		}
	}
	return fmt.Errorf("fetch the run's history: %w", err)
}

// collect assembles a history part by part, up to the given position.
func collect(tell func(ask []byte) ([]byte, error), most position) (p past, err error) {
	for {
		ask, err := json.Marshal(partRequest{p.end(), &most})
		if err != nil {
			return past{}, err
		}
		b, err := tell(ask)
		if err != nil {
			return past{}, err
		}
		var next past
		if err := json.Unmarshal(b, &next); err != nil {
			return past{}, err
		}
		if more, err := p.add(&next, most); err != nil || !more {
			return p, err
		}
	}
}

func (p *past) end() position {
	k := position{Steps: len(p.Losses)}
	if n := len(p.Views); n > 0 {
		k.View = p.Views[n-1].Number
	}
	return k
}

// add appends a part to p and reports whether more may follow. An empty part marks the end.
func (p *past) add(next *past, most position) (more bool, err error) {
	view := p.end().View
	for _, v := range next.Views {
		if v.Number <= view || v.Number > most.View {
			return false, fmt.Errorf("got view %d after view %d, want ascending views up to %d", v.Number, view, most.View)
		}
		view = v.Number
	}
	if n := len(p.Losses) + len(next.Losses); n > most.Steps || len(next.StepHashes) > len(next.Losses)+1 {
		return false, fmt.Errorf("got %d steps and %d hashes, but the run has had %d steps",
			n, len(next.StepHashes), most.Steps)
	}
	if p.end() == (position{}) {
		p.Story = next.Story.clean()
	}
	from := len(p.Losses)
	for _, v := range next.Evaluations {
		if v.Step < from || v.Step >= len(p.Losses)+len(next.Losses) {
			return false, fmt.Errorf("got the evaluation of step %d out of order", v.Step)
		}
		from = v.Step + 1
	}
	p.Evaluations = append(p.Evaluations, next.Evaluations...)
	p.Losses = append(p.Losses, next.Losses...)
	p.StepHashes = append(p.StepHashes, next.StepHashes...)
	p.Views = append(p.Views, next.Views...)
	p.Samples = next.Samples
	return len(next.Losses)+len(next.Views) > 0, nil
}

// steps returns the number of steps that the run has taken, as far as this peer knows.
func (h *history) steps() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.past.Losses)
}
