// Package device opens a peer's compute device: a GPU if there is a usable one, otherwise the processor.
package device

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"shoal/internal/setting"
	"shoal/kernel"
	"shoal/kernel/cpu"
	"shoal/kernel/cuda"
	"shoal/kernel/offload"
	"shoal/report"
)

// Device names. CUDA may be followed by a GPU index, as in "cuda:1".
const (
	Auto = "auto"
	CPU  = "cpu"
	CUDA = "cuda"
)

// Config says what to open. The zero value picks the best device on this machine.
type Config struct {
	Name   string // one of the names above; empty means Auto
	Cores  int    // see cpu.Config.Threads
	Kernel string // see cpu.Config.Path; setting it makes Auto pick the processor

	Inexact bool  // only AdamW has to match other peers bit for bit
	Fast    bool  // use the GPU's tensor cores; requires Inexact
	Offload bool  // keep only a step's working buffers on the GPU
	Need    int64 // bytes that a GPU must have free, besides Shards
	Shards  int64 // bytes that Offload keeps off the GPU
	Memory  int64 // main memory on offer, which Auto uses where a GPU is too small
	Bytes   int64 // see cpu.Config.Bytes
}

// Device is an open device.
type Device struct {
	kernel.Device
	Fingerprint string            // kernel.Fingerprint, or kernel.UpdateFingerprint if Inexact
	Card        int64             // bytes that were free on the GPU; 0 for the processor
	Offload     bool              // shards are kept in host memory, not on the GPU
	Choice      string            // one line on which GPU was picked, or why Auto picked none; empty without a GPU
	Memory      int64             // main memory that takes over from a full GPU; 0 if a full GPU is an error
	OnFull      func(line string) // is told when that happens; may be nil
	hold        *hold             // the lock on the GPU; may be nil
}

// Close closes the device. It may be called on nil.
func (d *Device) Close() error {
	if d == nil {
		return nil
	}
	defer d.hold.close()
	return d.Device.Close()
}

// Check returns an error if name is not a valid device name.
func Check(name string) error {
	_, _, err := parse(name)
	return err
}

// parse returns the device kind and the GPU index, which is -1 for the first free GPU.
func parse(name string) (kind string, gpu int, err error) {
	kind, number, numbered := strings.Cut(name, ":")
	kind, gpu = cmp.Or(kind, Auto), -1
	if numbered {
		gpu, err = strconv.Atoi(number)
	}
	if err != nil || numbered && (kind != CUDA || gpu < 0) || kind != Auto && kind != CPU && kind != CUDA {
		return "", 0, fmt.Errorf("%.100q is not allowed here, use auto, cpu, cuda or, for one of several GPUs, cuda:1", name)
	}
	return kind, gpu, nil
}

// Open opens a device. Auto falls back to the processor; a device requested by name must be available.
func Open(c Config) (*Device, error) {
	kind, gpu, err := parse(c.Name)
	if err != nil {
		return nil, err
	}
	host, err := cpu.New(cpu.Config{Threads: c.Cores, Path: c.Kernel, Bytes: c.Bytes})
	if err != nil {
		return nil, err
	}
	processor, err := Of(host, c)
	if err != nil {
		return nil, err
	}
	if kind != Auto {
		c.Memory = 0
	}
	if kind == CUDA || kind == Auto && c.Kernel == "" {
		d, err := c.onGPU(gpu, kind == Auto, host, processor.Fingerprint)
		if err == nil {
			return d, nil
		}
		if kind == CUDA {
			processor.Close()
			return nil, err
		}
		if !errors.Is(err, cuda.ErrNoDriver) || errors.Is(err, cuda.ErrUnreachable) {
			processor.Choice = fmt.Sprintf("computing on the processor, %s: %v", host.Name(), err)
		}
	}
	return processor, nil
}

// Of wraps a device that is already open. It closes dev on error.
func Of(dev kernel.Device, c Config) (*Device, error) {
	f, err := c.fingerprint(dev)
	if err != nil {
		dev.Close()
		return nil, err
	}
	return &Device{Device: dev, Fingerprint: f}, nil
}

func (c *Config) fingerprint(d kernel.Device) (string, error) {
	if c.Inexact {
		return kernel.UpdateFingerprint(d)
	}
	return kernel.Fingerprint(d)
}

