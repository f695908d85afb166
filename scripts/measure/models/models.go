// Package models times training steps of pretrained models, in the shoal program and in PyTorch.
package models

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"shoal/scripts/internal/job"
)

// A step that trains all parameters has `batch` samples of equal length.
const batch, tokens = 4, 256

// The steps of the LoRA demo differ in length, so all of them are timed.
const demoSteps, largeSteps = 16, 3

// The speedups that a large trial requires of a second core, and of adapters in only a quarter of the blocks.
const twoCoresTarget, quarterTarget = 1.8, 1.5

// A trial is one row of the table.
type trial struct {
	name, model string
	lora        bool
	target      float64 // the required speedup over PyTorch, in both wall time and CPU time
	memory      float64 // the largest allowed share of PyTorch's memory
	large       bool    // it takes fewer steps, and Shoal takes them on two cores and with lora.layers too
	pipeline    bool    // two processes with a core each split the model by layers
}

var trials = []trial{
	{name: "SmolLM2-135M", model: "SmolLM2-135M", target: 1.2, memory: 1},
	{name: "gpt2", model: "gpt2", target: 1.2, memory: 1},
	{name: "LoRA demo", model: "SmolLM2-135M-Instruct", lora: true, target: 1.15, memory: 1},
	{name: "1.7B LoRA", model: "SmolLM2-1.7B-Instruct", lora: true, target: 1.35, memory: 0.55, large: true},
	{name: "135M pipeline", model: "SmolLM2-135M", target: 1.15, memory: 1, pipeline: true},
}

type config struct {
	program, python string
	steps           int // including the first, which is not timed
}

// side holds the measurements of one of the two programs.
type side struct {
	Software   string
	Parameters int64
	Clocks     []clock // at the end of each step
	Memory     int64   // peak RSS
}

// clock is a time in seconds.
type clock struct{ Wall, CPU float64 }

// Setup is a [job.Setup].
func Setup(f *job.Flags) job.Run {
	program, only := f.Program(), f.Only("gpt2")
	python := f.String("python", "build/venv-reference/bin/python", "a Python `interpreter` with transformers")
	folder := f.String("models", "build/models", "the `folder` that scripts/reference/download.py has filled")
	steps := f.Int("steps", 1, "number of steps to time, after one to warm up")
	return func(ctx context.Context) (*job.Result, error) {
		if *steps < 1 {
			return nil, fmt.Errorf("-steps %d: want at least 1", *steps)
		}
		c := config{*program, *python, 1 + *steps}
		var rows []row
		var names []string
		for _, t := range trials {
			if names = append(names, t.name); !strings.Contains(t.name, *only) {
				continue
			}
			r, err := c.compare(ctx, t, filepath.Join(*folder, t.model))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", t.name, err)
			}
			rows = append(rows, r)
		}
		if len(rows) == 0 {
			return nil, fmt.Errorf("-only %q: no case has this name; use %s", *only, strings.Join(names, " or "))
		}
		return &job.Result{Tables: table(rows), Partial: len(rows) < len(names), Missed: check(rows)}, nil
	}
}

// compare trains the model in a folder with each of the two programs in turn.
func (c config) compare(ctx context.Context, t trial, folder string) (r row, err error) {
	r.trial = t
	theirs := c.theirs
	if t.pipeline {
		untied, err := os.MkdirTemp("", "shoal-measure-")
		if err != nil {
			return r, err
		}
		defer os.RemoveAll(untied)
		if err := c.untie(ctx, folder, untied); err != nil {
			return r, err
		}
		folder, theirs = untied, c.theirPipeline
	}
	run, err := c.runFile(ctx, folder, t)
	if err != nil {
		return r, err
	}
	fmt.Fprintf(os.Stderr, "%s in Shoal\n", r.name)
	if r.ours, err = c.ours(ctx, run, 1); err != nil {
		return r, err
	}
	if t.large {
		quarter := run
		quarter.LoRA.Blocks = run.Model.Depth / 4
		if r.twoCores, err = c.ours(ctx, run, 2); err != nil {
			return r, err
		}
		if r.quarter, err = c.ours(ctx, quarter, 1); err != nil {
			return r, err
		}
	}
	fmt.Fprintf(os.Stderr, "%s in PyTorch\n", r.name)
	if r.theirs, err = theirs(ctx, run); err != nil {
		return r, err
	}
	if r.ours.Parameters != r.theirs.Parameters || len(r.ours.Clocks) != len(r.theirs.Clocks) {
		return r, fmt.Errorf("%d steps of %d parameters in Shoal, but %d of %d in PyTorch",
			len(r.ours.Clocks), r.ours.Parameters, len(r.theirs.Clocks), r.theirs.Parameters)
	}
	return r, nil
}
