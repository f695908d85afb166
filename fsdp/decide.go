package fsdp

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"shoal/kernel/ref"
)

// Decider decides attempts. It holds only what every member knows, so any member can lead.
type Decider struct {
	Layout *Layout
	Hyper  Hyper
	// BatchSize returns the number of samples in a step's global batch.
	BatchSize func(step int) int
	// Sizes and Strategy must equal those of the members' Config.
	Sizes    Sizes
	Strategy Strategy
	// Start is the position that the run resumes from; nil for a new run.
	Start *Position
	// Manifest returns the hash of a checkpoint's manifest once all parts are written. An error abandons the
	// checkpoint.
	Manifest func(*Saved) (string, error)
}

// format returns the format in which gradients are summed.
func (d *Decider) format() format { return newFormat(&d.Hyper, d.Layout, nil) }

// next returns the step, counters and exponents of the attempt that follows prev. prev is nil at the start.
func (d *Decider) next(prev *Outcome) (step, retries, updates, bad int, exps []int16) {
	switch {
	case prev == nil && d.Start != nil:
		return d.Start.Step, 0, d.Start.Updates, d.Start.Bad, d.Layout.fromName(d.Start.Exponents)
	case prev == nil:
		return 0, 0, 0, 0, zeroExponents(len(d.Layout.Tensors))
	case prev.Kind == EntryRetry:
		return prev.Step, prev.Attempt + 1, prev.Updates, prev.Bad, prev.Next
	default:
		return prev.Step + 1, 0, prev.Updates, prev.Bad, prev.Next
	}
}

// Decide is like Judge, but treats the members as anonymous and trusted. Its results are the Verdict's Kind, Payload
// and Work. An error ends the run.
func (d *Decider) Decide(
	prev []byte, work []int64, readies [][]byte,
) (kind EntryKind, payload []byte, next []int64, err error) {
	v, err := d.Judge(Attempt{Prev: prev, Work: work, Readies: readies})
	return v.Kind, v.Payload, v.Work, err
}

// Attempt is what the leader knows about the attempt it is deciding. Slices are indexed by rank unless noted.
type Attempt struct {
	Prev    []byte   // the last outcome; nil before the first
	Work    []int64  // see Deal
	Readies [][]byte // nil for a member that holds nothing and isn't ready yet

	// Members, Owner and Backups are either all set or all nil. If nil, reports are only checked for being well formed.
	Members []Member
	Owner   []int   // by range
	Backups [][]int // by range

	Save bool // if the attempt is committed, the members save a checkpoint after it
}

// Member is what the leader knows about a member.
type Member struct {
	ID   uint64 // stable when ranks change
	Slow bool   // giving it state would slow the steps down
	Rate int64  // bytes per second that it can encrypt; 0 if unknown
	// Lag is how long this member's Ready was the only one missing. It is 0 unless that was most of the attempt.
	Lag time.Duration
}

// Verdict is how an attempt ends.
type Verdict struct {
	Kind    EntryKind
	Payload []byte  // an Outcome
	Work    []int64 // for the next attempt, see Deal
	Slow    []bool  // see Member; nil means unchanged
}

// Judge decides an attempt from the members' reports. It is a pure function. It returns ErrNotReady if it needs a
// missing report, and a *Blame if a member is at fault. Any other error ends the run.
func (d *Decider) Judge(a Attempt) (v Verdict, err error) {
	var prev *Outcome
	if a.Prev != nil {
		if prev, err = DecodeOutcome(a.Prev); err != nil {
			return v, err
		}
		if err := prev.check(len(d.Layout.Tensors)); err != nil {
			return v, err
		}
	}
	if d.Strategy == Pipeline && a.Members != nil {
		owner := d.Layout.ownersAfter(prev, a.Owner, a.Backups)
		a.Owner, a.Backups = owner, handOver(a.Owner, a.Backups, owner)
	}
	members, err := d.read(&a, prev)
	if err != nil {
		return v, err
	}
	o, err := d.decide(&a, prev, members)
	if err != nil {
		return v, err
	}
	passWishes(o, prev, members)
	v.Kind, o.Save = o.Kind, a.Save && o.Kind == EntryCommit && o.MemberRows == nil
	v.Work, v.Slow = d.nextWork(&a, prev, o, members)
	v.Payload, err = cbor.Marshal(o)
	return v, err
}

