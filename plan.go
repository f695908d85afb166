package shoal

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"time"

	"shoal/fsdp"
	"shoal/internal/cache"
	"shoal/internal/device"
	"shoal/internal/predict"
	"shoal/internal/pretrained"
	"shoal/internal/setting"
	"shoal/internal/sysinfo"
	"shoal/internal/task"
	"shoal/kernel"
)

// PlanConfig describes the run that MakePlan plans. The zero value of each field selects its default.
type PlanConfig struct {
	RunFile *RunFile
	Files   string // as in Config

	// Peers is the number of peers. Their cores are assumed to be as fast as this machine's. 0 means 1.
	Peers int
	// The field Here is the number of peers that share this machine, as in a testnet. They are measured together. 0
	// means 1.
	Here int
	// Memory, Cores and Kernel apply to each peer, as in Config. If Memory is 0, the peers on this machine share its
	// memory equally. Cores can't exceed the machine's cores.
	Memory int64
	Cores  int
	Kernel string
	// Device is the same as in Config, except that it defaults to the CPU if Here is more than 1, as in a testnet.
	Device string

	// Workers is the number of further devices that only compute islands, such as browser tabs. If the run takes
	// volunteers, they count as such. WorkerSpeed is their speed relative to a peer; 0 means that of a tab, 0.4.
	Workers     int
	WorkerSpeed float64

	// Link is each peer's bandwidth in each direction, in bits per second. 0 leaves the network out of the plan.
	Link float64
	// SharedLink means that Link is for all peers and both directions together, as on one Wi-Fi.
	SharedLink bool
	// Latency is the one-way delay of a message.
	Latency time.Duration

	measureFor time.Duration // how long to measure steps; tests shorten it
}

// Plan predicts what a run will need and how fast it will be. docs/reference/plan.md explains its JSON.
type Plan struct {
	Version         int    `json:"version"`
	Run             string `json:"run"` // hash of the run file
	Name            string `json:"name"`
	Model           string `json:"model"` // in words
	ModelParameters int64  `json:"model_parameters"`
	Strategy        string `json:"strategy"`
	Backups         int    `json:"backups"` // copies of each shard besides the owner's
	Packing         string `json:"packing"` // wire.packing of the run file
	Peers           int    `json:"peers"`
	Here            int    `json:"here"` // peers on this machine
	Microbatches    int    `json:"microbatches"`
	Share           int    `json:"peer_microbatches"` // the most that a peer computes in a step

	// Tensor memory in bytes; maximum over the peers.
	RestBytes  int64 `json:"rest_bytes"`  // between two steps
	PeakBytes  int64 `json:"peak_bytes"`  // at the peak of a step
	NeedBytes  int64 `json:"need_bytes"`  // the minimum that a peer needs to start
	LimitBytes int64 `json:"limit_bytes"` // what a peer offers
	Fits       bool  `json:"fits"`
	OfferBytes int64 `json:"offer_bytes,omitempty"` // the smallest offer that fits

	// PipelinePeers is set if the run doesn't fit: the fewest peers for which a pipeline without backups would.
	PipelinePeers int `json:"pipeline_peers,omitempty"`
	// ProcessBytes estimates the memory of a peer's whole process at the peak of a step.
	ProcessBytes int64 `json:"process_bytes,omitempty"`
	// Scaled says that only a small part of the run was measured. The peak then comes from formulas.
	Scaled bool `json:"scaled,omitempty"`
	// LongestSample is the number of tokens in the longest chat, or 0 for other data.
	LongestSample int `json:"longest_sample,omitempty"`
	// Obstacle says why the run can't start on any machine, and is empty if it can.
	Obstacle string `json:"obstacle,omitempty"`

	// Bytes that a peer receives before packing; mean over the peers. It sends the same amount.
	StepTraffic int64   `json:"step_traffic_bytes"`
	RunTraffic  int64   `json:"run_traffic_bytes"` // with the first step's retry and the evaluation
	Packed      float64 `json:"packed_share"`      // fraction left after packing; 1 if nothing is packed

	// The model that the run starts from, which each joining peer fetches its part of before the first step.
	Parent          string  `json:"parent,omitempty"`
	DownloadBytes   int64   `json:"download_bytes,omitempty"`   // maximum over the peers
	DownloadSeconds float64 `json:"download_seconds,omitempty"` // for all of them; 0 if the network is left out

	// With LoRA: the size of the base, and how much of it RestBytes includes. The rest is read again for each pass.
	BaseBytes     int64 `json:"base_bytes,omitempty"`
	BaseHeldBytes int64 `json:"base_held_bytes,omitempty"`
	// BaseOfferBytes is the smallest offer with which the steps find the base in memory.
	BaseOfferBytes int64 `json:"base_offer_bytes,omitempty"`

	Backend          string   `json:"backend"`
	Cores            int      `json:"cores"`
	ComputeSeconds   float64  `json:"compute_seconds"` // per step, without waiting for the network
	LinkBits         float64  `json:"link_bits"`       // per second; 0: the network is left out
	LatencySeconds   float64  `json:"latency_seconds"`
	NetworkSeconds   *float64 `json:"network_seconds"`    // transfer time per step; nil if the network is left out
	StepSeconds      float64  `json:"step_seconds"`       // total per step
	SamplesPerSecond float64  `json:"samples_per_second"` // all peers together

	Steps     int `json:"steps,omitempty"`      // of the run
	PassSteps int `json:"pass_steps,omitempty"` // of one pass over the data; 0 if the run file names none

	// AloneSamplesPerSecond is the speed of one peer training alone. It is 0 if the model wouldn't fit or Peers is 1.
	AloneSamplesPerSecond float64 `json:"alone_samples_per_second,omitempty"`

	// Rounds is nil unless the run trains on islands. The figures for a step are then those of a round, divided.
	Rounds *PlanRounds `json:"rounds,omitempty"`
	// Options are ways to reach the same loss. They need a Link, and more than one device.
	Options PlanOptions `json:"options,omitzero"`
}

