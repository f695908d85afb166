package testnet

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"sync"
	"time"

	"shoal"
	"shoal/report"
	"shoal/swarm"
)

// event is one message from a child. Exactly one field is set.
type event struct {
	Self   string        `json:"self,omitempty"`
	Link   string        `json:"link,omitempty"`
	Wait   *waitEvent    `json:"wait,omitempty"`
	Step   *stepEvent    `json:"step,omitempty"`
	Report *shoal.Report `json:"report,omitempty"`
	Notice string        `json:"notice,omitempty"`
	Blame  *blameEvent   `json:"blame,omitempty"`
	At     *atEvent      `json:"at,omitempty"`
	View   *Standing     `json:"view,omitempty"`
	Paused *pausedEvent  `json:"paused,omitempty"`
	Work   *workEvent    `json:"work,omitempty"`

	History *report.History `json:"history,omitempty"`
}

// pausedEvent is a shoal.PausedError.
type pausedEvent struct {
	Step  int    `json:"step"`
	Steps int    `json:"steps"`
	Dir   string `json:"dir"`
	Err   string `json:"error"`
}

// atEvent reports that the child has paused at a point.
type atEvent struct {
	Point string `json:"point"` // as the parent named it
	Step  int    `json:"step"`  // from 1
	Phase string `json:"phase"`
}

// blameEvent names the peer that, in the sender's view, ended the run.
type blameEvent struct {
	Peer string `json:"peer"` // its id
	What string `json:"what"` // what happened to it, such as "was lost"
}

type waitEvent struct {
	Have int `json:"have"`
	Want int `json:"want"`
}

// stepEvent is a shoal.Progress; JSON has no NaN, so a loss that is not finite is absent.
type stepEvent struct {
	Phase   shoal.Phase   `json:"phase"`
	Step    int           `json:"step"`
	Steps   int           `json:"steps"`
	Loss    *float64      `json:"loss,omitempty"`
	Samples int64         `json:"samples"`
	Elapsed time.Duration `json:"elapsed_ns"`
	Peers   int           `json:"peers"`
	Wall    int64         `json:"wall_ns"` // Unix time at which the event was sent

	LR   float64          `json:"lr,omitempty"`
	Eval *report.StepEval `json:"eval,omitempty"`
}

// Events writes a child's events. Its methods may be called from any goroutine. Most ignore write errors: a write fails
// only if the parent is gone, and the child notices that when its standard input closes.
type Events struct {
	mu  sync.Mutex
	out *json.Encoder
}

// NewEvents returns an Events that writes to w.
func NewEvents(w io.Writer) *Events { return &Events{out: json.NewEncoder(w)} }

// Self sends the child's peer id.
func (e *Events) Self(peerID string) { _ = e.tell(event{Self: peerID}) }

// Failed tells the parent which peer ended the run, if err names one.
func (e *Events) Failed(err error) {
	var stopped *swarm.StoppedError
	if !errors.As(err, &stopped) || stopped.Peer == "" {
		return
	}
	what := "was lost: " + stopped.Reason
	if _, rest, ok := strings.Cut(stopped.Reason, fmt.Sprintf(" (rank %d) ", stopped.Rank)); ok && !stopped.Local {
		what = rest
	}
	_ = e.tell(event{Blame: &blameEvent{stopped.Peer, what}})
}

// paused tells the parent that the run was paused. It precedes the report.
func (e *Events) paused(p *shoal.PausedError) {
	event := event{Paused: &pausedEvent{Step: p.Step, Steps: p.Steps, Dir: p.Dir}}
	if p.Err != nil {
		event.Paused.Err = p.Err.Error()
	}
	_ = e.tell(event)
}

// Link sends the link by which others can join.
func (e *Events) Link(link string) { _ = e.tell(event{Link: link}) }

// Wait sends the number of peers that have joined.
func (e *Events) Wait(have, want int) { _ = e.tell(event{Wait: &waitEvent{have, want}}) }

// Progress sends the result of a step.
func (e *Events) Progress(p shoal.Progress) {
	s := stepEvent{Phase: p.Phase, Step: p.Step, Steps: p.Steps, Samples: p.Samples, Elapsed: p.Elapsed, Peers: p.Peers,
		Wall: time.Now().UnixNano(), LR: p.LR, Eval: p.Eval}
	if !math.IsNaN(p.Loss) && !math.IsInf(p.Loss, 0) {
		s.Loss = &p.Loss
	}
	_ = e.tell(event{Step: &s})
}

// history sends the steps that were committed before this peer's first step.
func (e *Events) history(h report.History) { _ = e.tell(event{History: &h}) }

// Notice sends a message for the user.
func (e *Events) Notice(text string) { _ = e.tell(event{Notice: text}) }

// Standing sends this peer's current status.
func (e *Events) Standing(s Standing) { _ = e.tell(event{View: &s}) }

// at tells the parent that this peer has paused at a point.
func (e *Events) at(point pausePoint, step int, phase string) {
	_ = e.tell(event{At: &atEvent{point.String(), step, phase}})
}

// Report sends the run's result.
func (e *Events) Report(r *shoal.Report) error { return e.tell(event{Report: r}) }

func (e *Events) tell(ev event) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if err := e.out.Encode(ev); err != nil {
		return fmt.Errorf("testnet: send an event to the parent: %w", err)
	}
	return nil
}

func (s *stepEvent) progress() shoal.Progress {
	p := shoal.Progress{Phase: s.Phase, Step: s.Step, Steps: s.Steps, Loss: math.NaN(), Samples: s.Samples,
		Elapsed: s.Elapsed, Peers: s.Peers, LR: s.LR, Eval: s.Eval}
	if s.Loss != nil {
		p.Loss = *s.Loss
	}
	return p
}
