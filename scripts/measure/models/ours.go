package models

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"time"

	"shoal"
	"shoal/runfile"
	"shoal/testnet"
)

// ours trains on one peer, or two in a pipeline, and saves the model, so that the peak memory covers all of a real run.
func (c config) ours(ctx context.Context, run runfile.Run, cores int) (s side, err error) {
	out, err := os.MkdirTemp("", "shoal-measure-")
	if err != nil {
		return s, err
	}
	defer os.RemoveAll(out)
	var pids []int
	var clockErr error
	peers := 1
	if run.Mesh.Strategy == "pipeline" {
		peers = 2
	}
	start := time.Now()
	r, err := testnet.Run(ctx, testnet.Config{RunFile: &run, Peers: peers, Cores: cores, Program: c.program, Out: out,
		OnStart: func(_, id int) { pids = append(pids, id) },
		Progress: func(p shoal.Progress) {
			if p.Step > len(s.Clocks) {
				now := clock{Wall: time.Since(start).Seconds()}
				for _, pid := range pids {
					cpu, err := cpuSeconds(pid)
					now.CPU, clockErr = now.CPU+cpu, cmp.Or(clockErr, err)
				}
				s.Clocks = append(s.Clocks, now)
			}
		}})
	if err != nil {
		return s, err
	}
	s.Software = fmt.Sprintf("%s built with %s", r.Peers[0].Backend, runtime.Version())
	s.Parameters, s.Memory = r.ModelParameters, max(r.Peers[0].RSSPeakBytes, r.Peers[peers-1].RSSPeakBytes)
	return s, clockErr
}

// runFile returns what `shoal init` writes for the folder, with the batch and steps of this measurement.
func (c config) runFile(ctx context.Context, folder string, of trial) (runfile.Run, error) {
	args := []string{"--data", "text:examples/harbour.txt", "--steps", fmt.Sprint(c.steps)}
	if steps := demoSteps; of.lora {
		if of.large {
			steps = largeSteps
		}
		args = []string{"--data", "chat:examples/log.jsonl", "--steps", fmt.Sprint(steps), "--lora"}
	}
	cmd := exec.CommandContext(ctx, c.program, append([]string{"init", "--from", folder}, args...)...)
	cmd.Stderr = os.Stderr
	text, err := cmd.Output()
	if err != nil {
		return runfile.Run{}, fmt.Errorf("%s init: %w", c.program, err)
	}
	run, err := runfile.Parse(text)
	t := &run.Train
	if t.EvalEvery, t.Keep = 0, "last"; !of.lora {
		run.Model.Context, run.Data.Eval, t.Batch, t.Microbatch, t.Warmup = tokens, 1, batch, batch, 0
	}
	if of.large {
		run.Data.Eval = 1
	}
	if of.pipeline {
		t.Batch, t.Microbatch, run.Mesh.Strategy, run.Mesh.Backups = microbatches, 1, "pipeline", 0
	}
	return run, err
}

// cpuSeconds returns the user and system time that a running process has used.
func cpuSeconds(pid int) (float64, error) {
	const ticks = 100 // per second: Linux's USER_HZ
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, fmt.Errorf("this measurement needs Linux: %w", err)
	}
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:]) // the name before them may contain spaces
	var user, system float64
	_, err = fmt.Sscan(string(fields[11])+" "+string(fields[12]), &user, &system)
	return (user + system) / ticks, err
}
