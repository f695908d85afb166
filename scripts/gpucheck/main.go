// Command gpucheck checks that kernel/cuda computes correctly on this machine's GPU, and compares its speed with
// PyTorch. scripts/gpu-check.sh runs it; see docs/gpu.md. It writes gpu-check.json and gpu-check.md, and fails if a
// check fails or a goal is missed.
//
// Each part runs in its own process with a time limit, so a GPU fault in one part cannot affect the others. Results are
// saved after each part, so they survive an interruption.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"

	"shoal/kernel/cuda"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "gpucheck:", err)
		os.Exit(1)
	}
}

// check holds the settings that all parts share.
type check struct {
	rehearsal bool   // use small sizes, and run PyTorch on the CPU
	python    string // a Python interpreter with PyTorch; empty if there is none
	bin       string // folder of the programs built by `make gpu-bundle`
	gpu       cuda.Info
	emit      func(found)
}

func run() error {
	var c check
	flag.BoolVar(&c.rehearsal, "rehearse", false, "use small sizes, for a driver that computes on the CPU")
	flag.StringVar(&c.python, "python", "", "Python `interpreter` with PyTorch (default: no comparison)")
	out := flag.String("out", ".", "`folder` for gpu-check.json and gpu-check.md")
	only := flag.String("part", "", "run only this `part` and print its findings as JSON lines")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	self, err := os.Executable()
	if err != nil {
		return err
	}
	c.bin = filepath.Dir(self)
	if *only != "" {
		i := slices.IndexFunc(parts, func(p part) bool { return p.name == *only })
		if i < 0 {
			return fmt.Errorf("there is no part %q", *only)
		}
		gpus, err := cuda.Devices()
		if len(gpus) == 0 {
			return cmp.Or(err, errors.New("the driver finds no GPU"))
		}
		c.gpu = gpus[0]
		lines := json.NewEncoder(os.Stdout)
		c.emit = func(f found) { _ = lines.Encode(f) } // the reader is the parent, which also ends this process
		return parts[i].do(ctx, &c)
	}

	r := &result{Rehearsal: c.rehearsal}
	for _, p := range parts {
		fmt.Fprintf(os.Stderr, "%s, at most %v\n", p.name, p.limit)
		o := p.start(ctx, self, os.Args[1:])
		if r.add(o); r.Card.Name == "" {
			return errors.New(o.Error) // there is no GPU
		}
		if err := r.save(*out); err != nil {
			return err
		}
		if ctx.Err() != nil {
			break
		}
	}
	os.Stdout.Write(r.table())
	return r.failed()
}