// maxRetries limits the Retry entries for one step. One retry is enough if the same samples give the same gradients,
// but checking claims takes more.
const maxRetries = 8

// decide adds up the reports and chooses between Commit, Retry and Done.
func (d *Decider) decide(a *Attempt, prev *Outcome, members []ready) (*Outcome, error) {
	o := &Outcome{Kind: EntryCommit}
	var exps []int16
	o.Step, o.Attempt, o.Updates, o.Bad, exps = d.next(prev)
	sum, pauses := &ready{}, slices.ContainsFunc(members, func(m ready) bool { return m.idle() })
	var err error
	if !pauses {
		if sum, err = d.sum(o.Step, d.trains(prev), members); err != nil {
			return nil, err
		}
	}
	if err := d.checkAudits(a, o.Step, members); err != nil {
		return nil, err
	}
	if o.Samples, o.Count = sum.Samples, sum.Count; prev != nil {
		o.Total, o.Evaluation, o.Best = prev.Total, prev.Evaluation, prev.Best
	} else if d.Start != nil {
		o.Best = d.Start.Best
	}
	if o.StateHash, err = d.stateHash(members); err != nil {
		return nil, err
	}
	if prev == nil && d.Start != nil && o.StateHash != d.Start.StateHash {
		return nil, &HashError{Got: o.StateHash, Want: d.Start.StateHash}
	}
	position := Position{Step: o.Step, Updates: o.Updates, Bad: o.Bad, Exponents: exps, StateHash: o.StateHash,
		Best: o.Best}
	o.Saved = cmp.Or(d.saved(position, members), prev.savedAgain())
	if pauses {
		return d.pause(o, exps, members), nil
	}
	if d.evaluates(prev) {
		return d.evaluated(o, exps, sum, members), nil
	}
	if o.Step == d.Hyper.Steps {
		if v := o.Evaluation; v.after(o.Step) {
			o.StateHash, sum = v.StateHash.String(), v.sums()
		}
		return d.done(o, sum, members), nil
	}
	o.MemberRows = d.pauseMarker(members)
	o.Loss = meanLoss(sum)
	if o.Notes.Claims, err = d.checkClaims(a, prev, sum, members); err != nil {
		return nil, err
	}
	base := exps
	if prev != nil && prev.Notes.Base != nil {
		base = prev.Notes.Base
	}
	if len(o.Notes.Claims) > 0 {
		o.Kind, o.Next, o.Notes.Size = EntryRetry, base, len(members)
		return o, nil
	}
	if t := notFinite(sum.Max); t >= 0 || !sum.Finite {
		o.Total += o.Samples
		return d.skip(o, exps, t)
	}
	o.Next = nextExponents(exps, sum.Max)
	d.Layout.guessExponents(o.Next)
	if d.format().outgrown(exps, sum.Max) {
		if o.Attempt >= maxRetries {
			return nil, fmt.Errorf("fsdp: the gradients of step %d still outgrow their range after %d attempts",
				o.Step, o.Attempt+1)
		}
		if o.Kind, o.Notes.Base = EntryRetry, base; d.Strategy == Pipeline && prev != nil {
			o.Notes.Claims = prev.Notes.Claims // the stand-ins finish the step
		}
		return o, nil
	}
	o.Total += o.Samples
	o.Used, o.Bad = exps, 0
	o.Updates++
	d.scalars(o, sum)
	return o, nil
}

// HashError means that the parameters of Config.Resume don't have its state hash.
type HashError struct{ Got, Want string }

func (e *HashError) Error() string {
	return fmt.Sprintf("fsdp: the state that the members loaded has hash %q, but the checkpoint has %s", e.Got, e.Want)
}

// sum adds up the members' reports and checks that no sample is missing or counted twice.
func (d *Decider) sum(step int, trained bool, members []ready) (*ready, error) {
	n := len(d.Layout.Tensors)
	s := &ready{Step: step, Finite: true, Max: zeroExponents(n), Squares: make([]u128, n)}
	for r := range members {
		m := &members[r]
		s.Samples += m.Samples
		s.Count += m.Count
		s.Loss += m.Loss
		s.Correct += m.Correct
		s.Square += m.Square
		s.Finite = s.Finite && m.Finite && m.Square >= 0 && !math.IsInf(m.Square, 1)
		if !trained {
			continue
		}
		for t := range m.Max {
			s.Max[t] = max(s.Max[t], m.Max[t])
			s.Squares[t] = s.Squares[t].add(m.Squares[t])
		}
	}
	if trained && s.Samples != int64(d.BatchSize(step)) {
		return nil, fmt.Errorf("fsdp: the members computed %d samples of step %d, want %d",
			s.Samples, step, d.BatchSize(step))
	}
	return s, nil
}