// The fields of these types are in docs/reference/plan.md. PlanOptions.Sorted lists the options, the fastest first, and
// PlanOption.Apply returns the run file that trains that way.
type (
	PlanRounds  = predict.Rounds
	PlanOptions = predict.Options
	PlanOption  = predict.Option
)

// maxStepSeconds is an upper bound on the step time of any valid plan.
const maxStepSeconds = 1e12

// planVersion is Plan.Version. It grows when a field changes its meaning or goes away.
const planVersion = 1

// MakePlan computes a run's memory and traffic from formulas, and measures a peer's step time on this machine. It runs
// for a few seconds in at most 3 GiB, whatever the model's size, and doesn't need the weights of the model that the run
// starts from. It returns a *ConfigError if cfg is invalid.
func MakePlan(ctx context.Context, cfg PlanConfig) (*Plan, error) {
	offered := cfg.Memory != 0
	if err := cfg.fill(); err != nil {
		return nil, err
	}
	t, err := predict.Open(ctx, *cfg.RunFile, (&Config{Files: cfg.Files, Cache: cache.None}).session().Inputs())
	if err != nil {
		return nil, setting.Wrap(ctx, err)
	}
	defer t.Close()
	plain := t.WithoutIslands(t.Run.Train.Batch)
	views := plain.ViewsOffering(cfg.Peers, cfg.Memory)
	downloads, err := predict.Downloaded(plain, views)
	if err != nil {
		return nil, setting.Wrap(ctx, err)
	}
	if err := t.CheckPipeline(); err != nil {
		return nil, setting.Wrap(ctx, err)
	}
	p, alone, err := planSteps(ctx, plain, &cfg, views, offered)
	if err != nil {
		return nil, err
	}
	if cfg.Peers > 1 {
		if alone, err = predict.Alone(ctx, plain, *cfg.predict()); err != nil {
			return nil, err
		}
	}
	samples := float64(len(t.Order(0)))
	if alone.Step > 0 && (cfg.Peers > 1 || t.Run.Train.InRounds()) {
		p.AloneSamplesPerSecond = samples / alone.Step
	}
	if cfg.Link > 0 && cfg.Peers+cfg.Workers > 1 {
		ways, err := planTogether(ctx, plain, cfg, p, offered)
		if err != nil {
			return nil, err
		}
		p.Options = predict.Compare(t, cfg.predict(), downloads, ways, alone)
	}
	p.Parent, p.DownloadBytes = downloads.Parent, downloads.Sharded
	if t.Run.Train.InRounds() {
		if err := p.onIslands(ctx, t, &cfg); err != nil {
			return nil, task.ExplainMemory(err)
		}
		if cfg.Peers+cfg.Workers > 1 {
			p.DownloadBytes = downloads.Islands
		}
	}
	p.DownloadSeconds = predict.Download(cfg.predict(), p.DownloadBytes)
	if !p.Fits {
		p.PipelinePeers = plain.PipelinePeers(cfg.Memory)
	}
	if downloads.NoWeights {
		p.Obstacle = pretrained.ErrNoWeights.Error()
	}
	p.Run, p.SamplesPerSecond = runHash(&t.Run), samples/p.StepSeconds
	return p, nil
}

