package fsdp

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"shoal/kernel"
)

// A checkpoint is made between two steps. Every member passes the ranges it owns to its Saver, which decides where to
// store them. If an owner stores no files (View.NoFiles), a backup saves that owner's ranges. Each member reports the
// result in its Ready for the next attempt. The log entry that ends that attempt tells all members whether the
// checkpoint is complete (see Saved). To load a checkpoint, set Config.Resume.

// Position is where a run stands between two steps. Together with the parameters and the AdamW state, it is all that a
// member needs to resume.
type Position struct {
	_         struct{} `cbor:",toarray"`
	Step      int      `json:"step"`       // committed steps, which is also the number of the next one
	Updates   int      `json:"updates"`    // steps that updated the parameters
	Bad       int      `json:"bad"`        // steps skipped since the last update
	Exponents []int16  `json:"exponents"`  // for the next step's sums, ordered by tensor name
	StateHash string   `json:"state_hash"` // hash of the parameters

	Best *Evaluation `json:"best,omitempty"` // the step that BestParams are from; see Outcome.Best
}

// MaxExponent bounds the magnitude of Position.Exponents, apart from NoExponent, which marks a tensor that has had no
// gradient yet.
const (
	MaxExponent = 150
	NoExponent  = expZero
)

// SavedFile is a file of a checkpoint.
type SavedFile struct {
	_      struct{} `cbor:",toarray"`
	Name   string
	Bytes  int64
	SHA256 [32]byte
}

// savedPart is a member's report on its part of a checkpoint.
type savedPart struct {
	_      struct{} `cbor:",toarray"`
	Files  []SavedFile
	Failed string // why there are no files
	Took   time.Duration
}

// Saved describes a checkpoint whose parts are all written, or explains why it was abandoned.
type Saved struct {
	_        struct{} `cbor:",toarray"`
	Position Position
	Files    []SavedFile // every member's files
	Manifest string      // hash of the checkpoint's manifest, see Decider.Manifest
	Failed   string      // why the checkpoint was abandoned; if set, there is no manifest

	Took time.Duration // for how long it kept the slowest member from training
}

// State selects one of the values that a checkpoint stores for each element.
type State uint8

const (
	Params     State = iota // float32 master parameters
	AdamM                   // AdamW's mean gradient; not for frozen parameters
	AdamV                   // AdamW's mean squared gradient; not for frozen parameters
	BestParams              // Params at the best step; only with Hyper.KeepBest, and not for frozen parameters
)

var allStates = []State{Params, AdamM, AdamV, BestParams}

// states lists the values that are held for a frozen or a trained element.
func (h *Hyper) states(frozen bool) []State {
	switch {
	case frozen:
		return allStates[:AdamM]
	case h.KeepBest:
		return allStates
	}
	return allStates[:BestParams]
}

// StateBytes returns the bytes that are held for each trained parameter, not counting its gradient.
func (h *Hyper) StateBytes() int64 { return 4 * int64(len(h.states(false))) }

// Piece is a part of a tensor: N elements, starting at First.
type Piece struct {
	Name     string
	First, N int
	Frozen   bool
}

// UnitPart is the part of a unit that one member saves.
type UnitPart struct {
	Unit       int // from 0
	Pieces     []Piece
	dev        kernel.Device
	progressed func() // called after each chunk
	chunk      []byte
	at         [][]kernel.Buffer // buffers, indexed by piece and State
}

// Part is one member's part of a checkpoint. It is valid only during Saver.Save.
type Part struct {
	Step, Rank int
	Units      []UnitPart // only the units that have something to save

	History     bool       // this is the one member that also saves the fields below
	Losses      []float64  // for all steps so far
	StepHashes  []StepHash // recorded so far
	Evaluations []Evaluation
	Story       []byte // from Config.Story
}

// Saver stores this member's parts of checkpoints. The engine's goroutine calls it between two steps.
type Saver interface {
	// Save writes a part durably and returns its files. An error abandons this checkpoint on all members.
	Save(p *Part) ([]SavedFile, error)
	// Finish completes a checkpoint, or discards this member's part of an abandoned one. It must report its own errors;
	// training continues regardless.
	Finish(s *Saved)
}

