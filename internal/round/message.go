package round

import (
	"time"

	"github.com/fxamacker/cbor/v2"

	"shoal/internal/island"
	"shoal/swarm"
)

// Hash identifies a start or a result.
type Hash = island.Hash

// Role says how a device takes part.
type Role string

const (
	AsSite      Role = "site"      // keeps the start, and is waited for
	AsWorker    Role = "worker"    // only computes; it has a member's link, so it is trusted
	AsVolunteer Role = "volunteer" // only computes, and is checked
)

// identity names a device.
type identity struct {
	Peer string
	Kind string // "daemon" or "browser"
	Role Role
	Name string `cbor:",omitempty"`
}

func (id identity) trusted() bool { return id.Role != AsVolunteer }

// purpose is what a stream is for.
type purpose uint8

const (
	forBoard    purpose = iota + 1 // a site sends reports, and the board sends plans
	forPieces                      // a site asks for pieces of results and updates
	forWork                        // a worker sends its activity, and its site sends orders
	forDelivery                    // a worker hands in a result
	forStart                       // anybody fetches the start of the round
	forStatus                      // a worker asks how the run is doing
)

// hello begins every stream. The answer to it is a welcome.
type hello struct {
	Purpose     purpose
	Run, Secret string
	Offer       swarm.Offer
}

type welcome struct {
	Refused string `cbor:",omitempty"`
}

// task is an island that a device is to compute. The zero task means none.
type task struct {
	_      struct{} `cbor:",toarray"`
	Serial uint64   // tells two tasks for the same island apart
	Start  Hash
	Island int
	Trial  bool // the island is settled already, and only the result's hash is wanted
}

// activity is what a device is doing.
type activity struct {
	_     struct{} `cbor:",toarray"`
	Start Hash     // the start that it has
	Task  task
	Steps int           // how many steps of Task it has taken
	Pace  time.Duration // of one step; 0 if unknown
	Ended uint64        // the serial of the last task that it finished or gave up
	Trial Hash          // that task's result, if it was a trial
}

// order is what a site tells a device. It has no result's hash, because a volunteer could copy that.
type order struct {
	Start Hash // of the round; zero while there is nothing to compute
	Task  task
	Done  uint64 // bit i is set if nobody needs to compute island i any more

	News    News
	Refused string `cbor:",omitempty"` // why the device is out
	End     *End   `cbor:",omitempty"`
}

// News is a worker's view of the run's progress.
type News struct {
	Step    int
	Losses  []float64 // of the last round's steps
	Samples int64
	Devices int
}

// End tells a worker that the run is over.
type End struct {
	Report []byte // in JSON
	Paused bool
}

// claim says that a device got this result for an island.
type claim struct {
	Island int
	Hash   Hash
	By     identity
	Trial  bool `cbor:",omitempty"`
}

// report is what a site tells the board.
type report struct {
	Start   Hash
	Devices []presence // the site itself, and its workers
	Claims  []claim
	Holds   []Hash // the results that it has whole
	Call    uint64 // the fence of an attempt that it wants to end at once

	// Waited is, by site, how long pieces from there were still travelling once the last round's islands were done.
	Waited map[string]time.Duration
}

type presence struct {
	Who      identity
	Activity activity
}

// plan is what the board tells the sites.
type plan struct {
	Start   Hash
	Waiting bool            // for the number of peers that the run was started with
	Tasks   map[string]task // by peer
	Islands []choice
	Present []identity // the devices that are there
	Out     []Device   // devices that are out, but not yet in the log
	Stop    string     // why the run can't go on
	Call    uint64     // see report
	Slow    *SlowLine  `cbor:",omitempty"`
}

// choice is the result that counts for an island.
type choice struct {
	Hash   Hash   // zero if there is none yet
	Holder string // a site that has it whole
	Claims []claim
	Pair   bool `cbor:",omitempty"` // a volunteer's result counts only with a second one
	Done   bool // nobody needs to compute the island any more
}

// The encoding is deterministic, so that an unchanged message needn't be sent again.
var encoding, _ = cbor.CoreDetEncOptions().EncMode() // constant options

func encode(v any) []byte {
	b, err := encoding.Marshal(v)
	if err != nil {
		panic(err) // plain fields only
	}
	return b
}
