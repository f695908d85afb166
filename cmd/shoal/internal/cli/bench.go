package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/internal/device"
	"shoal/kernel/kernelbench"
)

func (a *app) benchCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Measure how fast this machine is",
		Long:  "Measure how fast this machine is. Run it on an idle machine.",
		Example: "  shoal bench kernels\n" +
			"  shoal bench step --run run.yaml\n" +
			"  shoal bench wire",
		Args: cobra.ArbitraryArgs,
		RunE: onlyCommands,
	}
	cmd.AddCommand(a.benchKernelsCommand(), a.benchStepCommand(), a.benchWireCommand())
	return cmd
}

func (a *app) benchKernelsCommand() *cobra.Command {
	var cfg kernelbench.Config
	var asJSON bool
	var gpu string
	cmd := &cobra.Command{
		Use:   "kernels",
		Short: "Measure each operation against this core's peak",
		Long: "Measure each operation of a training step at the sizes of small models. Matrix\n" +
			"products are compared with the core's peak rate of fused multiply-adds. Other\n" +
			"operations are compared with a memory copy of the same size. Run it on an idle\n" +
			"machine.",
		Example: "  shoal bench kernels\n" +
			"  shoal bench kernels --cores 2 --kernel avx2\n" +
			"  shoal bench kernels --device cuda\n" +
			"  shoal bench kernels --json > kernels.json",
		Args: takes(0, ""),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := (&shoal.Config{Cores: cfg.Threads, Kernel: cfg.Path, Device: gpu}).Check(); err != nil {
				return err
			}
			if gpu != device.CPU {
				d, err := device.Open(device.Config{Name: gpu})
				if err != nil {
					return &shoal.ConfigError{Field: "device", Err: err}
				}
				if cfg.Device = d; d.Card == 0 { // auto found no GPU
					cfg.Device = nil
					d.Close()
				}
			}
			return a.benchKernels(cmd.Context(), cfg, asJSON)
		},
	}
	f := cmd.Flags()
	f.IntVar(&cfg.Threads, "cores", 1, "`number` of cores to use")
	f.StringVar(&cfg.Path, "kernel", "", kernelUsage)
	f.StringVar(&gpu, "device", device.CPU, "device to measure: cpu, cuda, cuda:1 for one of several GPUs, or auto")
	f.BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

func (a *app) benchKernels(ctx context.Context, cfg kernelbench.Config, asJSON bool) error {
	r, err := kernelbench.Run(ctx, cfg)
	if err != nil {
		return err
	}
	if asJSON {
		return a.printJSON(r)
	}
	return printKernels(a.stdout, r)
}

// printKernels prints the speed of each op in a table of at most 80 columns.
func printKernels(w io.Writer, r *kernelbench.Result) error {
	var b strings.Builder
	what := counted(r.Threads, "core") + ": a core's peak"
	if !strings.HasPrefix(r.Backend, device.CPU) {
		what = "whole device: fastest product"
	}
	fmt.Fprintf(&b, "%s, %s %.0f GFLOP/s, a copy %.0f GB/s\n\n", r.Backend, what, r.Peak, r.Copy)
	fmt.Fprintf(&b, "%-24s %-19s %11s %8s %14s\n", "op", "shape", "us per call", "GFLOP/s", "share of peak")
	copied := false
	for _, o := range r.Ops {
		if o.GFLOPS == 0 && !copied {
			copied = true
			fmt.Fprintf(&b, "\n%-24s %-19s %11s %8s %14s\n", "op", "shape", "us per call", "GB/s", "share of copy")
		}
		fmt.Fprintf(&b, "%-24s %-19s %11.1f %8.1f %13.0f%%\n", o.Op, o.Shape, o.Micros, o.GFLOPS+o.GBS, 100*o.Share)
	}
	_, err := io.WriteString(w, b.String())
	return err
}
