//go:build !js

package report

import (
	"fmt"
	"slices"
	"strings"

	"shoal/fsdp"
)

// A timing shows where the time of a step goes. Each peer has a bar for its average step and a lane for one particular
// step. A lane shows the peer's work on top and its transfers below.
type timing struct {
	Bars      []timeBar
	BarTicks  []tick
	Lanes     []timeLane
	LaneTicks []tick

	Microbatches []int // those that the lanes show, in order
	Shortened    bool  // a lane may lack its shortest spans
}

// A timeBar is a peer's average step.
type timeBar struct {
	*Peer
	Step   float64 // milliseconds
	Idle   float64 // fraction of Step
	Pieces []timePiece
}

// A timePiece is a part of a bar, in thousandths of the longest bar.
type timePiece struct {
	TimePart
	Share     float64 // fraction of the peer's step
	At, Width float64
}

// A timeLane is what a peer did in one step, as SVG paths in a picture of 1000 by 16.
type timeLane struct {
	*Peer
	Paths  []lanePath
	Passes []lanePass
	Idle   string // its share of this step; empty if unknown
}

// A lanePass is a microbatch's pass over a leg of a pipeline. At and Width are in percent.
type lanePass struct {
	Span
	MS, At, Width float64
}

// A lanePath draws all spans of a lane that share a colour and a row.
type lanePath struct{ Class, D string }

// timing returns nil if no peer reported its times.
func (r *Report) timing() *timing {
	t := new(timing)
	longest := 0.0
	for i := range r.Peers {
		longest = max(longest, r.Peers[i].StepMS().Sum())
	}
	if !drawn(longest) {
		return nil
	}
	for i := range r.Peers {
		t.Bars = append(t.Bars, r.Peers[i].timeBar(longest))
	}
	t.BarTicks = timeTicks(longest)
	t.lanes(r.Peers)
	return t
}

// drawn reports whether an axis of this length can be drawn.
func drawn(ms float64) bool { return ms > 1/drawable && ms < drawable }

// drawn reports whether the span can be drawn.
func (s *Span) drawn() bool { return s.StartMS >= 0 && s.EndMS >= s.StartMS && drawn(s.EndMS) }

// pass reports whether the span is a microbatch's pass over a leg of a pipeline.
func (s *Span) pass() bool {
	return s.Microbatch > 0 && (s.Kind == string(fsdp.TraceForward) || s.Kind == string(fsdp.TraceBackward))
}

func (p *Peer) timeBar(longest float64) timeBar {
	step := p.StepMS()
	b := timeBar{Peer: p, Step: step.Sum()}
	if b.Step > 0 {
		b.Idle = step.Idle / b.Step
	}
	at := 0.0
	for _, part := range step.Parts() {
		piece := timePiece{TimePart: part, At: at, Width: 1000 * max(0, part.MS) / longest}
		if b.Step > 0 {
			piece.Share = part.MS / b.Step
		}
		b.Pieces = append(b.Pieces, piece)
		at += piece.Width
	}
	return b
}

// lanes draws the peers' timelines on one axis, if there are any.
func (t *timing) lanes(peers []Peer) {
	end := 0.0
	for i := range peers {
		for _, s := range peers[i].Timeline {
			if s.drawn() {
				end = max(end, s.EndMS)
			}
		}
	}
	if end == 0 {
		return
	}
	t.LaneTicks = timeTicks(end)
	for i := range peers {
		l := peers[i].timeLane(end)
		for _, pass := range l.Passes {
			t.Microbatches = append(t.Microbatches, pass.Microbatch)
		}
		t.Lanes, t.Shortened = append(t.Lanes, l), t.Shortened || len(l.Timeline) >= fsdp.MaxEvents
	}
	slices.Sort(t.Microbatches)
	t.Microbatches = slices.Compact(t.Microbatches)
}

func (p *Peer) timeLane(end float64) timeLane {
	l := timeLane{Peer: p}
	busy, last := 0.0, 0.0
	for _, row := range laneRows {
		var d strings.Builder
		for _, s := range p.Timeline {
			if !row.has(s.Kind) || !s.drawn() {
				continue
			}
			ms := s.EndMS - s.StartMS
			if row.top == 0 {
				busy, last = busy+ms, max(last, s.EndMS)
			}
			if s.pass() {
				l.Passes = append(l.Passes, lanePass{s, ms, 100 * s.StartMS / end, 100 * ms / end})
			} else {
				width := 1000 * ms / end
				fmt.Fprintf(&d, "M%.1f %dh%.1fv%dh-%.1fz", 1000*s.StartMS/end, row.top, width, row.height, width)
			}
		}
		if d.Len() > 0 {
			l.Paths = append(l.Paths, lanePath{row.class, d.String()})
		}
	}
	if last > 0 && len(p.Timeline) < fsdp.MaxEvents { // a span that was dropped would count as idle
		l.Idle = percent(max(0, 1-busy/last))
	}
	return l
}

// A laneRow gives the position and colour for some kinds of span.
type laneRow struct {
	class       string
	top, height int
	kinds       []fsdp.EventKind
}

// laneRows puts the peer's work on top, where gaps are idle time, and its transfers below.
var laneRows = []laneRow{
	{"compute", 0, 10, []fsdp.EventKind{fsdp.TraceForward, fsdp.TraceBackward}},
	{"parameters", 0, 10, []fsdp.EventKind{fsdp.TracePack, fsdp.TraceWait, fsdp.TraceUnpack}},
	{"reduce", 0, 10, []fsdp.EventKind{fsdp.TraceGive, fsdp.TraceSum}},
	{"commit", 0, 10, []fsdp.EventKind{fsdp.TraceCommit}},
	{"update", 0, 10, []fsdp.EventKind{fsdp.TraceUpdate}},
	{"parameters", 11, 2, []fsdp.EventKind{fsdp.TraceGather, fsdp.TraceFill}},
	{"reduce", 14, 2, []fsdp.EventKind{fsdp.TraceReduce, fsdp.TraceBackup}},
}

func (r *laneRow) has(kind string) bool {
	return slices.Contains(r.kinds, fsdp.EventKind(kind))
}

// timeTicks returns the ticks of an axis from 0 to end milliseconds.
func timeTicks(end float64) []tick {
	var list []tick
	for _, at := range ticks(0, end, 5) {
		if at <= end {
			list = append(list, tick{100 * at / end, tickLabel(at) + " ms"})
		}
	}
	return list
}
