package round

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fxamacker/cbor/v2"

	"shoal/fsdp"
	"shoal/internal/island"
	"shoal/swarm"
)

// Outcome is the payload of a log entry that ends an attempt. It describes the whole position of the run, so a site
// needs only the latest.
type Outcome struct {
	Step      int
	Start     Hash
	StateHash Hash
	Losses    []float64 // of the last round's steps
	Results   []Hash    // of its islands
	Samples   int64     // since the run began or resumed
	Bad       int       // steps that every island has skipped at the end of its round, in rounds in a row
	Save      bool      // a checkpoint of the last round is due, by the leader's clock

	Evaluation *fsdp.Evaluation // the latest; may be nil
	Devices    []Device
	Idle       []Device // devices that have been there, but have no record in Devices; the latest maxIdle
	Told       [][]byte // what sites have returned from SiteConfig.Note in this attempt

	Pausing bool
	Rows    [][]byte // by rank, once the run has ended
	Here    []string // the devices that are there then
}

// Device is the record of a device that has computed islands.
type Device struct {
	Peer     string
	Kind     string
	Role     Role
	Islands  int    // results that counted, or confirmed another's
	Disputes int    // islands on which it disagreed with a device, without a third to decide
	Out      string // why it was put out; empty if it wasn't

	Name string  `cbor:",omitempty"`
	Used float64 `cbor:",omitempty"` // islands that the run needed from it; see neededFor
}

func (id identity) record() Device {
	return Device{Peer: id.Peer, Kind: id.Kind, Role: id.Role, Name: id.Name}
}

const maxIdle = 256

// maxDevices limits Outcome.Devices. Beyond that, the records with the fewest islands are dropped.
const maxDevices = 1024

func whyOut(devices []Device, peer string) string {
	if i := slices.IndexFunc(devices, func(d Device) bool { return d.Peer == peer }); i >= 0 {
		return devices[i].Out
	}
	return ""
}

// DecodeOutcome reads an entry's payload.
func DecodeOutcome(b []byte) (*Outcome, error) {
	var o Outcome
	if err := cbor.Unmarshal(b, &o); err != nil {
		return nil, fmt.Errorf("outcome in the log (from another version of shoal?): %w", err)
	}
	return &o, nil
}

// ready is a site's report to the leader.
type ready struct {
	Step             int
	Start, StateHash Hash // where the site is

	Round *ending          // nil unless it has made the next start
	Eval  *fsdp.Evaluation // its part of the sums, if the attempt is an evaluation and no pause cut it short
	Row   []byte           // its row of the report, in the last attempt

	Waits   bool // from the board: the run can't end yet, because peers are expected
	Pause   bool
	Readmit []string
	Out     []Device // from the board
	Stop    string   // from the board

	Present []identity `cbor:",omitempty"` // from the board
	Note    []byte     `cbor:",omitempty"`
}

// ending is how a round ends.
type ending struct {
	Results         []Hash
	Next, StateHash Hash
	Bad             int
	Losses          []float64
	Credits         []Device // what this round adds to the records
}

// phase is what an attempt does.
type phase int

const (
	opening phase = iota // the first site tells the log where the run starts
	training
	evaluating
	finishing
	pausing
)

// Judge decides attempts. It holds only what every site knows, so any site can lead.
type Judge struct {
	Rules   *island.Run
	HeldOut bool // there are samples to evaluate on

	SaveDue func() bool // asked at the end of each round; may be nil
}

// phase returns what the attempt after o does.
func (j Judge) phase(o *Outcome) phase {
	if o == nil {
		return opening
	}
	h := &j.Rules.Hyper
	due := o.Step == h.Steps || h.EvalEvery > 0 && o.Step == 0 || j.Rules.Due(h.EvalEvery, o.Step)
	switch {
	case o.Pausing:
		return pausing
	case j.HeldOut && due && (o.Evaluation == nil || o.Evaluation.Step != o.Step):
		return evaluating
	case o.Step == h.Steps:
		return finishing
	}
	return training
}

