package runfile

import (
	"fmt"
	"strconv"
)

// MaxIslands is the most islands that a batch can be cut into.
const MaxIslands = 64

// maxInner keeps the losses of a round small enough for one entry of the log.
const maxInner = 10_000

// Trust says how far the run relies on strangers. It doesn't affect the result.
type Trust struct {
	// Volunteers is NoVolunteers (or empty), "twice", "unchecked", or the share of their islands that is computed again,
	// such as "0.1".
	Volunteers string `yaml:"volunteers"`
}

// NoVolunteers is the value of Trust.Volunteers that admits only members.
const NoVolunteers = "none"

// Checked returns the share of the volunteers' islands that is computed again. admitted is false if the run takes no
// volunteers.
func (t Trust) Checked() (share float64, admitted bool) {
	switch t.Volunteers {
	case "twice":
		return 1, true
	case "unchecked":
		return 0, true
	}
	share, err := strconv.ParseFloat(t.Volunteers, 64)
	if err != nil || !(share > 0 && share < 1) {
		return 0, false
	}
	return share, true
}

// InRounds reports whether the run trains on islands.
func (t Train) InRounds() bool { return t.Islands > 1 }

// SetIslands sets Train.Islands. If that turns islands on, the keys that belong to them get their defaults.
func (r *Run) SetIslands(n int) {
	if !r.Train.InRounds() {
		d := allDefaults()
		r.Train.Inner, r.Train.OuterLR, r.Train.OuterMomentum = d.Train.Inner, d.Train.OuterLR, d.Train.OuterMomentum
		r.Precision.Outer, r.Trust = d.Precision.Outer, d.Trust
	}
	r.Train.Islands = n
	r.clearOff()
}

func islandFields(t *Train) []field {
	if t.Islands == 0 { // older Go programs don't set it
		t.Islands = 1
	}
	on := t.InRounds()
	return []field{
		addedLater("1", integer("train.islands", &t.Islands, 1, MaxIslands,
			"slices of each batch that train separately and are joined after each round; must divide `batch`")),
		only(on, integer("train.inner", &t.Inner, 1, maxInner, "steps in a round")),
		only(on, number("train.outer_lr", &t.OuterLR, 0.01, 10, "how much of the islands' mean change a round applies")),
		only(on, number("train.outer_momentum", &t.OuterMomentum, 0, 0.99,
			"how much of the previous round's update is applied again")),
	}
}

func volunteers(p *string, islands bool) field {
	if islands && *p == "" {
		*p = NoVolunteers
	}
	return addedLater(NoVolunteers, field{key: "trust.volunteers", value: p, unquoted: true,
		help:    "whether strangers may compute islands, and how many of their islands are computed again",
		allowed: "`none`, `twice`, `unchecked`, or a share between 0 and 1 such as 0.1",
		ok: func() bool {
			_, admitted := Trust{*p}.Checked()
			return admitted || *p == NoVolunteers
		}})
}

// islandConflicts returns the settings that islands can't be combined with.
func (r *Run) islandConflicts() []conflict {
	t, p := &r.Train, &r.Precision
	if !t.InRounds() {
		return nil
	}
	const equalBytes = "every device must compute the same bytes for an island"
	return []conflict{
		{t.Batch%t.Islands != 0, "train.islands", fmt.Sprintf("%d does not divide train.batch, %d", t.Islands, t.Batch)},
		{t.Batch%t.Islands == 0 && t.Microbatch > t.Batch/t.Islands && t.Microbatch <= t.Batch, "train.microbatch",
			fmt.Sprintf("%d is more than an island's part of the batch, %d", t.Microbatch, t.Batch/t.Islands)},
		{!p.Exact, "precision.exact", "must be true with train.islands: " + equalBytes},
		{p.Reduce == "fp32" || p.Reduce == "bf16", "precision.reduce",
			"must be fixed32 or fixed16 with train.islands: " + equalBytes},
		{r.Mesh.Strategy == "pipeline", "mesh.strategy", "an island needs the whole model: leave out pipeline or islands"},
		{t.Keep == "best", "train.keep", "best is not available with train.islands, use last"},
	}
}

// fitIslands adjusts the defaults that islands would contradict.
func (d *Draft) fitIslands(t *Train) {
	if !t.InRounds() {
		return
	}
	if !d.Has("train.batch") {
		t.Batch = (t.Batch + t.Islands - 1) / t.Islands * t.Islands
		if d.Has("train.microbatch") {
			t.Batch = max(t.Batch, t.Islands*t.Microbatch)
		}
	}
	if !d.Has("train.microbatch") {
		t.Microbatch = max(1, min(t.Microbatch, t.Batch/t.Islands))
	}
	if !d.Has("train.keep") {
		t.Keep = "last"
	}
}
