// Package device opens what a peer computes with: a GPU where there is a good one, else the processor.
package device

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"shoal/kernel"
	"shoal/kernel/cpu"
	"shoal/kernel/cuda"
	"shoal/kernel/offload"
	"shoal/report"
)

// The names of devices. CUDA may have the number of a GPU behind it, as in "cuda:1".
const (
	Auto = "auto"
	CPU  = "cpu"
	CUDA = "cuda"
)

// Config says what to open. The zero value takes what is best here.
type Config struct {
	Name   string // one of the names above; empty means Auto
	Cores  int    // as cpu.Config.Threads
	Kernel string // as cpu.Config.Path: with Auto it asks for the processor

	Inexact bool  // only AdamW must give the bits of other peers
	Fast    bool  // a GPU multiplies on its tensor cores; for Inexact alone
	Offload bool  // on a GPU is only what a step borrows
	Need    int64 // bytes that a GPU must have free
	Bytes   int64 // as cpu.Config.Bytes
}

// Device is an open device.
type Device struct {
	kernel.Device
	Fingerprint string // kernel.Fingerprint, or kernel.UpdateFingerprint if Inexact
	Card        int64  // bytes that were free on the GPU; 0 for the processor
	Offload     bool   // shards lie in the machine's memory, apart from the GPU's
	Choice      string // which GPU was taken, or why Auto took none, in a line; empty where there is no GPU's driver
	hold        *hold  // on the GPU; may be nil
}

// Close closes the device. It may be called on nil.
func (d *Device) Close() error {
	if d == nil {
		return nil
	}
	defer d.hold.close()
	return d.Device.Close()
}

// Check says what is wrong with a name.
func Check(name string) error {
	_, _, err := parse(name)
	return err
}

// parse is the kind of a device, and which GPU is wanted: -1 for the first free one.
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

// Open opens a device. Only what was asked for by name is an error if it can't be had.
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
	if kind == CUDA || kind == Auto && c.Kernel == "" {
		d, err := c.onGPU(gpu, kind == Auto, host, processor.Fingerprint)
		if err == nil {
			return d, nil
		}
		if kind == CUDA {
			processor.Close()
			return nil, err
		}
		if !errors.Is(err, cuda.ErrNoDriver) {
			processor.Choice = fmt.Sprintf("computing on the processor, %s: %v", host.Name(), err)
		}
	}
	return processor, nil
}

// Of is an open device as Open returns it. It is closed if there is an error.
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

// onGPU opens GPU i, or the first good one if i is negative. It takes host, unless there is an error; fingerprint is host's.
func (c *Config) onGPU(i int, auto bool, host *cpu.Device, fingerprint string) (*Device, error) {
	gpus, err := cuda.Devices()
	switch {
	case err != nil:
		return nil, err
	case i >= len(gpus):
		return nil, fmt.Errorf("there is no GPU %d: see `shoal devices`", i)
	case i >= 0:
		h, _ := take(gpus[i].UUID) // who asks for it by its number shares it, where it must be
		return c.openGPU(i, h, host, fingerprint)
	}
	var why []string
	for i, gpu := range gpus {
		h, err := take(gpu.UUID)
		if err != nil {
			why = append(why, fmt.Sprintf("%v GPU %d; --device cuda:%d shares it", err, i, i))
			continue
		}
		d, err := c.openGPU(i, h, host, fingerprint)
		if err != nil {
			why = append(why, err.Error())
			continue
		}
		if auto {
			d.Choice += " (--device cpu takes the processor)"
		}
		if auto && len(gpus) > 1 {
			d.Choice += fmt.Sprintf("; of the %d GPUs here each takes a peer of its own", len(gpus))
		}
		return d, nil
	}
	if !auto {
		for i := range gpus {
			if d, err := c.openGPU(i, nil, host, fingerprint); err == nil { // which another peer computes on, too
				return d, nil
			}
		}
	}
	return nil, errors.New(cmp.Or(strings.Join(why, "; "), "the driver finds no GPU"))
}

// openGPU opens GPU i and holds it to the bits of the processor. It takes h and host, of the latter only if there is no error.
func (c *Config) openGPU(i int, h *hold, host *cpu.Device, fingerprint string) (*Device, error) {
	gpu, err := cuda.Open(cuda.Config{Index: i, Fast: c.Fast})
	if err != nil {
		h.close()
		return nil, err
	}
	d := &Device{Device: gpu, Card: gpu.FreeMemory(), hold: h}
	if err = c.fits(d, fingerprint); err != nil {
		d.Close()
		return nil, fmt.Errorf("GPU %d, %s: %w", i, gpu.Info().Name, err)
	}
	d.Choice = fmt.Sprintf("computing on GPU %d, %s, which has %s free", i, gpu.Info().Name, report.Bytes(d.Card))
	if c.Offload {
		d.Device, d.Offload = offload.New(gpu, host), true
		return d, nil
	}
	return d, host.Close()
}

// fits says why a GPU is of no use, if it isn't.
func (c *Config) fits(d *Device, fingerprint string) (err error) {
	if d.Card < c.Need {
		return fmt.Errorf("%s of its memory are free, and the run needs at least %s: close other programs that use it",
			report.Bytes(d.Card), report.Bytes(c.Need))
	}
	if d.Fingerprint, err = c.fingerprint(d); err != nil {
		return err
	}
	if d.Fingerprint != fingerprint {
		return fmt.Errorf("it computes other bits than the processor (fingerprint %s, want %s): is the card or its driver broken?",
			d.Fingerprint, fingerprint)
	}
	return nil
}