func stop(reason string) swarm.Decision {
	return swarm.Decision{Kind: swarm.EntryStop, Payload: []byte(reason)}
}

func blame(what string, ranks ...int) swarm.Decision {
	return swarm.Decision{Blame: &swarm.Blame{Ranks: ranks, What: what}}
}

// Decide is the log's swarm.Config.Judge. It is a pure function, apart from SaveDue.
func (j Judge) Decide(a swarm.Attempt) swarm.Decision {
	sites := make([]ready, len(a.Readies))
	for rank, b := range a.Readies {
		if err := cbor.Unmarshal(b, &sites[rank]); err != nil {
			return blame(fmt.Sprintf("sent a result that can't be read (%v)", err), rank)
		}
	}
	if a.Prev == nil {
		first := sites[0]
		return swarm.Decision{Kind: swarm.EntryCommit,
			Payload: encode(Outcome{Step: first.Step, Start: first.Start, StateHash: first.StateHash})}
	}
	o, err := DecodeOutcome(a.Prev)
	if err != nil {
		return stop(err.Error())
	}
	now := j.phase(o)
	for rank, r := range sites {
		if r.Start != o.Start || now == evaluating && r.Eval == nil && !r.Pause {
			return blame(fmt.Sprintf("isn't where the run is, after step %d", o.Step), rank)
		}
		if why := whyOut(sites[0].Out, a.View.Members[rank].Peer); why != "" {
			return blame(why, rank)
		}
	}
	if sites[0].Stop != "" {
		return stop(sites[0].Stop)
	}
	kind := swarm.EntryCommit
	switch now {
	case training:
		if failure, failed := j.commit(o, sites); failed {
			return failure
		}
	case evaluating:
		if o.Pausing = slices.ContainsFunc(sites, func(r ready) bool { return r.Eval == nil }); !o.Pausing {
			o.Evaluation = sumOf(o, sites)
		}
	default:
		if sites[0].Waits {
			break
		}
		kind = swarm.EntryDone
		for _, r := range sites {
			o.Rows = append(o.Rows, r.Row)
		}
		for _, id := range sites[0].Present {
			o.Here = append(o.Here, id.Peer)
		}
	}
	o.Devices, o.Told = merge(o.Devices, sites[0].Out), nil
	o.noteIdle(sites[0].Present)
	for _, r := range sites {
		if len(r.Note) > 0 {
			o.Told = append(o.Told, r.Note)
		}
		o.Pausing = o.Pausing || r.Pause && o.Step < j.Rules.Hyper.Steps
		for i, d := range o.Devices {
			if slices.Contains(r.Readmit, d.Peer) {
				o.Devices[i].Out = ""
			}
		}
	}
	return swarm.Decision{Kind: kind, Payload: encode(o)}
}

// noteIdle brings o.Idle up to date. They are kept apart, so that a crowd can't push a ban out of o.Devices.
func (o *Outcome) noteIdle(present []identity) {
	listed := map[string]bool{}
	for _, d := range o.Devices {
		listed[d.Peer] = true
	}
	all := o.Idle
	for _, id := range present {
		all = append(all, id.record())
	}
	o.Idle = nil
	for _, d := range all {
		if !listed[d.Peer] {
			listed[d.Peer], o.Idle = true, append(o.Idle, d)
		}
	}
	o.Idle = o.Idle[max(0, len(o.Idle)-maxIdle):]
}

