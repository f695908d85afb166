package testnet

import (
	"cmp"
	"fmt"
	"io"
	"runtime"
	"time"

	"shoal"
	"shoal/fsdp"
	"shoal/internal/device"
	"shoal/internal/setting"
	"shoal/internal/sysinfo"
	"shoal/internal/task"
	"shoal/report"
)

// Config describes the peers to start and what they train.
type Config struct {
	RunFile *shoal.RunFile
	Peers   int // processes, 1 to MaxPeers
	// Browsers is the number of headless browser tabs to add. Tabs are numbered after the processes.
	Browsers int
	// Dist is the folder with the built browser peer. If it is empty, testnet uses the embedded peer or builds one.
	Dist string
	// Weights divides the machine's memory among the peers, which sets each peer's share of the model and the work. Nil
	// means equal shares.
	Weights []int
	// Cores is the total number of cores for all peers. Each peer gets at least one. 0 means all cores.
	Cores int
	// Kernel is the CPU code path that the peers use. Empty means the best available.
	Kernel string
	// Device is like shoal.Config.Device, except that empty means the CPU. Devices overrides it by peer number.
	Device  string
	Devices map[int]string
	// Faults are injected during the run. Validate rejects impossible ones.
	Faults []Fault
	// Slow maps peer numbers to slowdown factors.
	Slow map[int]float64
	pace float64 // minimum slowdown factor for all peers, including newcomers; 0 for none
	// Out is a folder for the trained model. Empty means that it isn't kept.
	Out string
	// Checkpoint is the folder for all peers' checkpoints. It is required if the run file sets checkpoint.every. With
	// Resume, the run continues from the newest checkpoint there.
	Checkpoint string
	Resume     bool
	// PauseFolder, if not nil, is called when the context is cancelled. Run saves a checkpoint in the folder that it
	// names and returns a *shoal.PausedError.
	PauseFolder func() (string, error)
	// Program is the path of the `shoal` executable. Empty means the running executable.
	Program string
	// Timeout limits the whole run. 0 means no limit.
	Timeout time.Duration

	// OnStart is called when a process has been started.
	OnStart func(peer, pid int)
	// OnWait is called when the number of peers in the run changes. Progress is called after each step of the first
	// surviving peer. Callbacks never run concurrently.
	OnWait   func(have, want int)
	Progress func(shoal.Progress)
	// OnHistory is called at least once before the first Progress; see shoal.Config.OnHistory.
	OnHistory func(report.History)
	// OnNotice receives messages for the user. It may be nil.
	OnNotice func(text string)
	// OnWork receives some of the first surviving peer's calls of shoal.Config.OnWork. It may be nil.
	OnWork func(what string, done, total int64)
	// Verbose receives the logs of all peers. Nil turns logging off.
	Verbose io.Writer
}

// MaxPeers is the maximum number of members in a run.
const MaxPeers = shoal.MaxPeers

// MaxSlow is the largest slowdown factor.
const MaxSlow = 1000

const maxWeight = 1 << 20

