package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"shoal/internal/device"
	"shoal/report"
)

func (a *app) devicesCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "devices",
		Short: "List this machine's processor and GPUs",
		Long: "List this machine's processor and GPUs. For each, show its kernels, the memory a\n" +
			"peer offers by default, its speed at multiplying matrices, and a fingerprint of\n" +
			"its results. Devices with the same fingerprint can share a run. If a GPU can't\n" +
			"be used, the list says why.",
		Example: "  shoal devices\n" +
			"  shoal up run.yaml --device cuda:1",
		Args: takes(0, ""),
		RunE: func(cmd *cobra.Command, _ []string) error {
			l, err := device.Find(cmd.Context())
			if err != nil {
				return err
			}
			if asJSON {
				return a.printJSON(l)
			}
			return printDevices(a.stdout, l)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// printDevices prints a table of at most 80 columns, followed by notes.
func printDevices(w io.Writer, l *device.List) error {
	var b, notes strings.Builder
	note := func(name, text string) {
		for i, line := range wrapped(text, defaultWidth-9) {
			if i > 0 {
				name = ""
			}
			fmt.Fprintf(&notes, "%-8s %s\n", name, line)
		}
	}
	fmt.Fprintf(&b, "%-8s %-12s %10s %15s  %s\n", "device", "kernels", "memory", "products", "fingerprint")
	for _, d := range l.Devices {
		note(d.Name, d.Model)
		if d.Problem != "" {
			fmt.Fprintf(&b, "%-8s can't be used\n", d.Name)
			note("", d.Problem)
			continue
		}
		fmt.Fprintf(&b, "%-8s %-12s %10s %8s GFLOP/s  %s\n",
			d.Name, d.Kernels, report.Bytes(d.Memory), threeDigits(d.GFLOPS), d.Fingerprint)
		if d.Fast != "" {
			note("", fmt.Sprintf("%s GFLOP/s with precision.compute: bf16, by %s", threeDigits(d.FastGFLOPS), d.Fast))
		}
	}
	note("CUDA", l.CUDA)
	_, err := io.WriteString(w, b.String()+"\n"+notes.String())
	return unlessGone(err)
}

// threeDigits formats x with three significant digits, or more if its integer part is longer.
func threeDigits(x float64) string {
	if x >= 100 {
		return fmt.Sprintf("%.0f", x)
	}
	return fmt.Sprintf("%.3g", x)
}

// wrapped breaks text into lines of at most width characters. It never splits a word.
func wrapped(text string, width int) (lines []string) {
	for _, word := range strings.Fields(text) {
		if n := len(lines); n > 0 && len([]rune(lines[n-1]))+1+len([]rune(word)) <= width {
			lines[n-1] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return lines
}