// onIslands replaces the figures for sharded steps.
func (p *Plan) onIslands(ctx context.Context, t *task.Task, cfg *PlanConfig) error {
	rules := t.Islands()
	rest, need := task.IslandMemory(rules, t.EngineConfig(), true)
	r, err := predict.RehearseIsland(ctx, t, *cfg.predict())
	if err != nil {
		return err
	}
	rounds := predict.OnIslands(t, cfg.predict(), rules, r.Step)
	inner := float64(rounds.Inner)
	p.Rounds, p.Strategy, p.Backups, p.Packing, p.Packed = &rounds, "islands", cfg.Peers-1, "off", 1
	p.setMemory(rest, need, r.Memory(t, need, need, cfg.Memory))
	p.Share, p.Scaled = r.Share, r.Scaled()
	p.StepTraffic = int64(float64(rounds.RoundBytes) / inner)
	p.RunTraffic = p.StepTraffic * int64(t.Run.Train.Steps)
	p.StepSeconds, p.ComputeSeconds = rounds.RoundSeconds/inner, (rounds.RoundSeconds-rounds.ExchangeSeconds)/inner
	if cfg.Link > 0 {
		p.NetworkSeconds = new(rounds.ExchangeSeconds / inner)
	}
	return nil
}

// setMemory takes the results of the formulas for a peer's state, and adds what a step needs.
func (p *Plan) setMemory(rest, need int64, m predict.Memory) {
	p.RestBytes, p.NeedBytes, p.PeakBytes, p.OfferBytes = rest+m.Base, need, m.Peak, m.Least
	p.ProcessBytes = sysinfo.ForProcess(m.Peak)
	p.BaseHeldBytes, p.BaseOfferBytes, p.Fits = m.Base, m.BaseOffer, max(need, m.Peak) <= p.LimitBytes
}

