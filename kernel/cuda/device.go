//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import (
	"cmp"
	_ "embed"
	"fmt"
	"runtime"
	"slices"

	"shoal/kernel"
	"shoal/kernel/cuda/internal/driver"
	"shoal/kernel/host"
)

//go:embed kernels-sm60.ptx
var ptxSM60 string

//go:embed kernels-sm80.ptx
var ptxSM80 string

// capability is the lowest Info.Capability that the kernels run on.
const capability = 60

// Device implements kernel.Device. Like every kernel.Device it is for one goroutine at a time.
type Device struct {
	*card
	kernel.Checked
}

var _ kernel.Device = (*Device)(nil)

// card is a Device without its ops: the GPU's context, its allocated memory and its queues.
type card struct {
	memories
	queues
	kernel.Cancellation
	driver   *driver.Driver
	index    int
	info     Info
	device   driver.Device
	context  driver.Context
	releases []func() error // cleanup for the resources from prepare, in order of creation
	fast     string         // see Device.Fast
	err      error          // the first fault
	closed   bool

	module    driver.Module
	functions map[string]driver.Function
}

// Open opens a GPU. Several Devices may share one GPU.
func Open(c Config) (*Device, error) {
	d, err := driver.Open()
	if err != nil {
		return nil, fmt.Errorf("cuda: %w", err)
	}
	g := &card{
		driver:    d,
		index:     c.Index,
		functions: map[string]driver.Function{},
		memories:  memories{taken: map[driver.Address]bool{}},
	}
	if g.device, g.info, err = describe(d, c.Index); err != nil {
		return nil, fmt.Errorf("cuda: GPU %d: %w", c.Index, err)
	}
	if g.info.Capability < capability {
		return nil, g.named(fmt.Errorf("compute capability %d.%d, the kernels need %d.%d or higher: use a GTX 10 or later",
			g.info.Capability/10, g.info.Capability%10, capability/10, capability%10))
	}
	if g.context, err = d.Retain(g.device); err != nil {
		return nil, g.named(err)
	}
	g.do(g.prepare)
	var raw kernel.Ops = ops{card: g}
	if c.Fast && g.info.HasBF16() && g.err == nil {
		raw = newFastOps(ops{card: g}, c)
	}
	if err := g.err; err != nil {
		_ = g.Close()
		return nil, err
	}
	return &Device{card: g, Checked: kernel.Checked{Raw: raw, Host: g}}, nil
}

// prepare creates the resources that live as long as the device.
func (g *card) prepare() (err error) {
	ptx := ptxSM60
	if g.info.HasBF16() {
		ptx = ptxSM80
	}
	if g.module, err = g.driver.Load(ptx); err != nil {
		return err
	}
	g.releases = append(g.releases, func() error { return g.driver.Unload(g.module) })
	if err := g.openQueues(); err != nil {
		return err
	}
	g.releases = append(g.releases, g.freeAll)
	return nil
}

// do calls f with the context current on this thread, and records its error. After a fault it does nothing.
func (g *card) do(f func() error) {
	if g.fault() != nil {
		return
	}
	if err := g.within(f); err != nil {
		g.Fail(g.named(err))
	}
}

func (g *card) within(f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := g.driver.Use(g.context); err != nil {
		return err
	}
	return f()
}

// named adds the GPU's index and name to err.
func (g *card) named(err error) error {
	return fmt.Errorf("cuda: GPU %d, %s: %w", g.index, g.info.Name, err)
}

// Name implements kernel.Device.
func (d *Device) Name() string {
	if d.fast != "" {
		return "cuda/fast"
	}
	return "cuda/exact"
}

// Fast describes the backend that computes products if Config.Fast took effect. Otherwise it returns "".
func (d *Device) Fast() string { return d.fast }

// Fail implements kernel.Host.
func (g *card) Fail(err error) {
	if g.err == nil {
		g.err = err
	}
}

func (g *card) fault() error {
	if g.err != nil {
		return g.err
	}
	return g.Cancellation.Cancelled()
}

// Sync implements kernel.Device.
func (g *card) Sync() error {
	g.do(g.finish)
	return g.fault()
}

// Close implements kernel.Device. It waits for what is queued.
func (g *card) Close() error {
	if g.closed {
		return nil
	}
	g.closed = true
	for c := kernel.Class(0); c < kernel.NumClasses; c++ {
		g.meter.Add(c, -g.meter.Live(c))
	}
	err := g.within(func() (err error) {
		for _, release := range slices.Backward(g.releases) {
			err = cmp.Or(err, release())
		}
		return err
	})
	err = cmp.Or(err, g.driver.Release(g.device))
	if g.err != nil { // Sync reports this; after a GPU fault, every call except the last Release fails
		err = nil
	}
	g.Fail(host.ErrClosed)
	if err != nil {
		return g.named(err)
	}
	return nil
}
