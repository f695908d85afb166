// Command checkcuda checks how the kernels of kernel/cuda compile for real GPUs, without needing one. It assembles the
// PTX for several GPU generations and compiles the sources with a second compiler. It fails if a matrix product or
// attention kernel spills registers, or if a product's inner loop does too much besides multiplying.
//
// `make check-cuda` installs the tools, builds this command and runs it from the repository root. To see the figures of
// other kernels afterwards:
//
//	build/tools/checkcuda -only gelu
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"sync"
	"text/tabwriter"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "checkcuda:", err)
		os.Exit(1)
	}
}

func run() error {
	venv := flag.String("venv", "build/venv-cuda", "`folder` of a Python environment made from requirements.txt")
	only := flag.String("only", "matmul|attention", "print only kernels that match this `regexp`; all are checked")
	flag.Parse()
	shown, err := regexp.Compile(*only)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	t, err := findTools(*venv)
	if err != nil {
		return err
	}
	modules, err := filepath.Glob("kernel/cuda/kernels-*.ptx")
	if err != nil || len(modules) == 0 {
		return fmt.Errorf("there is no PTX under kernel/cuda: %w", errors.Join(err, os.ErrNotExist))
	}
	all, err := t.check(ctx, modules)
	table(os.Stdout, all, shown)
	faults := []error{err}
	for _, k := range all {
		faults = append(faults, k.faults()...)
	}
	return errors.Join(faults...)
}

// check assembles and compares all modules, on all cores.
func (t *tools) check(ctx context.Context, modules []string) ([]*kernel, error) {
	var jobs []func() ([]*kernel, error)
	for _, m := range modules {
		for _, card := range cards(m) {
			jobs = append(jobs, func() ([]*kernel, error) { return t.assemble(ctx, m, card) })
		}
		jobs = append(jobs, func() ([]*kernel, error) { return nil, t.compareCompilers(ctx, m) })
	}
	kernels, faults := make([][]*kernel, len(jobs)), make([]error, len(jobs))
	cores := make(chan bool, runtime.NumCPU())
	var wait sync.WaitGroup
	for i, job := range jobs {
		wait.Go(func() {
			cores <- true
			defer func() { <-cores }()
			kernels[i], faults[i] = job()
		})
	}
	wait.Wait()
	return slices.Concat(kernels...), errors.Join(faults...)
}

func table(w io.Writer, all []*kernel, shown *regexp.Regexp) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "card\tkernel\tregisters\tshared\tspilled\tloop\tmultiplying\t")
	n := 0
	for _, k := range all {
		if shown.MatchString(k.name) {
			fmt.Fprintf(t, "%s\t%s\t%d\t%d\t%d\t%d\t%.0f%%\t\n",
				k.card, k.name, k.registers, k.shared, k.spilled, k.loop.length, 100*k.loop.share())
			n++
		}
	}
	t.Flush()
	fmt.Fprintf(w, "%d kernels assembled, %d shown\n", len(all), n)
}
