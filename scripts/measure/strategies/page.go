package strategies

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"shoal"
	"shoal/report"
	"shoal/scripts/internal/page"
)

// atRest returns the bytes that a peer holds between steps.
func atRest(p *report.Peer) int64 {
	return p.ParameterBytes + p.GradientBytes + p.OptimizerBytes + p.BackupBytes
}

// atMost adds the three peaks of a step to atRest. It is an upper bound, because the peaks need not coincide.
func atMost(p *report.Peer) int64 {
	return atRest(p) + p.GatheredPeakBytes + p.GradientPeakBytes + p.ActivationPeakBytes
}

// most returns the maximum of a value over the peers.
func most(r *shoal.Report, of func(*report.Peer) int64) (n int64) {
	for i := range r.Peers {
		n = max(n, of(&r.Peers[i]))
	}
	return n
}

func mean(r *shoal.Report, of func(*report.Peer) int64) (n int64) {
	for i := range r.Peers {
		n += of(&r.Peers[i])
	}
	return n / int64(len(r.Peers))
}

// columns defines the table of strategies.
var columns = []struct {
	title string
	cell  func(*shoal.Report) string
}{
	{"parameters", peak(func(p *report.Peer) int64 { return p.ParameterBytes })},
	{"gradients", peak(func(p *report.Peer) int64 { return p.GradientBytes })},
	{"optimizer state", peak(func(p *report.Peer) int64 { return p.OptimizerBytes })},
	{"backups", peak(func(p *report.Peer) int64 { return p.BackupBytes })},
	{"at rest", peak(atRest)},
	{"borrowed units", peak(func(p *report.Peer) int64 { return p.GatheredPeakBytes })},
	{"gradients in flight", peak(func(p *report.Peer) int64 { return p.GradientPeakBytes })},
	{"activations", peak(func(p *report.Peer) int64 { return p.ActivationPeakBytes })},
	{"at most", peak(atMost)},
	{"sent a step", perStep(func(p *report.Peer) int64 { return p.BytesSent })},
	{"received a step", perStep(func(p *report.Peer) int64 { return p.BytesReceived })},
	{"samples/s", func(r *shoal.Report) string { return fmt.Sprintf("%.0f", r.SamplesPerSecond) }},
}

func peak(of func(*report.Peer) int64) func(*shoal.Report) string {
	return func(r *shoal.Report) string { return report.Bytes(most(r, of)) }
}

func perStep(of func(*report.Peer) int64) func(*shoal.Report) string {
	return func(r *shoal.Report) string { return report.Bytes(mean(r, of) / int64(r.Steps)) }
}

// tables returns the Markdown tables.
func tables(reports []*shoal.Report, memory []held) []byte {
	var b bytes.Buffer
	first := reports[0]
	fmt.Fprintf(&b,
		"\nThe default run's model of %d parameters, %d steps, %d peers as processes on one machine: %s, `%s`.\n\n",
		first.ModelParameters, first.Steps, len(first.Peers), page.Machine(), first.Peers[0].Backend)
	b.WriteString("| `mesh` |")
	for _, c := range columns {
		fmt.Fprintf(&b, " %s |", c.title)
	}
	fmt.Fprintf(&b, "\n| --- |%s\n", strings.Repeat(" ---: |", len(columns)))
	for i, w := range variants {
		fmt.Fprintf(&b, "| %s |", w.name)
		for _, c := range columns {
			fmt.Fprintf(&b, " %s |", c.cell(reports[i]))
		}
		b.WriteString("\n")
	}
	fmt.Fprintf(&b, "\nAll have the same losses, bit for bit, and the state hash `%s`.\n",
		first.StateHash)
	b.WriteString("\nParameters, gradients and optimizer state at rest on the peer that holds the most, " +
		"in bytes per model parameter:\n\n| `strategy` |")
	for _, n := range sizes {
		fmt.Fprintf(&b, " %s |", page.Count(n, "peer"))
	}
	fmt.Fprintf(&b, "\n| --- |%s\n", strings.Repeat(" ---: |", len(sizes)))
	for _, h := range memory {
		fmt.Fprintf(&b, "| `%s` |", h.strategy)
		for _, n := range sizes {
			fmt.Fprintf(&b, " %.2f |", float64(slices.Max(h.bytes[n]))/float64(h.parameters))
		}
		b.WriteString("\n")
	}
	b.WriteString("\n")
	return b.Bytes()
}
