package shoal

import (
	"cmp"

	"shoal/fsdp"
	"shoal/internal/data"
	"shoal/internal/task"
	"shoal/internal/text"
	"shoal/model"
	"shoal/report"
	"shoal/status"
)

// maxLosses is the maximum number of points in About.Losses.
const maxLosses = 500

// About describes a run to someone who is considering joining it. docs/internals/page.md explains its JSON.
type About struct {
	Run     AboutRun     `json:"run"`
	Link    string       `json:"link"` // for joining via this peer; has its certificates and the run's secret
	Joining AboutJoining `json:"joining"`
	Status  Status       `json:"status"`
	// Losses are pairs of step (from 1) and loss, thinned out evenly to at most 500. A non-finite loss is null in JSON.
	Losses           [][2]report.Number `json:"losses"`
	SamplesPerSecond float64            `json:"samples_per_second"`
	PeersSeen        int                `json:"peers_seen"` // distinct peers in all views so far, and all devices
}

// AboutRun describes what a run trains.
type AboutRun struct {
	ID         string `json:"id"`
	Name       string `json:"name"`
	Model      string `json:"model"` // in words
	Data       string `json:"data"`  // data.source of the run file
	Steps      int    `json:"steps"`
	Strategy   string `json:"strategy"`
	Parameters int64  `json:"parameters"`
	Precision  string `json:"precision"` // precision.params and precision.reduce, joined by a slash

	Parent         string `json:"parent"`          // the name of the model that the run starts from; may be empty
	BaseParameters int64  `json:"base_parameters"` // with LoRA: those that are not trained, nor counted in Parameters
	Samples        int    `json:"samples"`         // in the training data
}

// AboutJoining estimates what a new peer would hold and download if it offered an average amount of memory. On
// islands, it is about a device that only computes.
type AboutJoining struct {
	ParameterBytes int64 `json:"parameters_bytes"` // the parameters it would own
	MemoryBytes    int64 `json:"memory_bytes"`     // its peak memory, without activations
	DownloadBytes  int64 `json:"download_bytes"`   // what it would download once: its share, a base, and data

	RoundBytes int64 `json:"round_bytes,omitempty"` // on islands: what it would download in each round

	// StepBytes is what it would send and receive in a step if it computed an equal share, before packing.
	StepBytes int64 `json:"step_bytes"`
	// WorkFLOPs is the smallest piece of work: a microbatch, or an island. A device gets one only if it finishes it
	// while the run computes WorkSamples. Both are 0 in a pipeline, and for a program's own model.
	WorkFLOPs   float64 `json:"work_flops"`
	WorkSamples int     `json:"work_samples"`
}

// About describes the run as this peer sees it now.
func (l *Live) About() About {
	a := About{Status: l.Status()}
	a.SamplesPerSecond = a.Status.SamplesPerSecond
	a.Losses = [][2]report.Number{}
	o := l.live().Overview()
	if o == nil {
		return a
	}
	every := len(o.Losses)/maxLosses + 1
	for i := (len(o.Losses) - 1) % every; i >= 0 && i < len(o.Losses); i += every { // ends on the last step
		a.Losses = append(a.Losses, [2]report.Number{report.Number(i + 1), report.Number(o.Losses[i])})
	}
	a.PeersSeen = peersSeen(o.Views, a.Status.Islands)
	a.Run, a.Joining = aboutTask(o.Task, &a.Status)
	a.Link = o.Link
	return a
}

// peersSeen counts the members of all views, and the devices that only compute, which are in none. islands may be nil.
func peersSeen(views []report.View, islands *status.Islands) int {
	seen := map[string]bool{}
	for _, v := range views {
		for _, id := range v.Members {
			seen[id] = true
		}
	}
	if islands != nil {
		for _, d := range islands.Devices {
			seen[d.Peer] = true
		}
	}
	return len(seen)
}