func (d *Decider) stateHash(members []ready) (string, error) {
	var covers [][][]Node
	for i := range members {
		if members[i].absent {
			continue
		}
		if members[i].Cover == nil {
			return "", nil
		}
		covers = append(covers, members[i].Cover)
	}
	return stateHash(d.Layout, covers)
}

func (d *Decider) done(o *Outcome, sum *ready, members []ready) *Outcome {
	o.Kind = EntryDone
	o.EvalCount, o.Correct = sum.Count, sum.Correct
	o.EvalLoss = meanLoss(sum)
	for i := range members {
		o.MemberRows = append(o.MemberRows, members[i].Stats)
	}
	return o
}

// MaxBadSteps is how many steps in a row may have a gradient that is not finite before the run ends with an error.
const MaxBadSteps = 10

// ErrNotFinite ends a run whose gradients were NaN or infinite for too many steps in a row.
var ErrNotFinite = errors.New("gradients are not finite: lower the learning rate or look for bad samples")

// skip commits a step without an update, because its gradient is not finite.
func (d *Decider) skip(o *Outcome, exps []int16, tensor int) (*Outcome, error) {
	o.Skipped, o.Used, o.Next = true, exps, exps
	o.Bad++
	if o.Bad >= MaxBadSteps && d.Hyper.Island == nil {
		where := "the loss"
		if tensor >= 0 {
			where = d.Layout.Tensors[tensor]
		}
		return nil, fmt.Errorf("fsdp: %d steps in a row up to step %d (first in %s): %w", o.Bad, o.Step, where, ErrNotFinite)
	}
	return o, nil
}

// scalars computes the scalars of the update. Each is rounded to float32 exactly once.
func (d *Decider) scalars(o *Outcome, sum *ready) {
	norm := d.format().norm(sum, o.Used)
	o.Norm, _ = norm.Float64()
	scale := new(big.Float).SetPrec(128).SetInt64(1)
	if clip := new(big.Float).SetFloat64(d.Hyper.Clip); d.Hyper.Clip > 0 && norm.Cmp(clip) > 0 {
		scale.Quo(clip, norm)
	}
	if sum.Count > 0 {
		scale.Quo(scale, new(big.Float).SetInt64(sum.Count))
	}
	o.Scale, _ = scale.Float32()
	lr := d.Hyper.LearningRate(o.Step)
	o.LR = float32(lr)
	o.Decay = float32(float64(lr * d.Hyper.WeightDecay))
	o.C1 = ref.BiasCorrection(float32(d.Hyper.Beta1), o.Updates)
	o.C2 = ref.BiasCorrection(float32(d.Hyper.Beta2), o.Updates)
}

func meanLoss(s *ready) float64 {
	if !s.Finite {
		return math.NaN()
	}
	if s.Count == 0 {
		return 0
	}
	return math.Ldexp(float64(s.Loss), -lossBits) / float64(s.Count)
}

func notFinite(exps []int16) int {
	for t, e := range exps {
		if e == expNotFinite {
			return t
		}
	}
	return -1
}

// nextExponents returns the exponents for the next step. They track the largest gradients just seen, but fall by at
// most one per step. Late in training, a batch with one wrong prediction has far larger gradients than a batch with
// none, so following every dip would cause repeated overflows. A tensor whose gradient was all zero keeps its exponent.
func nextExponents(exps, seen []int16) []int16 {
	next := make([]int16, len(exps))
	for t, e := range seen {
		switch {
		case e == expZero:
			next[t] = exps[t]
		case exps[t] == expZero:
			next[t] = e
		default:
			next[t] = max(e, exps[t]-1)
		}
	}
	return next
}

// guessExponents applies model.Param.GradientLike to the tensors that have no exponent yet.
func (l *Layout) guessExponents(exps []int16) {
	for _, pair := range l.like {
		if t, other := pair[0], pair[1]; exps[t] == expZero {
			exps[t] = exps[other]
		}
	}
}
