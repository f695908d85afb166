package predict

import (
	"context"
	"math"
	"slices"

	"shoal/internal/island"
	"shoal/internal/round"
	"shoal/internal/task"
)

// Rounds is the part of a plan that is about islands. Its JSON is part of shoal.Plan's.
type Rounds struct {
	Islands         int     `json:"islands"`
	Inner           int     `json:"inner"`
	Workers         int     `json:"workers"`
	IslandSeconds   float64 `json:"island_seconds"`   // on a site
	ExchangeSeconds float64 `json:"exchange_seconds"` // from the last island's end to the next round
	RoundSeconds    float64 `json:"round_seconds"`
	RoundBytes      int64   `json:"round_bytes"`  // that a site receives; mean over the sites
	WorkerBytes     int64   `json:"worker_bytes"` // that a worker sends and receives in a round; 0 if none helps
	Worth           float64 `json:"worth"`        // what a step is worth, in steps without islands
}

// The costs that don't depend on the batch, in seconds for each parameter.
const (
	perIsland = 25e-9 // loading the start, checking it, and encoding the result
	perResult = 3e-9  // adding one result
	perRound  = 20e-9 // encoding the update, applying it, and hashing the parameters
)

// The bytes of the small messages.
const (
	talkPerSecond = 500  // a site's heartbeats and reports, for each other site
	talkPerIsland = 3000 // the reports and plans that its end causes, for each site
	talkPerRound  = 3000 // Ready and Commit
	talkPerWorker = 1500 // its status and orders in a second
)

// RehearseIsland measures a step of one of the task's islands.
func RehearseIsland(ctx context.Context, t *task.Task, cfg Config) (Rehearsal, error) {
	one := t.WithoutIslands(t.Run.Train.Batch / t.Run.Train.Islands)
	cfg.Peers, cfg.Here = 1, min(cfg.Here, t.Run.Train.Islands)
	return Rehearse(ctx, one, &cfg, slices.Repeat(one.EqualViews(1), cfg.Here))
}

// OnIslands predicts a round, given the seconds that a site needs for one step of an island.
func OnIslands(t *task.Task, cfg *Config, rules *island.Run, step float64) Rounds {
	r := Rounds{Islands: rules.Islands, Inner: min(rules.Inner, t.Run.Train.Steps), Workers: cfg.Workers}
	r.Worth = worth(r.Islands, r.Inner)
	resultBytes, updateBytes := rules.Sizes()
	result, update, size := float64(resultBytes), float64(updateBytes), float64(rules.Parameters())
	header := float64(34*rules.Pieces() + 14*r.Inner + 2*len(t.Layout().Tensors))
	sites, islands, way := float64(cfg.Peers), float64(r.Islands), cfg.Latency.Seconds()
	byteTime := 0.0
	if cfg.Link > 0 {
		byteTime = framing * bitsPerByte / cfg.Link
	}

	r.IslandSeconds = float64(r.Inner)*step + perIsland*size
	checked, _ := t.Run.Trust.Checked()
	h := help{workers: cfg.Workers, checked: checked,
		begin: byteTime*update*math.Ceil(float64(cfg.Workers)/sites) + perRound*size/cfg.WorkerSpeed + 5*way,
		each:  r.IslandSeconds/cfg.WorkerSpeed + byteTime*result + 4*way}
	computing, delivered := h.finish(cfg.Peers, r.Islands, r.IslandSeconds)

	// Only the last results are waited for. The earlier ones travel while others are computed.
	others, share := (sites-1)/sites, 1.0
	received, last := others*islands*result, (sites-1)*result
	trips := 0.0
	if cfg.Peers > 1 {
		trips = 5 // the plan, the request, the pieces, Ready and Commit
	}
	if cfg.Peers > 1 && round.Owners(cfg.Peers, r.Islands) {
		share = 1 / sites
		received, last, trips = others*(share*islands*result+update), others*(result+update), trips+2
	}
	if cfg.Peers > 2 {
		trips += 3 // the report to the board, and the other voters
	}
	r.ExchangeSeconds = byteTime*last + trips*way + (share*islands*perResult+perRound)*size
	r.RoundSeconds = max(computing, r.IslandSeconds+byteTime*(received-last)) + r.ExchangeSeconds

	received += others*(islands*(header+talkPerIsland)+2*talkPerRound) + (sites-1)*talkPerSecond*r.RoundSeconds
	received += float64(delivered) * (result + header) / sites
	r.RoundBytes = int64(received)
	if delivered > 0 {
		r.WorkerBytes = int64(update + float64(delivered)/float64(cfg.Workers)*(result+header) + talkPerWorker*r.RoundSeconds)
	}
	return r
}

// help describes a run's workers.
type help struct {
	workers     int
	checked     float64 // the share of their islands that is computed twice
	begin, each float64 // seconds until they have the start, and for each island
}

// finish returns when a round's islands are done, and how many results the workers have delivered by then.
func (h help) finish(sites, islands int, each float64) (seconds float64, delivered int) {
	seconds = math.Ceil(float64(islands)/float64(sites)) * each
	if h.checked == 1 && h.workers < 2 { // a lone volunteer has nobody to check it
		return seconds, 0
	}
	for turns := 1; h.workers > 0 && h.begin+float64(turns)*h.each < seconds; turns++ {
		counted := int((float64(h.workers*turns) - h.checked) / (1 + h.checked)) // the last check seldom fits
		if h.checked == 1 && turns == 1 {                                        // a check begins when the first result is in
			counted = 0
		}
		own := math.Ceil(float64(max(min(sites, islands), islands-counted)) / float64(sites))
		seconds, delivered = max(h.begin+float64(turns)*h.each, own*each), h.workers*turns
	}
	return seconds, min(delivered, int(float64(max(0, islands-sites))*(1+h.checked)))
}

// worth estimates how many plain steps teach a model as much as one step on islands. The curve is fitted to runs of a
// small GPT; see docs/reference/islands.md. Larger models are reported to lose less.
func worth(islands, inner int) float64 {
	byIslands := 0.64 * math.Pow(float64(islands)/2, -0.25)
	if inner <= 30 {
		return byIslands * (1 + 0.06*math.Log(30/float64(inner)))
	}
	return byIslands * math.Pow(float64(inner)/30, -0.31)
}
