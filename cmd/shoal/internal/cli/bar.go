package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"shoal/internal/text"
)

// How long a piece of work lasts before it is shown.
const (
	barDelay     = 200 * time.Millisecond
	belowDelay   = 3 * time.Second  // if that ends a live line, which then stays on the screen
	workInPipe   = 15 * time.Second // also the time between two lines about work there
	muchWork     = 8 << 20          // in a pipe, the first piece with this many bytes is announced at once
	barCells     = 20
	estimateFrom = time.Second // the time left is unknown before
)

// A bar is a piece of work that has begun.
type bar struct {
	what               string
	first, done, total int64 // first was done when it began
	began              time.Time
	told               bool // in a pipe
}

// Work is shoal.Config.OnWork. Of several pieces of work, it shows the one that was heard of last.
func (d *display) Work(what string, done, total int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.early != nil && d.beforeLink() {
		d.early.Work(what, done, total)
		return
	}
	now := d.now()
	b := bar{what: what, first: done, began: now}
	if i := slices.IndexFunc(d.bars, func(b bar) bool { return b.what == what }); i >= 0 {
		if done >= d.bars[i].done { // otherwise it has begun again
			b = d.bars[i]
		}
		d.bars = slices.Delete(d.bars, i, i+1)
	}
	if b.done, b.total = done, total; done >= total && total > 0 {
		d.eraseBar()
		return
	}
	d.bars = append(d.bars, b)
	if done == b.first || now.Sub(d.lastLook) >= terminalPause {
		d.lastLook = now
		d.showBar()
	}
}

// showBar shows the current piece of work, if it is time to.
func (d *display) showBar() {
	if len(d.bars) == 0 {
		return
	}
	b, now, width := &d.bars[len(d.bars)-1], d.now(), d.width()
	age := now.Sub(b.began)
	if width == 0 {
		first := d.lastBar.IsZero() && b.total >= muchWork
		if first || age >= workInPipe/3 && now.Sub(d.lastBar) >= workInPipe && (b.total > 0 || !b.told) {
			d.lastBar, b.told = now, true
			fmt.Fprintln(d.w, b.line(now, 0))
		}
		return
	}
	if d.drawn > 0 && !d.barDrawn {
		if age < belowDelay {
			return
		}
		d.endLive()
	}
	if age >= barDelay {
		d.draw(b.line(now, width))
		d.lastBar, d.barDrawn = now, true
	}
}

func (d *display) eraseBar() {
	if d.barDrawn {
		d.draw("")
		fmt.Fprint(d.w, "\r")
	}
}

// line formats b for a terminal, or for a pipe if width is 0.
func (b *bar) line(now time.Time, width int) string {
	what, age := text.Line(b.what), now.Sub(b.began)
	when := fmt.Sprintf("%d s", int(age.Seconds()))
	if b.total > 0 && b.done > b.first && age >= estimateFrom {
		when = clock(time.Duration(float64(age)*float64(b.total-b.done)/float64(b.done-b.first))) + " left"
	}
	var rest string
	switch {
	case width == 0 && age < estimateFrom:
		return what
	case b.total <= 0:
		rest = ", " + when
	case width == 0:
		return fmt.Sprintf("%s: %d%%, %s", what, 100*b.done/b.total, when)
	default:
		cells := min(barCells, width/4)
		filled := strings.Repeat("#", int(int64(cells)*b.done/b.total))
		rest = fmt.Sprintf("  [%-*s] %2d%%  %s", cells, filled, 100*b.done/b.total, when)
	}
	if room := max(1, width-1-len(rest)); width > 0 && utf8.RuneCountInString(what) > room { // the time matters more
		what = string([]rune(what)[:room-1]) + "…"
	}
	return what + rest
}