// commit moves o to the next round, if all sites have finished this one with the same results.
func (j Judge) commit(o *Outcome, sites []ready) (failure swarm.Decision, failed bool) {
	agree := map[Hash][]int{}
	for rank, r := range sites {
		if r.Round == nil || !slices.Equal(r.Round.Results, sites[0].Round.Results) {
			return failure, false
		}
		agree[r.Round.Next] = append(agree[r.Round.Next], rank)
	}
	end := j.Rules.End(o.Step)
	if len(agree) > 1 {
		return blame(fmt.Sprintf("got other parameters after step %d from the same results", end), oddOnes(agree)...), true
	}
	e := sites[0].Round
	if len(e.Losses) != end-o.Step {
		return blame("reports losses for the wrong number of steps", 0), true
	}
	// A round drops the island's optimizer state, so even a run that has diverged begins each with a few finite steps.
	if o.Bad += min(e.Bad, end-o.Step); e.Bad == 0 {
		o.Bad = 0
	}
	if bad := max(o.Bad, e.Bad); bad >= fsdp.MaxBadSteps {
		return stop(fmt.Sprintf("%d steps up to step %d, on every island: %v", bad, end, fsdp.ErrNotFinite)), true
	}
	o.Save = j.SaveDue != nil && j.SaveDue()
	for ; o.Step < end; o.Step++ {
		o.Samples += j.Rules.Samples(o.Step)
	}
	o.Start, o.StateHash, o.Losses, o.Results = e.Next, e.StateHash, e.Losses, e.Results
	o.Devices = merge(o.Devices, e.Credits)
	return failure, false
}

// oddOnes returns one rank that differs from a larger group. If no group is the largest, it returns a rank from each of
// two groups.
func oddOnes(agree map[Hash][]int) []int {
	var groups [][]int
	for _, ranks := range agree {
		groups = append(groups, ranks)
	}
	slices.SortFunc(groups, func(a, b []int) int { return cmp.Or(len(b)-len(a), a[0]-b[0]) })
	if len(groups[0]) > len(groups[1]) {
		return groups[1][:1]
	}
	return []int{groups[0][0], groups[1][0]}
}

func sumOf(o *Outcome, sites []ready) *fsdp.Evaluation {
	v := &fsdp.Evaluation{Step: o.Step, StateHash: o.StateHash, Finite: true}
	for _, r := range sites {
		v.Sum, v.Count, v.Correct = v.Sum+r.Eval.Sum, v.Count+r.Eval.Count, v.Correct+r.Eval.Correct
		v.Finite = v.Finite && r.Eval.Finite
	}
	return v
}

// merge adds to the records of devices.
func merge(records, news []Device) []Device {
	for _, d := range news {
		i := slices.IndexFunc(records, func(r Device) bool { return r.Peer == d.Peer })
		if i < 0 {
			records = append(records, d)
			continue
		}
		r := &records[i]
		r.Islands, r.Disputes, r.Out = r.Islands+d.Islands, r.Disputes+d.Disputes, cmp.Or(r.Out, d.Out)
		r.Used, r.Name = r.Used+d.Used, cmp.Or(d.Name, r.Name)
		r.Role = d.Role // a site may have become a worker
	}
	for len(records) > maxDevices {
		least := slices.MinFunc(records, func(a, b Device) int { return a.Islands - b.Islands })
		records = slices.DeleteFunc(records, func(d Device) bool { return d.Peer == least.Peer })
	}
	return records
}

// neededFor returns the claims that an island's result rests on. One member's is enough, so a volunteer that has only
// computed the same adds nothing. Otherwise it is the first volunteer's, and the second's if that was required.
func neededFor(c choice) []claim {
	right := slices.DeleteFunc(slices.Clone(c.Claims), func(other claim) bool { return other.Hash != c.Hash })
	if i := slices.IndexFunc(right, func(other claim) bool { return other.By.trusted() }); i >= 0 {
		return right[i : i+1]
	}
	if c.Pair {
		return right[:min(len(right), 2)]
	}
	return right[:min(len(right), 1)]
}

// creditsFor returns what a round with these results adds to the records of devices.
func creditsFor(choices []choice) (credits []Device) {
	for _, c := range choices {
		disputed := slices.ContainsFunc(c.Claims, func(other claim) bool { return other.Hash != c.Hash })
		needed := neededFor(c)
		for _, claim := range c.Claims {
			d := claim.By.record()
			if slices.Contains(needed, claim) {
				d.Used = 1 / float64(len(needed))
			}
			if claim.Hash == c.Hash {
				d.Islands = 1
			}
			if disputed {
				d.Disputes = 1
			}
			credits = merge(credits, []Device{d})
		}
	}
	return credits
}
