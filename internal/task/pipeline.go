package task

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"shoal/fsdp"
	"shoal/internal/data"
	"shoal/internal/place"
	"shoal/kernel"
	"shoal/model"
	"shoal/report"
	"shoal/runfile"
	"shoal/swarm/member"
)

// Pipelined reports whether the run splits the model by layers.
func (t *Task) Pipelined() bool { return t.Run.Mesh.Strategy == string(fsdp.Pipeline) }

// CheckPipeline returns an error if the run asks for a pipeline, and can't be one.
func (t *Task) CheckPipeline() error {
	if c := t.EngineConfig(); t.Pipelined() {
		if err := fsdp.CheckPipeline(&c); err != nil {
			return fmt.Errorf("mesh.strategy: %w", err)
		}
	}
	return nil
}

// PipelinePeers returns the fewest peers with this offer that can train the model as a pipeline without backups, or 0
// if no number can. Each keeps a quarter of its offer for activations.
func (t *Task) PipelinePeers(memory int64) int {
	with := *t
	with.Run.Mesh.Strategy, with.Run.Mesh.Backups = string(fsdp.Pipeline), 0
	if with.Run.Validate() != nil || with.CheckPipeline() != nil {
		return 0
	}
	overfull := func(v fsdp.View) bool {
		return slices.Contains(v.Owner, v.Rank) && Need(&with, []fsdp.View{v}) > memory-memory/4
	}
	for n := 2; n <= member.MaxMembers; n++ {
		if !slices.ContainsFunc(with.ViewsOffering(n, memory), overfull) {
			return n
		}
	}
	return 0
}

// Lacks returns the first rank that offers too little memory for its part of a placement, and says by how much.
func (t *Task) Lacks(peers []place.Peer, at place.Map) (rank int, words string) {
	for rank, v := range ViewsOf(len(peers), at) {
		if need, offer := Need(t, []fsdp.View{v}), peers[rank].Weight<<20; need > offer {
			return rank, fmt.Sprintf("would need %s plus activations, but offers %s", report.Bytes(need), report.Bytes(offer))
		}
	}
	return 0, ""
}

// Stage counts a stage's weights, with those of the base, and how many of them are trained.
type Stage struct{ Weights, Trained int64 }

// Stages returns the model's stages.
func (t *Task) Stages() (list []Stage) {
	spans := map[string]fsdp.Span{}
	for _, u := range t.Layout().Units {
		for _, s := range u.Spans {
			spans[s.Param.Name] = s
		}
	}
	for _, st := range t.Model.Stages() {
		var s Stage
		for _, b := range st.Base {
			s.Weights += int64(b.Len())
		}
		for _, name := range st.Params {
			if s.Weights += int64(spans[name].N); !spans[name].Frozen {
				s.Trained += int64(spans[name].N)
			}
		}
		list = append(list, s)
	}
	return list
}

// Labeled returns the fraction of tokens that have labels, from some samples. In chats, only the answers have.
func (t *Task) Labeled() (float64, error) {
	const samples = 200
	chats, ok := t.Data.(data.Uneven)
	if !ok {
		return 1, nil
	}
	var b model.Batch
	labels, tokens := 0, 0
	for i := 0; i < chats.Len(); i += 1 + chats.Len()/samples {
		if err := t.Data.Read([]int{i}, &b); err != nil {
			return 1, err
		}
		labels, tokens = labels+b.Count(), tokens+chats.Length(i)
	}
	return float64(labels) / float64(tokens), nil
}

// stageWork returns about how long each stage takes in a step, in passes over one weight.
func (t *Task) stageWork() (work []int64) {
	passes := int64(1)
	for _, st := range t.Stages() {
		if st.Trained > 0 { // from here on, there is a backward pass
			passes = 2
		}
		work = append(work, passes*st.Weights+st.Trained)
	}
	if t.Run.Model.Language() {
		work[0] = 0 // an embedding only looks up rows
	}
	if _, here := t.Chunks.(*data.Local); here { // as on the peer that starts the run, whose ranges go into the log
		labeled, _ := t.Labeled() // a step reports the error
		work[len(work)-1] = int64(labeled * float64(work[len(work)-1]))
	}
	return work
}

