package session

import (
	"context"
	"log/slog"
	"time"

	"shoal/fsdp"
	"shoal/internal/cache"
	"shoal/internal/island"
	"shoal/internal/modeldir"
	"shoal/internal/task"
	"shoal/model"
	"shoal/report"
	"shoal/runfile"
	"shoal/swarm"
)

// Config has the fields of shoal.Config, which documents them.
type Config struct {
	RunFile       *runfile.Run
	Model         model.Model
	Data, Eval    fsdp.Dataset
	Files, Cache  string
	From, Adapter string

	Link, LAN, Identity   string
	Via, Listen, Announce []string
	Peers                 int
	ComputeOnly           bool
	Relay                 string
	Carry                 float64
	MapPorts              bool
	Cluster               *Cluster
	Links                 string
	NewLinks              bool
	Wait                  time.Duration
	AwaitResume           bool

	Name     string
	Previews bool
	Prompts  []string

	Device, Kernel string
	Memory         int64
	Cores          int

	Out, Checkpoint string
	SpareOut        func(why error) (dir string, err error)
	Resume          bool
	SaveEvery       time.Duration
	SpareCheckpoint func(run string, why error) (dir string, err error)

	OnSelf, OnLink, OnOwnLink, OnNotice, OnLost func(string)

	OnDeserted func() (dirs []string)
	OnWait     func(have, want int)
	OnWork     func(what string, done, total int64)
	Progress   func(Progress)
	OnHistory  func(report.History)
	Trace      func(fsdp.Event)
	OnLive     func(*Live)
	Log        *slog.Logger

	At    func(fsdp.Point)
	Slow  float64
	Find  task.Find
	Hooks Hooks
}

// Hooks let tests make a peer misbehave. Each may be nil.
type Hooks struct {
	WrapComm      func(fsdp.TimedComm) fsdp.Comm // called for each new engine
	WrapTransport func(swarm.Transport) swarm.Transport
	Next          func(*swarm.Node, context.Context) (swarm.Entry, error) // replaces Node.Next
	Tamper        func(*island.Result) *island.Result                     // replaces each island's result
	EveryPreview  bool                                                    // see preview.Config.Always
}

// Progress has the fields of shoal.Progress, which documents them.
type Progress struct {
	Phase       Phase
	Step, Steps int
	Loss        float64
	Samples     int64
	Elapsed     time.Duration
	Peers       int
	LR          float64
	Eval        *report.StepEval
}

// Phase is what a run is currently doing.
type Phase string

// The phases are documented in package shoal.
const (
	Training   Phase = "training"
	Evaluating Phase = "evaluating"
	Evaluated  Phase = "evaluated"
	Saving     Phase = "saving"
	Pausing    Phase = "pausing"
)

// onDisk is false in a browser. Testing it keeps the code for model folders out of the download.
const onDisk = kind == "daemon"

// Inputs returns the fields that a task is built from.
func (c *Config) Inputs() task.Inputs {
	in := task.Inputs{Model: c.Model, Data: c.Data, Eval: c.Eval, Files: c.Files, From: c.From,
		Adapter: c.Adapter, Find: c.Find,
		OnNotice: c.OnNotice, Cache: cache.At(c.Cache), Progress: c.OnWork}
	if onDisk {
		in.Export = modeldir.Export
	}
	return in
}

// Hardware returns the fields that select the device.
func (c *Config) Hardware() task.Hardware {
	return task.Hardware{Device: c.Device, Kernel: c.Kernel, Cores: c.Cores, Memory: c.Memory}
}

// Joins reports whether this peer joins a run rather than starting one.
func (c *Config) Joins() bool { return c.Link != "" || c.RunFile == nil && c.LAN != "" }