// onGPU opens GPU i, or the first usable GPU if i is negative. On success it takes ownership of host. fingerprint is
// the fingerprint of host.
func (c *Config) onGPU(i int, auto bool, host *cpu.Device, fingerprint string) (*Device, error) {
	gpus, err := cuda.Devices()
	switch {
	case err != nil:
		return nil, err
	case i >= len(gpus):
		return nil, fmt.Errorf("there is no GPU %d: see `shoal devices`", i)
	case i >= 0:
		h, _ := take(gpus[i].UUID) // a GPU requested by index is shared if necessary
		return c.openGPU(i, h, host, fingerprint)
	}
	var why []string
	for i, gpu := range gpus {
		h, err := take(gpu.UUID)
		if err != nil {
			why = append(why, fmt.Sprintf("%v GPU %d; %s%d", err, i, setting.ShareGPU, i))
			continue
		}
		d, err := c.openGPU(i, h, host, fingerprint)
		if err != nil {
			why = append(why, err.Error())
			continue
		}
		if auto {
			d.Choice += " (" + setting.CPUInstead + ")"
		}
		if auto && len(gpus) > 1 {
			d.Choice += fmt.Sprintf("; to use all %d GPUs, start one peer for each", len(gpus))
		}
		return d, nil
	}
	if !auto {
		for i := range gpus {
			if d, err := c.openGPU(i, nil, host, fingerprint); err == nil { // share it with another peer
				return d, nil
			}
		}
	}
	return nil, errors.New(cmp.Or(strings.Join(why, "; "), "the driver finds no GPU"))
}

// openGPU opens GPU i and checks that it computes the same bits as the processor. It always takes ownership of h, and
// on success of host as well.
func (c *Config) openGPU(i int, h *hold, host *cpu.Device, fingerprint string) (*Device, error) {
	gpu, err := cuda.Open(cuda.Config{Index: i, Fast: c.Fast})
	if err != nil {
		h.close()
		return nil, err
	}
	d := &Device{Device: gpu, Fingerprint: fingerprint, Card: gpu.FreeMemory(), Memory: c.Memory, hold: h}
	d.Offload = c.Offload || c.crowds(d)
	name := fmt.Sprintf("GPU %d, %s", i, gpu.Info().Name)
	if err = c.fits(d); err == nil {
		err = c.prove(gpu, host, fingerprint)
	}
	if err != nil {
		d.Close()
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	d.Choice = fmt.Sprintf("computing on %s, which has %s free", name, report.Bytes(d.Card))
	if d.Offload && !c.Offload {
		d.Choice += ", so the shards stay in main memory"
	}
	if c.Fast && gpu.Fast() == "" {
		d.Choice += "; it has no bf16, and computes in float32"
	}
	var part offload.Part = gpu
	if d.Memory > 0 {
		line := "computing on the processor from now on: " + name + ", is full: " +
			"close other programs that use it, or try a smaller train.microbatch"
		if !d.Offload {
			line += " or mesh.offload: cpu"
		}
		part = newFallback(gpu, host, func() {
			if d.OnFull != nil {
				d.OnFull(line)
			}
		})
	}
	if d.Device = part; d.Offload {
		d.Device = offload.New(part, host)
	} else if d.Memory == 0 {
		return d, host.Close()
	}
	return d, nil
}

// crowds reports whether the shards are better kept in main memory: there is more of that, and they would leave less
// than a quarter of the GPU for activations.
func (c *Config) crowds(d *Device) bool {
	return c.Shards > 0 && d.Memory > d.Card && c.Need+c.Shards > d.Card-d.Card/4
}

// Suits reports whether d, which was opened without knowing the run, will do for it.
func (d *Device) Suits(run Config) bool {
	return run == Config{Need: run.Need, Shards: run.Shards} && (d.Card == 0 || run.fits(d) == nil && !run.crowds(d))
}

// fits returns an error if the GPU has too little free memory.
func (c *Config) fits(d *Device) error {
	need := c.Need
	if !d.Offload && d.Memory == 0 { // the shards have no other place
		need += c.Shards
	}
	if d.Card < need {
		return fmt.Errorf("%s of its memory is free, and the run needs at least %s: close other programs that use it",
			report.Bytes(d.Card), report.Bytes(need))
	}
	return nil
}

// prove returns an error unless the GPU computes what host does, which has this fingerprint.
func (c *Config) prove(gpu *cuda.Device, host kernel.Device, fingerprint string) error {
	if err := gpu.Prove(host); err != nil {
		return err
	}
	own, err := c.fingerprint(gpu)
	if err == nil && own != fingerprint {
		return fmt.Errorf("its results differ from the processor's (fingerprint %s, want %s): "+
			"update its driver, or use another device", own, fingerprint)
	}
	return err
}