// tie adds to ranges what a strategy asks of their placement.
func (t *Task) tie(ranges []place.Range) {
	tie := map[string]place.Tie{string(fsdp.Pipeline): place.ByGroup, string(fsdp.Central): place.ByModel}
	if tie[t.Run.Mesh.Strategy] == place.Loose {
		return
	}
	hyper, first := t.hyper(), map[int]int{} // by unit: its first range
	for i, r := range t.Layout().Ranges {
		if _, ok := first[r.Unit]; !ok {
			first[r.Unit] = i
		}
		perElement := int64(4)
		if !r.Frozen {
			perElement += hyper.StateBytes()
		}
		if r.Unit == 0 { // its owner keeps it in the precision of a step, too
			perElement += 4
		}
		ranges[i].Tie, ranges[i].Bytes = tie[t.Run.Mesh.Strategy], perElement*ranges[i].Size
	}
	at, stages := 0, t.Model.Stages()
	for stage, work := range t.stageWork() { // as in fsdp.Layout.Route, a stage without ranges goes with its neighbour
		if i, ok := first[stages[stage].Unit]; ok {
			at = i
		}
		ranges[at].Work += work
	}
}

// Legs returns, by rank, what the members of a pipeline compute, as in "embedding, blocks 1-11, head". It returns nil
// for other runs. owner has a rank for each range.
func (t *Task) Legs(owner []int) map[int]string {
	if !t.Pipelined() {
		return nil
	}
	legs, _ := t.Layout().Route(owner) // the engine reports the error
	words, last, kind := map[int]string{}, len(t.Model.Stages())-1, t.Run.Model.Type
	add := func(rank int, what string) { words[rank] = strings.TrimPrefix(words[rank]+", "+what, ", ") }
	span := func(rank int, what string, lo, hi int) {
		if lo == hi {
			add(rank, fmt.Sprintf("%s %d", what, lo))
		} else if lo < hi {
			add(rank, fmt.Sprintf("%ss %d-%d", what, lo, hi))
		}
	}
	for _, leg := range legs {
		if kind == runfile.Custom {
			span(leg.Rank, "stage", leg.First+1, leg.End)
			continue
		}
		if leg.First == 0 {
			add(leg.Rank, "embedding")
		}
		if span(leg.Rank, "block", max(leg.First, 1), min(leg.End, last)-1); leg.End > last {
			add(leg.Rank, "head")
		}
	}
	return words
}

// Speed measures the millions of operations that dev computes in a second. It returns 0 unless the run is a pipeline,
// whose cuts follow that.
func (t *Task) Speed(dev kernel.Device) int64 {
	if !t.Pipelined() {
		return 0
	}
	// A shorter trial would fit into one time slice of a peer that shares its cores, or has a container's quota.
	const rows, trials, atLeast = 128, 2, 300 * time.Millisecond
	dim := min(max(t.Run.Model.Dim, 256), 2048)
	x, w, y := dev.Alloc(kernel.Activations, kernel.F32, rows*dim), dev.Alloc(kernel.Activations, kernel.F32, dim*dim),
		dev.Alloc(kernel.Activations, kernel.F32, rows*dim)
	defer dev.Free(x)
	defer dev.Free(w)
	defer dev.Free(y)
	dev.Zero(x)
	dev.Zero(w)
	best := 0.0
	for range trials { // other programs only ever slow it down
		began, products := time.Now(), 0
		for ; time.Since(began) < atLeast; products++ {
			if dev.MatMul(kernel.NT, y, x, w, rows, dim, dim, false); dev.Sync() != nil {
				return 0 // the first step reports it
			}
		}
		best = max(best, float64(products)*2*rows*float64(dim*dim)/float64(time.Since(began).Microseconds()))
	}
	return int64(best)
}
