package cli

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"shoal"
	"shoal/internal/text"
)

// The minimum time between two progress lines, in a pipe and on a terminal.
const (
	pipePause     = 5 * time.Second
	terminalPause = 50 * time.Millisecond
)

// display shows a run's progress. On a terminal it redraws one live line in place, below the pinned lines. In a pipe it
// prints a new line every few seconds. Its methods may be called from any goroutine.
type display struct {
	w     io.Writer
	width func() int // terminal width, or 0 in a pipe
	now   func() time.Time
	alone func() bool // nobody else writes to the terminal, so lines may be taken back; nil means that they may not
	early *display    // shows the work while the link is due in a pipe; may be nil

	mu       sync.Mutex
	held     func()    // a call of Wait that is postponed until the link is shown, or nil
	notices  []string  // not yet shown
	linkDue  bool      // the link is still to come; in a pipe it must be the first line
	pinned   []string  // stay between the permanent lines and the live line
	live     string    // the live line
	lobby    func()    // waiting, while the run waits for peers; it comes back after an evaluation
	drawn    int       // length of the live line, or 0 if there is none
	waiting  func()    // redraws the line with the waiting time; nil when not waiting
	passing  bool      // nobody reports the end of that wait, so a notice ends it
	since    time.Time // when the waiting began
	lastLine time.Time // when the last progress line was shown
	shown    shoal.Phase
	rate     rate

	bars              []bar // see bar.go
	barDrawn          bool  // the live line is one of them
	lastLook, lastBar time.Time

	stop chan struct{}
	done sync.WaitGroup
}

func newDisplay(w io.Writer) *display {
	d := &display{w: w, width: func() int { return terminal(w) }, now: time.Now, stop: make(chan struct{})}
	d.alone = func() bool { return ownsTerminal(w) }
	d.done.Go(d.tick)
	return d
}

// Close ends the live line. It may be called twice.
func (d *display) Close() {
	d.mu.Lock()
	select {
	case <-d.stop:
	default:
		close(d.stop)
	}
	d.waiting, d.bars, d.linkDue = nil, nil, false
	d.endLive()
	d.unpin()
	d.pinned = nil
	d.showNotices()
	d.mu.Unlock()
	d.done.Wait()
}

// tick keeps the waiting time and the bars up to date.
func (d *display) tick() {
	t := time.NewTicker(time.Second / 2)
	defer t.Stop()
	for {
		select {
		case <-d.stop:
			return
		case <-t.C:
			d.mu.Lock()
			if d.showBar(); d.waiting != nil && d.width() > 0 && !d.barDrawn {
				d.waiting()
			}
			d.mu.Unlock()
		}
	}
}

// Line prints a permanent line.
func (d *display) Line(format string, args ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.endLive()
	d.print(fmt.Sprintf(format, args...))
}

// Pin prints lines that stay on a terminal's screen until Close, in place of those that were pinned before.
func (d *display) Pin(lines []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.eraseBar(); d.drawn > 0 { // it comes back below
		d.draw("")
		fmt.Fprint(d.w, "\r")
	}
	d.unpin()
	d.pinned = lines
	fmt.Fprintln(d.w, strings.Join(lines, "\n"))
	if d.waiting != nil {
		d.waiting()
	}
}

// unpin erases the pinned lines and the live line, and reports whether it could.
func (d *display) unpin() bool {
	width, rows := d.width(), 0
	if width == 0 || len(d.pinned) == 0 || d.alone == nil || !d.alone() {
		d.pinned = nil // they scroll away from now on
		return false
	}
	for _, line := range d.pinned {
		rows += max(1, (utf8.RuneCountInString(line)+width-1)/width)
	}
	fmt.Fprintf(d.w, "\r\x1b[%dA\x1b[J", rows)
	d.drawn, d.barDrawn = 0, false
	return true
}

// print prints a permanent line above the pinned ones. They are drawn again only here, and not with the live line,
// because that would end the selection of a user who is copying the link.
func (d *display) print(line string) {
	d.unpin()
	fmt.Fprintln(d.w, strings.Join(append([]string{line}, d.pinned...), "\n"))
}

// Notice prints a message for the user.
func (d *display) Notice(text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.notices = append(d.notices, withFlags(text))
	d.showNotices()
}

// beforeLink reports whether nothing may be printed yet, because a script may read the link from the first line.
func (d *display) beforeLink() bool { return d.linkDue && d.width() == 0 }

// showNotices prints the notices. In a pipe they follow the link.
func (d *display) showNotices() {
	if d.beforeLink() {
		return
	}
	for _, line := range d.notices {
		if d.endLive(); d.passing {
			d.waiting = nil
		}
		if line = text.Line(line); d.width() > 0 && len(line) > d.width() { // a terminal would break it within a word
			line = strings.Join(wrapped(line, d.width()), "\n")
		}
		d.print(line)
	}
	d.notices = nil
}

