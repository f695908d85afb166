// Package shoal trains one neural network on several peers, fully sharded, with a result that does not depend on how
// many they are. Run is the whole library: one call starts a run or joins one, and returns its report.
//
// The order of a run, and where to read on: peer (host and link), swarm (the run's log and the collectives), fsdp (the
// training step), kernel (the devices), model (what is trained). cmd/shoal, testnet and programs of one's own are
// callers of Run.
package shoal

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"shoal/fsdp"
	"shoal/internal/data"
	"shoal/model"
	"shoal/report"
	"shoal/runfile"
	"shoal/swarm"
)

// Dataset is a list of samples (see fsdp.Dataset).
type Dataset = fsdp.Dataset

// RunFile is what a run file says; its fields are documented in docs/run-file.md.
type RunFile = runfile.Run

// ParseRunFile reads a run file (YAML). A key that is left out has its default; an unknown key or a value that is not
// allowed is an error that names it.
func ParseRunFile(text []byte) (RunFile, error) { return runfile.Parse(text) }

// Report is the result of a run; its fields are documented in docs/report.md.
type Report = report.Report

// Config is one peer's part in a run. The zero value of each field is its default.
type Config struct {
	// RunFile is what is trained and how. The peer that starts the run sets it; a peer that joins gets it from the
	// run and leaves it nil. With a Model of one's own its model type is "custom".
	RunFile *RunFile

	// Model and Data are the program's own model and samples, the same on every peer; Eval are held-out samples, or
	// nil. Where Model is nil, all three are made from the run file.
	Model model.Model
	Data  Dataset
	Eval  Dataset

	// Files is where this machine has the files of a run file whose data.source is files, as in "text:FILE"; several have
	// a line each. Empty means data.path of RunFile, and for a peer that joins, that it fetches them from others. What is
	// in them must be the same on every peer.
	Files string
	// Cache is the folder for what is fetched from others, "none" for memory alone. Empty means shoal/chunks in the
	// system's folder for caches (os.UserCacheDir).
	Cache string

	// Link joins the run that it names. Empty means: start one, or join the one that LAN names.
	Link string
	// Via are addresses (host:port or multiaddrs) of peers of any runs. With them, Link is the short form RUN-ID.SECRET,
	// and they are asked where that run is. A run that is started can be found through them.
	Via []string
	// LAN is the run's name on the local network. Where RunFile starts a run, it is found there by this name, and
	// whoever is on that network may join. Where RunFile is nil and Link empty, the run of this name is joined.
	LAN string
	// Peers is how many peers a new run waits for, this one included. 0 means 1.
	Peers int

	// Device is what this peer computes with: "cpu", "cuda" or, for one of several GPUs, "cuda:1". Empty, or "auto", means a
	// GPU if there is one that computes the same bits and has memory for the run, else the processor.
	Device string
	// Memory is the number of bytes that this peer offers: its share of the parameters and of the work follows it. 0
	// means what the machine, or its container, has beside the program and a margin, or what is free on the GPU if it
	// keeps its share there.
	Memory int64
	// Cores is the number of cores to compute with. 0 means all.
	Cores int
	// Kernel is the code path of the CPU: "avx512", "avx2", "neon" or "generic". Empty means the best there is. A path asks for
	// the CPU, unless Device asks for a GPU.
	Kernel string

	// Listen are the addresses to listen on, as multiaddrs or host:port. Empty means all interfaces, any port.
	Listen []string
	// Announce are further addresses under which others can dial this peer.
	Announce []string
	// Identity is the file with this peer's key, made if it is missing. Empty means a new key for this run.
	Identity string

	// Out is a folder for the trained model: model.safetensors and config.json, which OpenTrained reads. Empty means that
	// this peer doesn't keep it.
	Out string

	// SpareOut names another folder, made for it, for a model that would be lost: the one before can't take it, which is
	// why. On a peer without Out it is asked, with nil, if the peer that started the run wanted the model and nobody who
	// does is left. It is asked again until a folder takes it, or until it returns an error.
	SpareOut func(why error) (dir string, err error)

	// Checkpoint is the folder for this peer's parts of checkpoints, which it must have if checkpoint.every of the run file
	// is not 0. Peers of one machine may share it. If it is 0, a checkpoint is saved when the run is paused (Live.Pause).
	Checkpoint string
	// Resume has a run that is started go on from the newest good checkpoint in the folder Checkpoint, which must have the
	// files of all peers then; without one it begins afresh. Peers that join need no such word.
	Resume bool

	// OnSelf is called once, with this peer's id, before it talks to anybody.
	OnSelf func(peerID string)
	// OnLink is called once the run can be joined, with the link for others, on the peer that starts it.
	OnLink func(link string)
	// OnOwnLink is called on every peer once the run can be joined by way of it, with the link for that: whoever started the
	// run may be gone when others come.
	OnOwnLink func(link string)
	// OnNotice is called with each line that a user should read: that a run is being looked for, and what was found instead;
	// that the result depends on the peers (precision.reduce: fp32 or bf16, exact: false); which GPU was taken; what a run goes on from; that a checkpoint
	// could not be saved. It may be called at any time before Run returns, once at a time.
	OnNotice func(text string)
	// OnWait is called as the number of peers in a run that has not begun changes.
	OnWait func(have, want int)
	// OnLost is called when the others have gone on without this peer, before it joins again as a newcomer.
	OnLost func(reason string)
	// Progress is called after each step, and when what follows the last one begins; one call at a time.
	Progress func(Progress)
	// Trace is called for each span of a step, from several goroutines.
	Trace func(fsdp.Event)
	// OnLive is called once, when this peer is in the run, with what tells about it and can act on it meanwhile.
	OnLive func(*Live)
	// At is called at the points of each step at which faults are tried out, by the goroutine that computes, which waits
	// for it. Slow, if more than 1, has this peer compute as many times slower than it could. Both are for tests.
	At   func(fsdp.Point)
	Slow float64

	// began is the data set with which the run began, or that a model has learned from; nil if that isn't known. judges
	// says that a model is evaluated: of other data it may use all.
	began  *data.Identity
	judges bool

	// Tests make a peer misbehave by these.
	wrapComm      func(fsdp.TimedComm) fsdp.Comm
	wrapTransport func(swarm.Transport) swarm.Transport

	// Log gets what a maintainer wants to know. Nil means none.
	Log *slog.Logger
}

// Phase is what a run is busy with.
type Phase string

const (
	Training   Phase = "training"
	Evaluating Phase = "evaluating" // on held-out samples, after the last step
	Saving     Phase = "saving"     // the model into Config.Out, after that
	Pausing    Phase = "pausing"    // a checkpoint, since the run is paused; told again while it is written
)

// Progress is where a run is.
type Progress struct {
	Phase       Phase
	Step, Steps int
	Loss        float64 // mean over the step's labels; NaN if it was not finite
	Samples     int64   // committed since the start
	Elapsed     time.Duration
	Peers       int
}

// ErrEnded is wrapped by the error of a Run whose peer was not in the run when that ended: it came too late, or came
// back too late after the others had gone on without it.
var ErrEnded = errors.New("the run has ended")

// Run takes part in a run until it is done, and returns its report, which is the same on every peer but for wall times.
// When ctx is cancelled, the others take over what this peer holds before it goes. If all went well but for the files in Config.Out, there is both a
// report and an error.
//
// If all cores compute, GOMAXPROCS is higher by one while it lasts, so that the network is answered at once.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	return run(ctx, cfg)
}
