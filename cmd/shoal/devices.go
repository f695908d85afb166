package main

import (
	"encoding/json"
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
		Short: "List what this machine can compute with",
		Long: "List the processor and the GPUs of this machine: their kernels, the memory that a\n" +
			"peer offers by default, how fast they multiply matrices, and the fingerprint of\n" +
			"what they compute, which is the same for all that may take part in one run. Where\n" +
			"a GPU is not used, it says why.",
		Example: "  shoal devices\n" +
			"  shoal up run.yaml --device cuda:1",
		Args: takes(0, ""),
		RunE: func(cmd *cobra.Command, _ []string) error {
			l, err := device.Find(cmd.Context())
			if err != nil {
				return err
			}
			if asJSON {
				e := json.NewEncoder(a.stdout)
				e.SetIndent("", "  ")
				return e.Encode(l)
			}
			return printDevices(a.stdout, l)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// printDevices is a table of at most 80 columns, and what there is to say below it.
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
		fmt.Fprintf(&b, "%-8s %-12s %10s %8s GFLOP/s  %s\n", d.Name, d.Kernels, report.Bytes(d.Memory), threeDigits(d.GFLOPS), d.Fingerprint)
		if d.Fast != "" {
			note("", fmt.Sprintf("%s GFLOP/s with precision.compute: bf16, by %s", threeDigits(d.FastGFLOPS), d.Fast))
		}
	}
	note("CUDA", l.CUDA)
	_, err := io.WriteString(w, b.String()+"\n"+notes.String())
	return unlessGone(err)
}

// threeDigits has three digits, or all that there are before the point.
func threeDigits(x float64) string {
	if x >= 100 {
		return fmt.Sprintf("%.0f", x)
	}
	return fmt.Sprintf("%.3g", x)
}

// wrapped cuts a text between words into lines of at most so many letters, unless a word is longer.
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
