package report

// Fault is a fault that testnet injected, and its effect. Lost and doubled work is counted until the next fault.
type Fault struct {
	Kind           string `json:"kind"`           // kill, stop, leave or join
	Peer           int    `json:"peer"`           // the process's number, from 1
	Role           string `json:"role"`           // the role that selected the peer; empty if selected by number
	Phase          string `json:"phase"`          // the phase of the step when the fault hit; empty for a join
	Step           int    `json:"step"`           // the step in progress, from 1
	NextCommitMS   Number `json:"next_commit_ms"` // time until the survivors' next commit; NaN if there was none
	StepsLost      int    `json:"steps_lost"`
	SamplesLost    int64  `json:"samples_lost"`
	SamplesDoubled int64  `json:"samples_doubled"`
}

// Soak summarizes a long run with many faults. Each slope is the growth per 100 faults in the second half of the run,
// as a fraction of the mean.
type Soak struct {
	Faults          int    `json:"faults"`
	HashEqual       bool   `json:"hash_equal"` // the state hash matches a fault-free run on one peer
	RSSSlope        Number `json:"rss_slope"`
	StreamsSlope    Number `json:"streams_slope"`
	GoroutinesSlope Number `json:"goroutines_slope"`
	SlowestCommitMS Number `json:"slowest_commit_ms"` // the longest time from a fault to the next commit
}