// planTogether plans the ways in which all peers take each step of a task without islands. own is the task's own plan.
func planTogether(ctx context.Context, t *task.Task, cfg PlanConfig, own *Plan, offered bool) ([]predict.Way, error) {
	if cfg.Peers == 1 {
		return nil, nil
	}
	cfg.measureFor /= 2
	ways := predict.Together(t.Run, cfg.Peers)
	for i := range ways {
		with, p := *t, own
		if with.Run = ways[i].Apply(t.Run); with.Run.Validate() != nil || with.CheckPipeline() != nil {
			continue
		}
		views := with.ViewsOffering(cfg.Peers, cfg.Memory)
		downloads, err := predict.Downloaded(&with, views)
		if err == nil && with.Pipelined() != t.Pipelined() {
			p, _, err = planSteps(ctx, &with, &cfg, views, offered)
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if err == nil && p.Fits { // the task's own plan was made, so an error means that this way is too large
			ways[i].Step, ways[i].Download = p.StepSeconds, downloads.Sharded
		}
	}
	return ways, nil
}

// planSteps plans a task without islands. offered says whether the user chose cfg.Memory.
func planSteps(ctx context.Context, t *task.Task, cfg *PlanConfig, views []fsdp.View,
	offered bool) (*Plan, predict.Rehearsal, error) {
	if t.Pipelined() && cfg.Peers > 1 {
		return planPipeline(ctx, t, cfg, views, offered)
	}
	r, err := predict.Rehearse(ctx, t, cfg.predict(), views)
	if errors.Is(err, kernel.ErrMemory) {
		return nil, r, setting.Invalid("peers", task.ExplainMemory(err))
	}
	if err != nil {
		return nil, r, err
	}
	cfg.limitToCard(&r, offered)
	f := t.Forecast(views)
	p := newPlan(t, cfg, f)
	p.Backend, p.Share, p.Packed, p.Scaled = r.Backend, r.Share, r.Packed, r.Scaled()
	p.setMemory(f.Rest, f.Need, r.Memory(t, f.Rest, f.Need, cfg.Memory))
	r.Step += r.Packing * f.Received / float64(cfg.Cores)
	p.ComputeSeconds = r.Step
	p.StepSeconds = r.Step
	if cfg.Link > 0 {
		transfer, step := predict.OnLink(t, cfg.predict(), views, f, r)
		p.NetworkSeconds, p.StepSeconds = &transfer, step
	}
	return p, r, nil
}

// planPipeline is planSteps for a split by layers.
func planPipeline(ctx context.Context, t *task.Task, cfg *PlanConfig, views []fsdp.View,
	offered bool) (*Plan, predict.Rehearsal, error) {
	line, err := predict.OnPipeline(ctx, t, cfg.predict(), views)
	if err != nil {
		return nil, line.Rehearsal, task.ExplainMemory(err)
	}
	cfg.limitToCard(&line.Rehearsal, offered)
	f := t.Forecast(views)
	p := newPlan(t, cfg, f)
	p.Backend, p.Share, p.Packed, p.Scaled = line.Backend, p.Microbatches, line.Packed, line.Scaled()
	p.setMemory(f.Rest, f.Need, line.Memory)
	if p.ComputeSeconds, p.StepSeconds = line.Compute, line.Step; cfg.Link > 0 {
		p.NetworkSeconds = &line.Transfer
	}
	return p, line.Rehearsal, nil
}

// limitToCard makes a GPU's free memory the offer, unless the user has chosen a smaller one.
func (c *PlanConfig) limitToCard(r *predict.Rehearsal, offered bool) {
	if card := r.Card / int64(c.Here); r.Card > 0 && !r.Offload && (!offered || c.Memory > card) {
		c.Memory = card
	}
}

// fill validates c and fills in the defaults.
func (c *PlanConfig) fill() error {
	if c.RunFile == nil {
		return &ConfigError{Err: errors.New("PlanConfig.RunFile is needed")}
	}
	one := Config{Peers: c.Peers, Memory: c.Memory, Cores: c.Cores, Kernel: c.Kernel, Device: c.Device}
	if err := one.Check(); err != nil {
		return err
	}
	c.Peers, c.Here = cmp.Or(c.Peers, 1), cmp.Or(c.Here, 1)
	if err := setting.InRange(c.Here, 1, c.Peers); err != nil {
		return setting.Invalid("here", err)
	}
	if c.Here > 1 {
		c.Device = cmp.Or(c.Device, device.CPU)
	}
	c.measureFor = cmp.Or(c.measureFor, predict.UsualMeasureFor)
	c.Memory, c.Cores = cmp.Or(c.Memory, task.SpareMemory(c.Here)), cmp.Or(c.Cores, task.AllCores())
	c.WorkerSpeed = cmp.Or(c.WorkerSpeed, 0.4)
	switch {
	case c.Workers < 0 || c.Workers > 1000:
		return setting.Invalid("workers", setting.InRange(c.Workers, 0, 1000))
	case !(c.WorkerSpeed >= 0.001 && c.WorkerSpeed <= 1000):
		return setting.Invalid("worker-speed", fmt.Errorf("%v is not allowed here, use 0.001 to 1000", c.WorkerSpeed))
	case c.Cores > task.AllCores():
		return setting.Invalid("cores", fmt.Errorf(
			"%d is more than this machine has, use 1 to %d, or plan on a machine like the peers'",
			c.Cores, task.AllCores()))
	case c.Link < 0 || math.IsNaN(c.Link) || math.IsInf(c.Link, 0):
		return setting.Invalid("link", fmt.Errorf("%v bits per second is not allowed here", c.Link))
	case c.Latency < 0:
		return setting.Invalid("latency", fmt.Errorf("%v is not allowed here, use a time such as 20ms", c.Latency))
	case c.SharedLink && c.Link == 0:
		return setting.Invalid("link", errors.New("say how fast the shared network is, "+setting.NameLink))
	case c.Latency > 0 && c.Link == 0:
		return setting.Invalid("latency", errors.New("say how fast the network is, too, "+setting.NameLink))
	}
	return nil
}

func (c *PlanConfig) predict() *predict.Config {
	sharing := 1
	if c.SharedLink {
		sharing = c.Peers + c.Workers
	}
	return &predict.Config{
		Hardware: task.Hardware{Device: c.Device, Kernel: c.Kernel, Cores: c.Cores, Memory: c.Memory},
		Peers:    c.Peers, Here: c.Here, Link: c.Link / float64(sharing), Shared: c.SharedLink, Latency: c.Latency,
		Workers: c.Workers, WorkerSpeed: c.WorkerSpeed, MeasureFor: c.measureFor,
	}
}

// newPlan returns the parts of a plan that need no measurement.
func newPlan(t *task.Task, cfg *PlanConfig, f task.Forecast) *Plan {
	return &Plan{
		Version: planVersion, Name: t.Run.Name, Model: task.ModelInWords(t.Run),
		ModelParameters: int64(t.Layout().Parameters()), Microbatches: t.Microbatches(),
		Strategy: t.Run.Mesh.Strategy, Packing: t.Run.Wire.Packing, Backups: t.Copies(cfg.Peers),
		Peers: cfg.Peers, Here: cfg.Here, Cores: cfg.Cores,
		LimitBytes: cfg.Memory, BaseBytes: t.Base.Size(),
		Steps: t.Run.Train.Steps, PassSteps: predict.StepsPerPass(t),
		LongestSample: max(task.LongestSample(t.Data), task.LongestSample(t.Eval)),
		StepTraffic:   int64(math.Round(f.Received)), RunTraffic: int64(math.Round(f.Run)),
		LinkBits: cfg.Link, LatencySeconds: cfg.Latency.Seconds(),
	}
}

// runHash identifies the run file that a plan was made for.
func runHash(r *RunFile) string {
	h := sha256.Sum256(r.Canonical())
	return hex.EncodeToString(h[:])
}

// Check returns an error unless p is a valid plan for the given run file and number of peers.
func (p *Plan) Check(r *RunFile, peers int) error {
	switch {
	case p.Version != planVersion:
		return fmt.Errorf("it has version %d, this program reads version %d", p.Version, planVersion)
	case p.Run != runHash(r):
		return errors.New("it was made for another run file: plan this one")
	case p.Peers != peers:
		return fmt.Errorf("it was made for %s, but this run starts with %d", count(p.Peers, "peer"), peers)
	case p.StepSeconds <= 0 || p.StepSeconds > maxStepSeconds || p.RestBytes <= 0 || p.RunTraffic < 0:
		return errors.New("it is damaged: " + setting.PlanAgain)
	}
	return nil
}

// count formats n with a singular or plural noun.
func count(n int, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}
