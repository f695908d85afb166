package predict

import (
	"cmp"
	"math"
	"slices"

	"shoal/internal/island"
	"shoal/internal/task"
	"shoal/runfile"
)

// Option is one way to reach the loss that the run file's steps reach without islands. Its JSON is part of
// shoal.Plan's.
type Option struct {
	Mode    string  `json:"mode"` // "alone", "sharded", "pipeline" or "islands"
	Islands int     `json:"islands,omitempty"`
	Inner   int     `json:"inner,omitempty"`
	Steps   int     `json:"steps"`
	Seconds float64 `json:"seconds"`

	DownloadSeconds float64 `json:"download_seconds,omitempty"` // the part of Seconds before the first step

	// A pipeline's train.microbatch and mesh.backups.
	Microbatch int `json:"microbatch,omitempty"`
	Backups    int `json:"backups,omitempty"`
}

// minRounds is the fewest rounds that are proposed. Shorter runs lose far more than worth says.
const minRounds = 20

// Options has the fastest way of each mode. One that isn't possible is zero.
type Options struct {
	Alone   Option `json:"alone,omitzero"`
	Sharded Option `json:"sharded,omitzero"`
	Islands Option `json:"islands,omitzero"`

	Pipeline Option `json:"pipeline,omitzero"`
}

// Sorted returns the possible options, the fastest first.
func (o Options) Sorted() []Option {
	list := []Option{o.Alone, o.Sharded, o.Pipeline, o.Islands}
	list = slices.DeleteFunc(list, func(o Option) bool { return o.Steps == 0 })
	slices.SortStableFunc(list, func(a, b Option) int { return cmp.Compare(a.Seconds, b.Seconds) })
	return list
}

// A Way is what has been planned for an Option that takes the run's own steps. Its Step is 0 if it doesn't fit.
type Way struct {
	Option
	Step     float64 // seconds
	Download int64   // bytes
}

// Together returns the ways in which all peers can take each step of a run without islands, without their figures.
func Together(r runfile.Run, peers int) []Way {
	train := r.Train
	piped := Option{Mode: "pipeline", Steps: train.Steps, Microbatch: train.Microbatch, Backups: r.Mesh.Backups}
	if r.Mesh.Strategy != "pipeline" {
		if piped.Microbatch = max(1, min(train.Microbatch, train.Batch/(task.PipeShare*peers))); !r.LoRA.On() {
			piped.Backups = 0 // their sums would be as much traffic as sharded steps
		}
	}
	return []Way{{Option: Option{Mode: "sharded", Steps: train.Steps}}, {Option: piped}}
}

// Compare returns the options for a task. alone comes from Alone.
func Compare(t *task.Task, cfg *Config, d Downloads, together []Way, alone Rehearsal) (o Options) {
	train := t.Run.Train
	steps := float64(train.Steps)
	if train.InRounds() {
		steps *= worth(train.Islands, min(train.Inner, train.Steps))
	}
	plain := max(1, int(math.Round(steps)))
	for _, w := range together {
		if w.Steps, w.Seconds = plain, steps*w.Step; w.Step > 0 && w.Mode == "pipeline" {
			o.Pipeline = w.after(Download(cfg, w.Download))
		} else if w.Step > 0 {
			o.Sharded = w.after(Download(cfg, w.Download))
		}
	}
	if alone.Step > 0 {
		o.Alone = Option{Mode: "alone", Steps: plain, Seconds: steps * alone.Step}
		o.Islands = bestIslands(t, cfg, steps, alone).after(Download(cfg, d.Islands))
	}
	return o
}

// after returns o with a download before it, unless o isn't possible.
func (o Option) after(download float64) Option {
	if o.Steps > 0 {
		o.Seconds, o.DownloadSeconds = o.Seconds+download, download
	}
	return o
}

// bestIslands returns the fastest islands that are worth this many plain steps, or nothing if the run allows none.
func bestIslands(t *task.Task, cfg *Config, steps float64, alone Rehearsal) (best Option) {
	rules := island.NewRun(island.Settings{}, t.EngineConfig())
	for rules.Islands = 2; rules.Islands <= runfile.MaxIslands; rules.Islands++ {
		for _, rules.Inner = range []int{5, 10, 20, 30, 50, 100, 200, 500} {
			o := Option{Mode: "islands", Islands: rules.Islands, Inner: rules.Inner}
			rounds := int(math.Ceil(steps / worth(o.Islands, o.Inner) / float64(o.Inner)))
			o.Steps = rounds * o.Inner
			with := *t
			if with.Run = o.Apply(t.Run); rounds < minRounds || with.Run.Validate() != nil {
				continue
			}
			step := (alone.Step-alone.Update)/float64(o.Islands) + alone.Update
			o.Seconds = float64(rounds) * OnIslands(&with, cfg, rules, step).RoundSeconds
			if best.Mode == "" || o.Seconds < best.Seconds {
				best = o
			}
		}
	}
	return best
}

// Apply returns the run file that trains this way.
func (o Option) Apply(r runfile.Run) runfile.Run {
	r.SetIslands(max(1, o.Islands))
	t := &r.Train
	if o.Mode == "pipeline" {
		r.Mesh.Strategy, r.Mesh.Backups, t.Microbatch = o.Mode, o.Backups, o.Microbatch
	} else if r.Mesh.Strategy == "pipeline" {
		r.Mesh.Strategy, r.Mesh.InFlight, r.Mesh.Backups = "fsdp", 0, max(r.Mesh.Backups, runfile.Default().Mesh.Backups)
	}
	if t.Steps, t.Warmup = o.Steps, min(t.Warmup, o.Steps); t.InRounds() {
		t.Inner, t.Microbatch, t.Keep = o.Inner, max(1, min(t.Microbatch, t.Batch/o.Islands)), "last"
	}
	return r
}
