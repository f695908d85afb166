package shoal

import (
	"slices"

	"shoal/fsdp"
	"shoal/internal/place"
)

// forecastSteps limits how many steps the traffic is averaged over. The rotation of work repeats sooner than that.
const forecastSteps = 128

// forecast is the memory and traffic that the formulas in docs/costs.md predict, assuming that one view lasts for the
// whole run.
type forecast struct {
	rest     int64   // bytes held between steps; maximum over the members
	need     int64   // peak bytes without activations; maximum over the members
	received float64 // tensor bytes received per step; mean over the members
	run      float64 // the same for the whole run, including the first step's retry and the evaluation
}

// equals returns each member's view of a run that starts with n identical peers.
func (t *task) equals(n int) []fsdp.View {
	at := place.Start(t.ranges(), slices.Repeat([]place.Peer{{Weight: 1, Keep: true}}, n), t.backups())
	return viewsOf(n, at)
}

// viewsOf returns the view that each of n members has of a placement.
func viewsOf(n int, at place.Map) (views []fsdp.View) {
	for r := range n {
		views = append(views, fsdp.View{Rank: r, Size: n, Owner: at.Owner, Backups: at.Backups})
	}
	return views
}

func (t *task) forecast(views []fsdp.View) (f forecast) {
	var retried []int
	if fsdp.Format(t.run.Precision.Reduce).Exact() {
		retried = []int{0}
	}
	members, steps := float64(len(views)), t.run.Train.Steps
	for i := range views {
		c := t.seen(&views[i])
		rest, need := fsdp.Need(&c)
		f.rest, f.need = max(f.rest, rest), max(f.need, need)
		c.Hyper.Steps = min(steps, forecastSteps)
		whole := float64(fsdp.Received(&c, retried))
		c.Eval = nil
		step := float64(fsdp.Received(&c, nil)) / float64(c.Hyper.Steps)
		f.received += step / members
		f.run += (whole + step*float64(steps-c.Hyper.Steps)) / members
	}
	return f
}
