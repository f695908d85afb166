package cli

import (
	"fmt"
	"math"
	"time"

	"shoal"
	"shoal/internal/text"
)

// rateWindow is how far back a rate looks: long enough to be steady, short enough to follow a change.
const rateWindow = 10 * time.Second

// rateSteps is how many long steps a rate covers instead. One batch of chats can take many times as long as the next.
const rateSteps = 20

// rate measures a run's recent speed.
type rate struct {
	seen []shoal.Progress // the steps that the rate covers, oldest first
}

func (r *rate) add(p shoal.Progress) {
	least := 1
	if n := len(r.seen); n > 0 {
		gap, before := p.Elapsed-r.seen[n-1].Elapsed, r.seen[n-1].Elapsed-r.seen[0].Elapsed
		stood := n > 1 && gap > rateWindow && gap > 10*before/time.Duration(n-1)
		if gap < 0 || stood { // this peer has rejoined, or the run had stalled
			r.seen = nil
		}
		if gap > rateWindow/5 {
			least = rateSteps
		}
	}
	r.seen = append(r.seen, p)
	drop := 0
	for drop < len(r.seen)-1-least && p.Elapsed-r.seen[drop].Elapsed > rateWindow {
		drop++
	}
	r.seen = r.seen[drop:]
}

// speed returns samples and steps per second. known is false until there are two steps to compare.
func (r *rate) speed() (samples, steps float64, known bool) {
	if len(r.seen) < 2 {
		return 0, 0, false
	}
	a, b := r.seen[0], r.seen[len(r.seen)-1]
	t := (b.Elapsed - a.Elapsed).Seconds()
	if t <= 0 || b.Step <= a.Step {
		return 0, 0, false
	}
	return float64(b.Samples-a.Samples) / t, float64(b.Step-a.Step) / t, true
}

// progressLine formats p in fewer than 80 columns.
func progressLine(p shoal.Progress, r *rate) string {
	line := fmt.Sprintf("step %d/%d  loss %s", p.Step, p.Steps, lossText(p.Loss))
	samples, steps, known := r.speed()
	if known {
		line += fmt.Sprintf("  %s samples/s", text.Rate(samples))
	}
	line += "  " + counted(p.Peers, "peer")
	if known && p.Step < p.Steps {
		left := time.Duration(float64(p.Steps-p.Step) / steps * float64(time.Second))
		line += "  " + clock(left) + " left"
	}
	return line
}

// evalLine formats the evaluation in p.
func evalLine(p shoal.Progress) string {
	return fmt.Sprintf("step %d/%d  held-out loss %s  accuracy %.2f%%",
		p.Step, p.Steps, lossText(float64(p.Eval.Loss)), 100*p.Eval.Accuracy)
}

func lossText(loss float64) string {
	if math.IsNaN(loss) || math.IsInf(loss, 0) {
		return "not finite"
	}
	return fmt.Sprintf("%.4f", loss)
}

// counted returns n followed by the singular or plural of what.
func counted(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// clock formats a duration as 0:07, 12:34, 1:02:03 or "9 days".
func clock(d time.Duration) string {
	s := int64(d.Round(time.Second) / time.Second)
	switch {
	case s >= 48*3600:
		return fmt.Sprintf("%d days", s/86400)
	case s >= 3600:
		return fmt.Sprintf("%d:%02d:%02d", s/3600, s/60%60, s%60)
	}
	return fmt.Sprintf("%d:%02d", s/60, s%60)
}