// Link prints the lines about the link, followed by any output that was held back.
func (d *display) Link(lines ...string) {
	for _, line := range lines {
		d.Line("%s", line)
	}
	d.mu.Lock()
	held := d.held
	d.linkDue, d.held = false, nil
	d.showNotices()
	d.mu.Unlock()
	if held != nil {
		held()
	}
}

// Wait shows how many peers have joined while the run waits to start.
func (d *display) Wait(have, want int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.linkDue {
		d.held = func() { d.Wait(have, want) }
		return
	}
	if d.since.IsZero() {
		d.since = d.now()
	}
	text := func() string {
		if have > want {
			return "joining " + counted(have-1, "other")
		}
		if have == want {
			return fmt.Sprintf("%d of %d peers, starting", have, want)
		}
		return fmt.Sprintf("%d of %d peers, waiting %d s", have, want, int(d.now().Sub(d.since).Seconds()))
	}
	if d.width() == 0 {
		fmt.Fprintln(d.w, text())
		return
	}
	if want == 1 && have == 1 { // there is nobody to wait for
		return
	}
	d.waiting, d.lobby = func() { d.draw(text()); d.barDrawn = have > want }, nil // a latecomer's line doesn't stay
	if d.passing = have == want; have < want {
		d.waiting = func() { d.draw(fmt.Sprintf("%s for %d more to join", text(), want-have)) }
		d.lobby = d.waiting
	}
	d.waiting()
}

// phases describes the phases without steps.
var phases = map[shoal.Phase]string{
	shoal.Evaluating: "evaluating on held-out samples",
	shoal.Saving:     "writing the model",
	shoal.Pausing:    "saving a checkpoint",
}

// Progress shows a committed step, an evaluation, or the phase that the run is in.
func (d *display) Progress(p shoal.Progress) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.bars = nil // nobody reports the end of a step that was abandoned
	if d.eraseBar(); p.Eval != nil {
		d.shown = p.Phase
		d.replaceLive(evalLine(p))
		if d.waiting = d.lobby; d.lobby != nil { // islands evaluate while they wait for peers
			d.waiting()
		}
		return
	}
	if text := phases[p.Phase]; text != "" {
		if p.Phase != d.shown { // a phase may be reported more than once
			d.phase(text, p.Phase == shoal.Evaluating && p.Step > 0 && p.Step < p.Steps)
		}
		d.shown, d.passing = p.Phase, p.Phase == shoal.Pausing
		return
	}
	d.shown = p.Phase
	d.waiting, d.lobby = nil, nil
	d.rate.add(p)
	pause, show := pipePause, func(text string) { fmt.Fprintln(d.w, text) }
	if d.width() > 0 {
		pause, show = terminalPause, d.draw
	}
	if now := d.now(); p.Step >= p.Steps || now.Sub(d.lastLine) >= pause {
		d.lastLine = now
		show(progressLine(p, &d.rate))
	}
}

// phase starts a line for a phase without steps. On a terminal the line shows the elapsed time. A phase that recurs
// between steps is shown on the live line and leaves no line behind.
func (d *display) phase(text string, recurs bool) {
	if !recurs && d.lobby == nil {
		d.endLive()
	}
	if d.width() == 0 {
		if !recurs {
			fmt.Fprintln(d.w, text)
		}
		return
	}
	begin := d.now()
	d.waiting = func() { d.draw(fmt.Sprintf("%s, %d s", text, int(d.now().Sub(begin).Seconds()))) }
	d.waiting()
}

// replaceLive prints a permanent line in place of the live line.
func (d *display) replaceLive(text string) {
	d.waiting = nil
	if d.width() == 0 {
		fmt.Fprintln(d.w, text)
		return
	}
	d.draw(text)
	d.endLive()
}

// draw replaces the live line. A cursor that reaches the last column would make some terminals scroll.
func (d *display) draw(text string) {
	if most := d.width() - 1; utf8.RuneCountInString(text) > most {
		text = string([]rune(text)[:max(0, most)])
	}
	n := utf8.RuneCountInString(text)
	fmt.Fprint(d.w, "\r", text, strings.Repeat(" ", max(0, min(d.drawn, d.width()-1)-n)))
	d.live, d.drawn, d.barDrawn = text, n, false
}

// endLive leaves the live line where it is and goes to the next one. A bar leaves no line.
func (d *display) endLive() {
	if d.eraseBar(); d.drawn == 0 {
		return
	}
	rest := []string{""}
	if d.unpin() {
		rest = append([]string{d.live}, d.pinned...)
	}
	fmt.Fprintln(d.w, strings.Join(rest, "\n"))
	d.drawn = 0
}
