package fsdp

import (
	"errors"
	"fmt"
	"slices"

	"github.com/fxamacker/cbor/v2"
)

// Outcome is the payload of a log entry that ends an attempt. It has everything the update needs, so that no member
// computes a scalar on its own.
type Outcome struct {
	_       struct{} `cbor:",toarray"`
	Step    int      // the step that was attempted, from 0
	Attempt int      // how many earlier attempts at this step ended in a Retry
	Kind    EntryKind

	Loss    float64 // mean over the labels; NaN if it was not finite
	Samples int64
	Count   int64
	Total   int64   // samples in all committed steps since the run began or resumed, this one included
	Norm    float64 // norm of the mean gradient before clipping
	Skipped bool    // the gradient was not finite: parameters stay as they are

	Used []int16 // exponents of the sums to apply
	Next []int16 // exponents of the next attempt
	Bad  int     // steps in a row that were skipped

	Scale      float32 // clip factor / Count; times 2^(Used-F) per tensor
	LR, Decay  float32
	C1, C2     float32
	Updates    int    // updates applied so far, this one included
	StateHash  string // hash of the parameters before this step, or of the final ones; empty if none was due
	Saved      *Saved // the checkpoint before this step, if one was due
	Save       bool   // a checkpoint is due after this step, whatever Config.SaveEvery says
	EvalLoss   float64
	EvalCount  int64
	Correct    int64
	MemberRows [][]byte // by rank, once the run ends; for its earlier use, see [Note: pausing]

	Evaluation *Evaluation // the latest since the run began or resumed, or nil; see Evaluated
	Best       *Evaluation // with Hyper.KeepBest: the one with the lowest loss so far, or nil

	Notes notes // for the next decision; members don't read them

	Show bool     // the next evaluation, or else the export, hands the parameters to View.Viewers
	Told [][]byte // what members have passed to Config.Note in this attempt
}

// notes carry state from one decision to the next. They name members by id, since ranks change.
type notes struct {
	_       struct{} `cbor:",toarray"`
	Base    []int16  // the exponents with which the step began, once a retry has raised them
	Claims  []claim  // the claims for the next attempt to check
	Size    int      // size of the view in which the claims were made
	Streaks []streak
}

var decoding = func() cbor.DecMode {
	m, err := cbor.DecOptions{MaxArrayElements: 1 << 20, MaxNestedLevels: 8}.DecMode()
	if err != nil {
		panic(err) // constant options
	}
	return m
}()

// DecodeOutcome reads the payload of a Commit, Retry or Done.
func DecodeOutcome(b []byte) (*Outcome, error) {
	var o Outcome
	if err := decoding.Unmarshal(b, &o); err != nil {
		return nil, fmt.Errorf("fsdp: outcome in the log (from another version of shoal?): %w", err)
	}
	return &o, nil
}

// check returns an error unless o fits a model of n tensors.
func (o *Outcome) check(n int) error {
	if _, ok := o.Hash(); !ok && o.StateHash != "" {
		return fmt.Errorf("fsdp: outcome in the log has the invalid state hash %.80q", o.StateHash)
	}
	switch {
	case o.Kind < EntryCommit || o.Kind > EntryDone:
		return fmt.Errorf("fsdp: outcome in the log has unknown kind %d", o.Kind)
	case o.Saved != nil && o.Saved.Position.Step != o.Step:
		return fmt.Errorf("fsdp: logged outcome of step %d has a checkpoint of step %d", o.Step, o.Saved.Position.Step)
	case o.Kind == EntryDone:
		return nil
	case o.Notes.Base != nil && len(o.Notes.Base) != n,
		slices.ContainsFunc(o.Notes.Claims, func(c claim) bool { return c.Tensor < 0 || c.Tensor >= n }):
		return errors.New("fsdp: outcome in the log has notes about another model")
	case len(o.Next) != n || o.Kind == EntryCommit && len(o.Used) != n:
		return fmt.Errorf("fsdp: outcome in the log has %d and %d exponents, but the model has %d tensors",
			len(o.Used), len(o.Next), n)
	}
	return nil
}

// Hash parses StateHash. ok is false if there is none.
func (o *Outcome) Hash() (h Hash, ok bool) {
	if o.StateHash == "" { // true of most steps, so don't allocate an error
		return h, false
	}
	err := h.UnmarshalText([]byte(o.StateHash))
	return h, err == nil
}
