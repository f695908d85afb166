package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"shoal/kernel/cpu"
	"shoal/kernel/cuda"
)

// card describes the GPU and its installed software.
type card struct {
	Name            string  `json:"name"`
	Capability      int     `json:"capability"` // 10*major + minor
	Multiprocessors int     `json:"multiprocessors"`
	Memory          int64   `json:"memory"` // bytes
	CUDA            int     `json:"cuda"`   // the driver's CUDA version, as 1000*major + 10*minor
	GFLOPS          float64 `json:"gflops"` // float32 peak at the highest clock rate; 0 if unknown
	PyTorch         string  `json:"pytorch,omitempty"`
	NVCC            string  `json:"nvcc,omitempty"`
}

func describeCard(ctx context.Context, c *check) error {
	g := c.gpu
	found := found{Card: &card{Name: g.Name, Capability: g.Capability, Multiprocessors: g.Multiprocessors,
		Memory: g.Memory, CUDA: g.Driver}}
	if !c.rehearsal {
		clock := lastLine(ctx, "nvidia-smi", "--id=0", "--query-gpu=clocks.max.sm", "--format=csv,noheader,nounits")
		found.Card.GFLOPS = float32Rate(g, clock)
	}
	found.Card.NVCC = lastLine(ctx, "nvcc", "--version")
	t, err := c.startTorch(ctx, "float32")
	if t != nil && err == nil {
		defer t.Close()
		var about struct{ Torch, CUDA, Device string }
		if err = t.Ask(map[string]string{"ask": "about"}, &about); err == nil {
			found.Card.PyTorch = about.Torch + " on " + about.Device
		}
	}
	c.emit(found)
	return errors.Join(err, open(c))
}

// open makes the driver compile the kernels, and proves them. The driver caches them for the later parts.
func open(c *check) error {
	host, err := cpu.New(cpu.Config{})
	if err != nil {
		return err
	}
	defer host.Close()
	start := time.Now()
	var proof time.Duration
	for _, fast := range []bool{false, true} {
		d, err := cuda.Open(cuda.Config{Fast: fast})
		if err != nil {
			return err
		}
		opened := time.Now()
		err = d.Prove(host)
		proof = time.Since(opened)
		if err := errors.Join(err, d.Close()); err != nil {
			return err
		}
	}
	c.emit(found{Note: fmt.Sprintf("the GPU was ready after %.1f s, including the time to compile uncached kernels",
		time.Since(start).Seconds())})
	c.emit(found{Note: fmt.Sprintf("proving all kernels, as a peer does at its start, took %.2f s", proof.Seconds())})
	return nil
}

// float32Rate returns the peak GFLOP/s at a clock rate in MHz. A multiprocessor does 64 multiply-adds per cycle on a
// P100 and from the V100 to the A100, and 128 on all other GPUs.
func float32Rate(g cuda.Info, clock string) float64 {
	mhz, _ := strconv.ParseFloat(clock, 64) // 0 is unknown
	lanes := 128.
	if g.Capability == 60 || g.Capability >= 70 && g.Capability <= 80 {
		lanes = 64
	}
	return 2 * lanes * float64(g.Multiprocessors) * mhz / 1e3
}

// lastLine returns the last line that a program prints, or "" if it fails.
func lastLine(ctx context.Context, program string, args ...string) string {
	out, err := exec.CommandContext(ctx, program, args...).Output()
	if err != nil {
		return ""
	}
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	return lines[len(lines)-1]
}