// aboutTask describes the task to a prospective peer, given the run's current status.
func aboutTask(t *task.Task, s *Status) (AboutRun, AboutJoining) {
	r := t.Run
	run := AboutRun{ID: s.RunID, Name: r.Name, Model: task.ModelInWords(r), Data: r.Data.Source, Steps: r.Train.Steps,
		Strategy: s.Strategy, Precision: r.Precision.Params + "/" + r.Precision.Reduce}
	for _, u := range t.Layout().Units {
		run.Parameters += int64(u.Len)
	}
	for _, tensor := range model.BaseTensors(t.Model) {
		run.BaseParameters += int64(tensor.Len())
	}
	if run.Samples = t.Data.Len(); t.Origin != nil {
		run.Parent = text.Line(t.Origin.Name)
	}
	var j AboutJoining
	if t.Islands() != nil {
		j = joiningIslands(t, s)
	} else {
		j = joiningShards(t, max(2, s.InView()+1, len(s.Members)+s.Missing), run.Parameters)
	}
	j.DownloadBytes += dataBytes(t, r.Train.Steps-s.Step)
	if j.WorkFLOPs *= sampleFLOPs(t, run.Parameters+run.BaseParameters); j.WorkFLOPs == 0 {
		j.WorkSamples = 0
	}
	return run, j
}

// joiningIslands leaves out the data, and gives WorkFLOPs in samples.
func joiningIslands(t *task.Task, s *Status) AboutJoining {
	rules, train := t.Islands(), t.Run.Train
	j := AboutJoining{ParameterBytes: 4 * int64(rules.Parameters()), DownloadBytes: t.Base.Size(),
		WorkSamples: train.Batch * train.Inner}
	j.WorkFLOPs = float64(j.WorkSamples) / float64(train.Islands)
	result, update := rules.Sizes()
	_, j.MemoryBytes = task.IslandMemory(rules, t.EngineConfig(), false)
	j.MemoryBytes += t.Base.Size()
	if j.RoundBytes = update; s.Step > 0 { // the last update comes too, because it is the momentum
		j.DownloadBytes += j.ParameterBytes + update
	} else if !t.Seeded() {
		j.DownloadBytes += j.ParameterBytes
	}
	devices := int64(1)
	for _, d := range cmp.Or(s.Islands, &status.Islands{}).Devices {
		if d.Here {
			devices++
		}
	}
	j.StepBytes = (update + max(result, result*int64(train.Islands)/max(2, devices))) / int64(train.Inner)
	return j
}

// joiningShards is like joiningIslands, for the last of that many members.
func joiningShards(t *task.Task, members int, parameters int64) AboutJoining {
	cfg := t.EngineConfigFor(&fsdp.View{Rank: members - 1, Size: members})
	_, peak := fsdp.Need(&cfg)
	all, view := int64(members), t.EqualViews(members)[members-1]
	computed, base := t.BasePart(view)
	j := AboutJoining{ParameterBytes: 4 * parameters / all, MemoryBytes: peak + computed,
		DownloadBytes: base + task.BytesPerParameter*parameters*int64(1+t.Copies(members))/all}
	if !t.Pipelined() {
		j.WorkFLOPs, j.WorkSamples = float64(min(t.Run.Train.Microbatch, t.Run.Train.Batch)), t.Run.Train.Batch
	}
	cfg = t.EngineConfigFor(&view)
	cfg.Eval, cfg.Hyper.EvalEvery, cfg.Hyper.Steps = nil, 0, members // with few microbatches, members take turns
	j.StepBytes = 2 * fsdp.Received(&cfg, nil) / all                 // equal members send as much as they receive
	return j
}

// dataBytes returns how much of the run's files a peer fetches in that many steps. Samples come in a random order, so
// each may bring a new chunk.
func dataBytes(t *task.Task, steps int) (size int64) {
	if t.Manifest == nil {
		return 0
	}
	for _, f := range t.Manifest.Files {
		size += f.Size
	}
	return min(size, int64(max(0, steps))*int64(t.Run.Train.Batch)*data.ChunkSize)
}

// sampleFLOPs estimates the operations that training takes for an average sample, without attention.
func sampleFLOPs(t *task.Task, parameters int64) float64 {
	m := t.Run.Model
	tokens := float64(m.Context)
	if set, ok := t.Data.(data.Uneven); ok {
		first, sum := t.Order(0), 0
		for _, i := range first {
			sum += set.Length(i)
		}
		tokens = float64(sum) / float64(len(first))
	} else if m.Vision() {
		tokens = float64((m.Image/m.Patch)*(m.Image/m.Patch) + 1)
	}
	products := 3.0 // for each weight: the output, and the gradients of the input and of the weight
	if t.Run.LoRA.On() {
		products = 2
	}
	return 2 * products * float64(parameters) * tokens
}