// Validate returns a *shoal.ConfigError if c is invalid.
func (c *Config) Validate() error {
	wrong := func(field, format string, args ...any) error {
		return &shoal.ConfigError{Field: field, Err: fmt.Errorf(format, args...)}
	}
	if c.RunFile == nil {
		return wrong("", "testnet: no run file")
	}
	if err := c.RunFile.Validate(); err != nil {
		return wrong("", "testnet: run file: %w", err)
	}
	if err := shoal.CheckModel(*c.RunFile); err != nil {
		return err
	}
	if c.Peers < 1 || c.Peers > MaxPeers {
		return wrong("peers", "%d is not allowed here, use 1 to %d", c.Peers, MaxPeers)
	}
	if c.Browsers < 0 || c.all() > MaxPeers {
		return wrong("browsers", "%d is not allowed here, use 0 to %d", c.Browsers, MaxPeers-c.Peers)
	}
	if len(c.Weights) > 0 && len(c.Weights) != c.all() {
		return wrong("weights", "there are %d for %d peers, give one for each", len(c.Weights), c.all())
	}
	for _, w := range c.Weights {
		if w < 1 || w > maxWeight {
			return wrong("weights", "%d is not allowed here, use 1 to %d", w, maxWeight)
		}
	}
	if c.Cores < 0 {
		return wrong("cores", "%d is not allowed here, use 1 or more, or 0 for all", c.Cores)
	}
	if c.Timeout < 0 {
		return wrong("timeout", "%v is not allowed here, use 0 or more, as in 90s or 10m", c.Timeout)
	}
	switch every := c.RunFile.Checkpoint.Every; {
	case c.Resume && c.Checkpoint == "":
		return wrong("resume", setting.NameCheckpoint)
	case c.Checkpoint == "" && every > 0:
		return wrong("checkpoint",
			"the run saves its state every %d steps (checkpoint.every in the run file): give a folder", every)
	}
	if err := shoal.CheckKernel(c.Kernel); err != nil {
		return wrong("kernel", "%w", err)
	}
	if err := c.checkDevices(); err != nil {
		return wrong("device", "%w", err)
	}
	if flag, err := c.checkFaults(); err != nil {
		return wrong(flag, "%w", err)
	}
	return nil
}

func (c *Config) checkDevices() error {
	for i, name := range c.Devices {
		if i < 1 || i > c.Peers {
			return fmt.Errorf("%d=%s: there is no process %d, use 1 to %d", i, name, i, c.Peers)
		}
		if err := device.Check(name); err != nil {
			return err
		}
	}
	return device.Check(c.Device)
}

// device returns the device of peer i (from 0).
func (c *Config) device(i int) string { return cmp.Or(c.Devices[i+1], c.Device, device.CPU) }

// all returns the initial number of peers, including tabs.
func (c *Config) all() int { return c.Peers + c.Browsers }

// browser reports whether peer i (from 0) is a tab.
func (c *Config) browser(i int) bool { return i >= c.Peers && i < c.all() }

// Limits of a tab's offer, in MiB.
const (
	usualTabMemory = 1 << 10 // modest, because a tab allocates all of it at once
	maxTabMemory   = 4000    // WebAssembly addresses 4 GiB, and the compute workers need some of it
)

// tabMemory returns the maximum memory that a tab offers, in MiB. For a large model that is twice what a single peer
// would need, which leaves room for activations and for tensors in flight.
func (c *Config) tabMemory() int64 {
	m, err := task.BuildModel(c.RunFile.Model)
	if err != nil { // Validate reports it
		return usualTabMemory
	}
	_, need := fsdp.Need(&fsdp.Config{Model: m})
	return min(max(2*need>>20, usualTabMemory), maxTabMemory)
}

// memory returns the MiB that peer i (from 0) offers: its weighted share of the memory available for tensors. Peers
// that join later offer the average.
func (c *Config) memory(i int) int64 {
	weight, sum := 1.0, float64(c.all())
	if len(c.Weights) > 0 {
		sum = 0
		for _, w := range c.Weights {
			sum += float64(w)
		}
		weight = sum / float64(c.all())
		if i < len(c.Weights) {
			weight = float64(c.Weights[i])
		}
	}
	most := sysinfo.ForTensors(c.all()) * int64(c.all()) >> 20
	if c.Browsers > 0 { // scale every offer down, to keep the proportions
		most = min(most, int64(float64(c.tabMemory())*sum/c.heaviest()))
	}
	return max(1, int64(float64(most)*weight/sum))
}

// heaviest returns the largest weight, or 1 if there are no weights.
func (c *Config) heaviest() float64 {
	heaviest := 1
	for _, w := range c.Weights {
		heaviest = max(heaviest, w)
	}
	return float64(heaviest)
}

// cores returns peer i's share of the cores. With more threads than cores, the peers would only wait for each other.
func (c *Config) cores(i int) int {
	total := c.Cores
	if total == 0 {
		total = runtime.GOMAXPROCS(0)
	}
	n := total / c.all()
	if i < total%c.all() {
		n++
	}
	return max(1, n)
}
