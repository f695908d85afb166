// Command measure runs one measurement, prints its tables and writes them into a page in docs/bench. It fails if a
// target is missed. The targets are printed, and left out of the page.
//
//	measure NAME [flags]
//
// Run it from the repository root. `make measure WHAT=NAME ARGS='flags'` does so, after installing what the measurement
// needs. Each measurement is a package in this folder; docs/bench/README.md describes their methods.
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
	"syscall"

	"shoal/scripts/internal/job"
	"shoal/scripts/internal/page"
	"shoal/scripts/measure/browser"
	"shoal/scripts/measure/compute"
	"shoal/scripts/measure/faults"
	"shoal/scripts/measure/growth"
	"shoal/scripts/measure/mesh"
	"shoal/scripts/measure/models"
	"shoal/scripts/measure/strategies"
	"shoal/scripts/measure/wire"
)

type measurement struct {
	name  string
	setup job.Setup
	page  string // the default page, relative to docs/bench; empty if each machine has its own
	about string
}

var measurements = []measurement{
	{"compute", compute.Setup, "", "products, ops and training steps against OpenBLAS and PyTorch"},
	{"models", models.Setup, "../reference/speed.md", "training steps of pretrained models against transformers"},
	{"wire", wire.Setup, "", "streams and collectives against plain TCP and gloo"},
	{"mesh", mesh.Setup, "", "several peers against one peer, DDP and FSDP2"},
	{"browser", browser.Setup, "browser.md", "a browser against other web libraries and native code"},
	{"strategies", strategies.Setup, "strategies.md", "memory and traffic of each sharding strategy"},
	{"growth", growth.Setup, "growth.md", "the cost of more peers and larger models"},
	{"faults", faults.Setup, "faults.md", "recovery after a peer is killed or stopped"},
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "measure:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdout io.Writer) error {
	for _, m := range measurements {
		if len(args) > 0 && args[0] == m.name {
			return m.run(ctx, args[1:], stdout)
		}
	}
	for _, m := range measurements {
		fmt.Fprintf(stdout, "  %-12s%s\n", m.name, m.about)
	}
	return errors.New("name one of these measurements, as in `make measure WHAT=compute`")
}

func (m measurement) run(ctx context.Context, args []string, stdout io.Writer) error {
	flags := &job.Flags{FlagSet: flag.NewFlagSet("measure "+m.name, flag.ExitOnError)}
	file := flags.String("page", m.defaultPage(), "the `file` that gets the tables, or - to only print them")
	measure := m.setup(flags)
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *file != "-" {
		// Fail now rather than after half an hour of measuring.
		if err := page.Check(*file, m.command()); err != nil {
			return err
		}
	}
	r, err := measure(ctx)
	if err != nil || r == nil {
		return err
	}
	stdout.Write(r.Tables)
	if *file == "-" || r.Partial {
		return r.Missed
	}
	return errors.Join(m.save(*file, r), r.Missed)
}

// defaultPage returns the default of -page. No machine's page is one, or another machine's figures would end up in it.
func (m measurement) defaultPage() string {
	if m.page == "" {
		return "-"
	}
	return "docs/bench/" + m.page
}

// command returns the make command, which also labels the measurement's section of a page.
func (m measurement) command() string { return "make measure WHAT=" + m.name }

// save writes the tables into the page, and the plot next to it.
func (m measurement) save(file string, r *job.Result) error {
	if r.Plot != nil {
		if err := os.WriteFile(filepath.Join(filepath.Dir(file), m.name+".svg"), r.Plot, 0o644); err != nil {
			return err
		}
	}
	return page.Write(file, m.command(), withoutTargets(r.Tables))
}
