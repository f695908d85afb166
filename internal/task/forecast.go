package task

import (
	"slices"

	"shoal/fsdp"
	"shoal/internal/place"
)

// forecastSteps limits how many steps the traffic is averaged over. The rotation of work repeats sooner than that.
const forecastSteps = 128

// Forecast is the memory and traffic that the formulas in docs/reference/costs.md predict, assuming that one view lasts
// for the whole run.
type Forecast struct {
	Rest     int64   // bytes held between steps, with Task.Base; maximum over the members
	Need     int64   // peak bytes without activations; maximum over the members
	Received float64 // tensor bytes received per step; mean over the members
	Run      float64 // the same for the whole run, including the first step's retry and the evaluations
}

// EqualViews returns each member's view of a run that starts with n identical peers.
func (t *Task) EqualViews(n int) []fsdp.View { return t.ViewsOffering(n, 1<<50) }

// ViewsOffering is EqualViews for peers that offer this many bytes each, which may move the cuts of a pipeline.
func (t *Task) ViewsOffering(n int, memory int64) []fsdp.View {
	peer := place.Peer{Weight: max(1, memory>>20), Keep: true}
	at := place.Start(t.Ranges(), slices.Repeat([]place.Peer{peer}, n), t.Backups())
	return ViewsOf(n, at)
}

// ViewsOf returns each member's view of a placement among n members.
func ViewsOf(n int, at place.Map) (views []fsdp.View) {
	for r := range n {
		views = append(views, fsdp.View{Rank: r, Size: n, Owner: at.Owner, Backups: at.Backups})
	}
	return views
}

// Forecast applies the formulas to the members that have these views.
func (t *Task) Forecast(views []fsdp.View) (f Forecast) {
	var retried []int
	if fsdp.Format(t.Run.Precision.Reduce).Exact() {
		retried = []int{0}
	}
	members, steps := float64(len(views)), t.Run.Train.Steps
	for i := range views {
		c := t.EngineConfigFor(&views[i])
		rest, need := fsdp.Need(&c)
		base := t.Base.Held()
		if t.Pipelined() && base > 0 {
			base, _ = t.BasePart(views[i])
		}
		f.Rest, f.Need = max(f.Rest, rest+base), max(f.Need, need)
		f.Run += periodicEvaluations(c) / members
		c.Hyper.Steps, c.Hyper.EvalEvery = min(steps, forecastSteps), 0
		whole := float64(fsdp.Received(&c, retried))
		c.Eval = nil
		step := float64(fsdp.Received(&c, nil)) / float64(c.Hyper.Steps)
		f.Received += step / members
		f.Run += (whole + step*float64(steps-c.Hyper.Steps)) / members
	}
	return f
}

// periodicEvaluations returns the bytes that train.eval_every adds to what a member receives.
func periodicEvaluations(c fsdp.Config) float64 {
	if c.Hyper.EvalEvery == 0 {
		return 0
	}
	n := (c.Hyper.Steps-1)/c.Hyper.EvalEvery + 1
	c.Hyper.Steps = 1
	with := fsdp.Received(&c, nil)
	c.Hyper.EvalEvery = 0
	return float64(n) * float64(with-fsdp.Received(&c, nil))
}

// Need returns Forecast.Need alone, which is much quicker.
func Need(t *Task, views []fsdp.View) (most int64) {
	for i := range views {
		c := t.EngineConfigFor(&views[i])
		_, need := fsdp.Need(&c)
		most = max(most, need)
	}
	return most
}

// Spend returns what LoadBase and UseDevice would do with an offer, on a CPU: the bytes of the base that they keep, and
// the budget for activations. need is Forecast.Need.
func Spend(t *Task, need, offer int64) (base, budget int64) {
	if t.Base != nil {
		base = t.Base.Kept(t.baseRoom(offer))
		need += base + t.reserve(offer)/2
	}
	return base, activationBudget(offer, need)
}
