package status

import "shoal/report"

// Version is the version of the JSON form. It changes when a field is removed or changes its meaning.
const Version = 1

// Status is a snapshot of a run as one peer sees it.
type Status struct {
	Version  int    `json:"version"` // see the constant Version
	RunID    string `json:"run_id"`
	Name     string `json:"name"`     // the run's name
	About    string `json:"about"`    // what the run is for, in its owner's words; may be empty
	By       string `json:"by"`       // who asks for help; may be empty
	Strategy string `json:"strategy"` // mesh.strategy in the run file
	PID      int    `json:"pid"`      // this peer's process id
	Peer     string `json:"peer"`     // this peer's id

	Step             int           `json:"step"`               // last committed step, from 1; 0 before the first
	Steps            int           `json:"steps"`              // total steps in the run
	Loss             report.Number `json:"loss"`               // loss at Step; null in JSON before step 1 or if not finite
	Samples          int64         `json:"samples"`            // samples in all committed steps
	SamplesAdded     int64         `json:"samples_added"`      // samples since this peer joined; never decreases
	SamplesPerSecond float64       `json:"samples_per_second"` // over the last ten seconds; 0 if not known yet
	Retries          int           `json:"retries"`            // attempts repeated with different exponents

	Eval     *report.StepEval `json:"eval"`      // the latest evaluation of train.eval_every; nil before the first
	BestEval *report.StepEval `json:"best_eval"` // the one with the lowest loss; nil until a loss is finite
	// HeldOut is the curve of those evaluations: pairs of step and loss, thinned out evenly to at most 200.
	HeldOut [][2]report.Number `json:"held_out"`

	Previews     *report.Previews     `json:"previews"`     // nil if the run makes none; see WithoutData
	Contributors []report.Contributor `json:"contributors"` // everybody who took part, the largest share first

	Generation uint64 `json:"generation"` // the log's generation: how often the run was recovered
	View       uint64 `json:"view"`       // number of the current view
	Fence      uint64 `json:"fence"`      // index of the log entry that began the current attempt
	Applied    uint64 `json:"applied"`    // log entries that this peer has applied
	Leader     string `json:"leader"`     // the leader's peer id; empty while there is none

	Survives   int `json:"survives"`   // simultaneous deaths that the run survives without losing anything
	Redundancy int `json:"redundancy"` // fewest backups that any shard has
	Wanted     int `json:"wanted"`     // backups that each shard should have
	Voters     int `json:"voters"`     // daemons that keep the log; a majority must stay alive

	Files   bool     `json:"files"`   // whether the training data comes from files
	Members []Member `json:"members"` // the view in rank order, then members outside it
	Phase   string   `json:"phase"`   // what this peer is doing
	Unit    int      `json:"unit"`    // the unit that Phase refers to, or -1
	Waiting []string `json:"waiting"` // ids of the peers that this one waits for
	Missing int      `json:"missing"` // how many more peers must join before the first step
	Stuck   string   `json:"stuck"`   // why the run can't continue; empty if it can
	Stalled string   `json:"stalled"` // what is delaying an unusually slow step; otherwise empty
	Faults  []Fault  `json:"faults"`  // recent removals, oldest first
	Banned  []Ban    `json:"banned"`  // peers that may not join, oldest first

	// Lending says what a `shoal lend` process is doing while it is in no run. All fields of a run are empty then.
	Lending string `json:"lending,omitempty"`

	Islands *Islands `json:"islands,omitempty"` // nil unless the run trains on islands

	Traffic     []Traffic `json:"traffic"`
	Streams     int       `json:"streams"`     // open streams
	Connections int       `json:"connections"` // open connections
	Relaying    Relaying  `json:"relaying"`
}

// WithoutData returns s for somebody who may not read the run's data, such as a watcher.
func (s Status) WithoutData() Status {
	if p := s.Previews; p != nil && p.Private {
		s.Previews = &report.Previews{Private: true, Items: []report.Preview{},
			Note: "the examples come from the run's data, so only those who help can see them"}
	}
	return s
}

// Islands describes the current round of a run on islands. The run's members are its sites.
type Islands struct {
	Islands    int      `json:"islands"`    // train.islands of the run file
	Inner      int      `json:"inner"`      // steps in a round
	Volunteers string   `json:"volunteers"` // trust.volunteers of the run file
	Done       int      `json:"done"`       // islands of this round that are done
	Devices    []Device `json:"devices"`    // those that are here, and those that have computed islands
}

// Device is a device's record, and what it is doing.
type Device struct {
	report.Device
	Here   bool `json:"here"`
	Island int  `json:"island"` // the island that it is computing, from 1; 0 for none
}

// Relaying describes the traffic that this peer carries for others that can't reach each other directly. All fields
// are 0 if this peer is a browser.
type Relaying struct {
	Circuits     int   `json:"circuits"`      // open connections between two other peers
	Peers        int   `json:"peers"`         // peers that can be reached through this one
	Bytes        int64 `json:"bytes"`         // bytes relayed in both directions since this peer joined
	MostCircuits int   `json:"most_circuits"` // limit on circuits per peer
	MostPeers    int   `json:"most_peers"`    // limit on Peers
	Full         bool  `json:"full"`          // it carries as much as it sends of its own, or more
}

// Member is one peer of the run.
type Member struct {
	ID       uint64 `json:"id"` // id in the log; a restarted process gets a new one
	Peer     string `json:"peer"`
	Name     string `json:"name"` // what it calls itself; may be empty
	Kind     string `json:"kind"` // "daemon" or "browser"
	Rank     int    `json:"rank"` // -1 if it is not in the view
	Voter    bool   `json:"voter"`
	Standby  bool   `json:"standing_by"`  // it holds nothing, because it would slow the run down
	Data     bool   `json:"data"`         // it has all of the run's data files
	Owned    int64  `json:"owned"`        // bytes of parameters and optimizer state that it owns
	BackedUp int64  `json:"backed_up"`    // bytes that it backs up for other peers
	ToFill   int    `json:"to_fill"`      // ranges that it has yet to receive
	Micros   int64  `json:"microseconds"` // time per microbatch; 0 if unknown, -1 if it has no work right now
	Carrier  string `json:"carried_by"`   // id of the peer that carries the connection to it; empty if none does

	Legs string `json:"legs,omitempty"` // in a pipeline: what it computes, in words
}

// Fault records the removal of a peer from the run.
type Fault struct {
	Peer    string  `json:"peer"`
	Reason  string  `json:"reason"`
	Fence   uint64  `json:"fence"` // the attempt that began with the removal
	Seconds float64 `json:"seconds_ago"`
}

// Ban records a peer that misbehaved. It may not join until a member readmits it.
type Ban struct {
	Peer   string `json:"peer"`
	Reason string `json:"reason"`
}

// Traffic counts bytes of one kind since the peer joined.
type Traffic struct {
	Class    string `json:"class"` // parameters, gradients, forwards, state, control, data
	Codec    string `json:"codec"` // "raw", "packed", "narrowed" or "narrowed-packed"; empty if not counted by codec
	Sent     int64  `json:"sent"`
	Received int64  `json:"received"`
}