// Resume is a checkpoint to resume from.
type Resume struct {
	Position
	// Read fills dst with a tensor's values, starting at element first.
	Read func(s State, name string, first int, dst []float32) error

	Losses      []float64    // losses of the earlier steps, for the Result
	StepHashes  []StepHash   // hashes of the earlier steps, for the Result
	Evaluations []Evaluation // evaluations of the earlier steps, for the Result
	Story       []byte       // Part.Story; the engine doesn't read it
}

// check returns an error unless p fits the settings h and a model of n tensors.
func (p *Position) check(h *Hyper, n int) error {
	switch {
	case len(p.Exponents) != n:
		return fmt.Errorf("fsdp: the checkpoint has exponents of %d tensors, the model has %d", len(p.Exponents), n)
	case p.Step < 1 || p.Step > h.Steps || p.Updates < 0 || p.Updates > p.Step || p.Bad < 0 || p.Bad > p.Step-p.Updates:
		return fmt.Errorf("fsdp: a checkpoint at step %d with %d updates does not fit a run of %d steps",
			p.Step, p.Updates, h.Steps)
	case p.StateHash == "":
		return fmt.Errorf("fsdp: the checkpoint has no state hash")
	}
	return nil
}

// saveDue reports whether a checkpoint of the current state is due.
func (e *Engine) saveDue() bool {
	return e.cfg.SaveEvery > 0 && e.step > 0 && e.step%e.cfg.SaveEvery == 0 || e.last != nil && e.last.Save
}

// save passes this member's part to the Saver. The next Ready reports the result.
func (e *Engine) save() {
	e.saved = &savedPart{}
	if !e.place.keeps(e.rank) {
		return
	}
	first := 0
	for !e.place.keeps(first) {
		first++
	}
	if e.rank == first {
		for k := range e.place.Owner {
			if e.place.saver(k) < 0 {
				e.saved.Failed = fmt.Sprintf("no peer that stores files holds %s", e.layout.name(k))
				return
			}
		}
	}
	if e.cfg.Saver == nil {
		if e.rank == first || e.place.owned() > 0 {
			e.saved.Failed = "it has no folder for checkpoints"
		}
		return
	}
	e.at(PhaseCheckpoint, -1)
	defer e.endSpan(e.startSpan(TraceSave, 0))
	files, err := e.savePart(e.cfg.Saver.Save, e.rank == first, func(k int) bool { return e.place.saver(k) == e.rank })
	if err != nil {
		e.saved.Failed = truncate(err.Error())
	} else {
		e.saved.Files = files
	}
}

// savePart passes save the ranges k for which has(k) is true. This member must hold them.
func (e *Engine) savePart(save func(*Part) ([]SavedFile, error), history bool,
	has func(k int) bool) ([]SavedFile, error) {
	p := &Part{Step: e.step, Rank: e.rank, History: history,
		Losses: e.res.Losses, StepHashes: e.res.StepHashes, Evaluations: e.res.Evaluations}
	if history && e.cfg.Story != nil {
		p.Story = e.cfg.Story()
	}
	largest := 0
	for i, u := range e.units {
		part := e.unitPart(i, u, has)
		for _, piece := range part.Pieces {
			largest = max(largest, piece.N)
		}
		if len(part.Pieces) > 0 {
			p.Units = append(p.Units, part)
		}
	}
	chunk := make([]byte, 4*min(largest, saveChunk))
	e.dev.Meter().Add(kernel.Gathered, int64(len(chunk)))
	defer e.dev.Meter().Add(kernel.Gathered, -int64(len(chunk)))
	for i := range p.Units {
		p.Units[i].chunk = chunk
	}
	return save(p)
}

// truncate limits the length of text that goes into the log.
func truncate(s string) string { return s[:min(len(s), 500)] }

