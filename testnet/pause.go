package testnet

import (
	"bufio"
	"fmt"
	"io"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// self is the role that every peer plays.
const self = "self"

// pausePoint is where a child waits for its parent: ROLE@step:N[:PHASE].
type pausePoint struct {
	role  string // self, or one of Roles
	step  int    // the earliest step, from 1
	phase string // empty: any
}

func (p pausePoint) String() string {
	text := fmt.Sprintf("%s@step:%d", p.role, p.step)
	if p.phase != "" {
		text += ":" + p.phase
	}
	return text
}

func parsePause(text string) (p pausePoint, err error) {
	role, at, _ := strings.Cut(text, "@step:")
	step, phase, _ := strings.Cut(at, ":")
	p = pausePoint{role: role, phase: phase}
	if p.step, err = strconv.Atoi(step); err != nil || p.step < 1 || role != self && !slices.Contains(Roles, role) ||
		phase != "" && !slices.Contains(Phases, phase) {
		return p, fmt.Errorf("%.100q is not a pause point, write it as in leader@step:40:ready", text)
	}
	return p, nil
}

// Pauses is the child's side of fault injection. At each point that the parent names, the training goroutine waits
// until the parent kills the process, suspends it or lets it continue. The parent sends these commands on the child's
// standard input:
//
//	pause POINT   add a point
//	clear         remove all points
//	go            end the current wait
//	save FOLDER   pause the run and save a checkpoint
//	measure       release unused memory, then send the Standing
type Pauses struct {
	events   *Events
	standing func() Standing
	save     func(dir string)

	mu     sync.Mutex
	points []pausePoint
	roles  Standing      // the last status from before the attempt's outcome was known
	known  bool          // roles belongs to the current attempt
	resume chan struct{} // not nil while At waits
	over   bool          // the parent is gone, or wants the child to end
}

// NewPauses returns a Pauses that reports to e whenever it reaches a point. standing returns the peer's current status.
func NewPauses(e *Events, standing func() Standing) *Pauses {
	return &Pauses{events: e, standing: standing}
}

// Add adds a point in the form ROLE@step:N[:PHASE].
func (p *Pauses) Add(text string) error {
	point, err := parsePause(text)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.points = append(p.points, point)
	return nil
}

// Serve executes the parent's commands until its input ends, then releases any pause.
func (p *Pauses) Serve(in io.Reader) {
	for s := bufio.NewScanner(in); s.Scan(); {
		word, rest, _ := strings.Cut(s.Text(), " ")
		switch word {
		case "go":
			p.release(false)
		case "clear":
			p.mu.Lock()
			p.points = nil
			p.mu.Unlock()
		case "save":
			p.save(rest)
		case "measure":
			debug.FreeOSMemory() // twice, because pooled buffers survive one collection
			debug.FreeOSMemory()
			now := p.standing()
			now.RSS -= freeHeap()
			p.events.Standing(now)
		case "pause":
			if err := p.Add(rest); err != nil {
				p.events.Notice(err.Error())
			}
		}
	}
	p.release(true)
}

// freeHeap returns the heap bytes that are resident but unused. The runtime caches some pages per processor.
func freeHeap() int64 {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/free:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}

func (p *Pauses) release(over bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.over = p.over || over
	if p.resume != nil {
		close(p.resume)
		p.resume = nil
	}
}

// At must be called in every phase of every step (from 1). It blocks only at a pause point.
func (p *Pauses) At(step int, phase string) {
	due := func(q pausePoint) bool { return step >= q.step }
	p.mu.Lock()
	if p.over || !slices.ContainsFunc(p.points, due) {
		p.mu.Unlock()
		return
	}
	p.mu.Unlock()
	now := p.attempt(phase)
	p.mu.Lock()
	i := slices.IndexFunc(p.points, func(q pausePoint) bool {
		return step >= q.step && (q.phase == "" || q.phase == phase) && now.plays(q.role)
	})
	if i < 0 || p.over {
		p.mu.Unlock()
		return
	}
	point := p.points[i]
	p.points = slices.Delete(p.points, i, i+1)
	resume := make(chan struct{})
	p.resume = resume
	p.mu.Unlock()
	p.events.at(point, step, phase)
	<-resume
}

// attempt returns the status that determines this peer's roles in the current attempt. A commit turns a joiner into a
// holder, but the phases after that commit still count as a joiner's. So they use the status from before the commit.
func (p *Pauses) attempt(phase string) Standing {
	late := slices.Contains(afterCommit, phase)
	p.mu.Lock()
	if late && p.known {
		defer p.mu.Unlock()
		return p.roles
	}
	p.mu.Unlock()
	now := p.standing()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.roles, p.known = now, !late
	return now
}