func (e *Engine) unitPart(i int, u *unit, has func(k int) bool) UnitPart {
	part := UnitPart{Unit: i, dev: e.dev, progressed: e.peers.Untimed}
	add := func(h *holding, s Span, off, n, at int) {
		part.Pieces = append(part.Pieces, Piece{Name: s.Param.Name, First: off - s.Off, N: n, Frozen: s.Frozen})
		var b []kernel.Buffer
		for _, state := range e.cfg.Hyper.states(s.Frozen) {
			b = append(b, h.state(state).Slice(at, n))
		}
		part.at = append(part.at, b)
	}
	for _, h := range u.holdings() {
		inHolding := func(k int) bool { return has(k) && (e.place.Owner[k] == e.rank) == (h == u.own) }
		for _, r := range e.place.runs(i, inHolding) {
			u.within(r.off, r.off+r.n, func(s Span, off, n int) {
				for done := 0; done < n; {
					at, have := h.find(off + done)
					have = min(have, n-done)
					add(h, s, off+done, have, at)
					done += have
				}
			})
		}
	}
	return part
}

// saveChunk is the number of elements downloaded at a time for saving. It is small compared with the memory for
// training, yet large enough for efficient writes.
const saveChunk = 1 << 16

// States lists the values that piece i has.
func (p *UnitPart) States(i int) []State { return slices.Clone(allStates[:len(p.at[i])]) }

// Values calls f with the values of piece i as little-endian float32, one chunk at a time. first is the chunk's offset
// in the tensor. data is valid only during the call.
func (p *UnitPart) Values(i int, s State, f func(first int, data []byte) error) error {
	piece, from := p.Pieces[i], p.at[i][s]
	for done := 0; done < piece.N; done += saveChunk {
		n := min(saveChunk, piece.N-done)
		if err := p.dev.Download(p.chunk[:4*n], from.Slice(done, n)); err != nil {
			return err
		}
		if err := f(piece.First+done, p.chunk[:4*n]); err != nil {
			return err
		}
		p.progressed()
	}
	return nil
}

// byName reorders exponents from layout order to name order, so that a checkpoint doesn't depend on how the model is
// wrapped. fromName is its inverse.
func (l *Layout) byName(exps []int16) []int16 {
	out := make([]int16, 0, len(exps))
	for _, t := range l.names() {
		out = append(out, exps[t])
	}
	return out
}

func (l *Layout) fromName(exps []int16) []int16 {
	out := make([]int16, len(exps))
	for i, t := range l.names() {
		out[t] = exps[i]
	}
	return out
}

// names returns the tensors' indices, sorted by name.
func (l *Layout) names() []int {
	order := make([]int, len(l.Tensors))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return strings.Compare(l.Tensors[a], l.Tensors[b]) })
	return order
}

// saved combines the members' reports on the checkpoint at p. It returns nil if no checkpoint was due.
func (d *Decider) saved(p Position, members []ready) *Saved {
	s := &Saved{Position: p}
	asked := false
	for r := range members {
		part := members[r].Saved
		switch {
		case part == nil:
			part = &savedPart{Failed: "it saved nothing"}
		default:
			asked = true
		}
		if part.Failed != "" && s.Failed == "" {
			s.Failed = fmt.Sprintf("rank %d: %s", r, truncate(part.Failed))
		}
		s.Files, s.Took = append(s.Files, part.Files...), max(s.Took, part.Took)
	}
	if !asked {
		return nil
	}
	s.Position.Exponents = d.Layout.byName(p.Exponents)
	if s.Failed == "" && d.Manifest != nil {
		var err error
		if s.Manifest, err = d.Manifest(s); err != nil {
			s.Failed = truncate(err.Error())
		}
	}
	if s.Failed != "" {
		s.Files, s.Manifest = nil, ""
	}
	return s
}

// loadState reads a holding's state other than Params from Config.Resume.
func (e *Engine) loadState(u *unit, h *holding) (err error) {
	chunk := make([]float32, min(h.trained, saveChunk))
	for _, s := range e.cfg.Hyper.states(false)[AdamM:] {
		h.each(&u.UnitLayout, func(sp Span, off, n, at int) {
			if sp.Frozen {
				return
			}
			for done := 0; done < n && err == nil; done += len(chunk) {
				c := chunk[:min(len(chunk), n-done)]
				err = e.cfg.Resume.Read(s, sp.Param.Name, off-sp.Off+done, c)
				e.dev.Upload(h.state(s).Slice(at+done, len(c)), kernel.Bytes(c))
			}
		})
	}
	return err
}
