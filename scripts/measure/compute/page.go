package compute

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"

	"shoal/internal/median"
	"shoal/kernel/kernelbench"
	"shoal/scripts/internal/match"
	"shoal/scripts/internal/page"
)

// The targets.
const (
	largeOfOpenBLAS, smallOfOpenBLAS = 0.90, 0.80
	largeOfPeak                      = 0.85
	opOfPyTorch, opOfCopy            = 2, 0.80
	stepOfCompiled                   = 1.0
)

// table accumulates Markdown text and missed targets.
type table struct {
	bytes.Buffer
	missed []error
}

// tables returns the Markdown tables, and an error that lists the missed targets.
func tables(o *outcome) ([]byte, error) {
	var t table
	t.machine(o)
	t.products(o)
	t.ops(o)
	t.steps(o)
	return t.Bytes(), errors.Join(t.missed...)
}

// verdict returns the cell of the target column, and records a miss.
func (t *table) verdict(m *match.Match, met bool, format string, args ...any) string {
	if met {
		return "met"
	}
	t.missed = append(t.missed, fmt.Errorf("%s %s: "+format, append([]any{m.Name, m.Shape}, args...)...))
	return "**missed**"
}

func (t *table) machine(o *outcome) {
	fmt.Fprintf(t, "\nMeasured on %s: %s built with %s, Python %s, PyTorch %s, NumPy %s. %d rounds of about %v.\n\n",
		page.Machine(), o.backend, runtime.Version(), o.about.Python, o.about.Torch, o.about.NumPy, o.rounds, o.slice)
	for _, l := range o.about.Libraries {
		if l.API == "openblas" {
			fmt.Fprintf(t, "- NumPy's OpenBLAS %s with its kernels for %s, %s using %s\n",
				l.Version, l.Architecture, threads(l.Threads), l.Layer)
		}
	}
	fmt.Fprintf(t, "- PyTorch's own kernels: %s, %s\n", o.about.Capability, threads(o.about.Threads))
	for _, line := range o.about.Config {
		if strings.Contains(line, "Math Kernel") || strings.Contains(line, "MKL-DNN") || strings.Contains(line, "OpenMP") {
			fmt.Fprintf(t, "- PyTorch's %s\n", line)
		}
	}
	fmt.Fprintf(t, "- One core's peak: %.0f GFLOP/s of fused multiply-adds on registers; "+
		"a copy: %.0f GB/s read and written\n",
		median.Of(o.peak)/1e9, kernelbench.Copy().Bytes/median.Of(o.copied)/1e9)
}

func (t *table) products(o *outcome) {
	t.WriteString("\n## Products, one thread\n\n")
	fmt.Fprintf(t, "Target: %v of OpenBLAS and %v of the peak; with 64 rows %v of OpenBLAS.\n\n",
		largeOfOpenBLAS, largeOfPeak, smallOfOpenBLAS)
	t.WriteString("| product | m x n x k | GFLOP/s | OpenBLAS | PyTorch | " +
		"of OpenBLAS | of peak | of PyTorch | target |\n" +
		"| --- | --- | ---: | ---: | ---: | ---: | ---: | ---: | --- |\n")
	for _, p := range o.products {
		blas, torch := p.Side("numpy"), p.Side("torch")
		ofBLAS, ofPeak := p.Ratio(blas), p.ofPeak(o.peak)
		met := ofBLAS >= largeOfOpenBLAS && ofPeak >= largeOfPeak
		if p.small {
			met = ofBLAS >= smallOfOpenBLAS
		}
		fmt.Fprintf(t, "| %s | %s | %.0f | %.0f | %.0f | %.2f | %.2f | %.2f | %s |\n",
			strings.TrimPrefix(p.Name, "MatMul "), p.Shape,
			p.rate(p.Ours), p.rate(blas), p.rate(torch), ofBLAS, ofPeak, p.Ratio(torch),
			t.verdict(&p.Match, met, "%.2f of OpenBLAS, %.2f of the peak", ofBLAS, ofPeak))
	}
}

// rate returns the speed of s in GFLOP/s.
func (m *opMatch) rate(s *match.Side) float64 {
	if s == nil {
		return math.NaN()
	}
	return m.op.FLOPs / median.Of(s.Seconds) / 1e9
}

// ofPeak returns the median fraction of a core's peak that the op reaches.
func (m *opMatch) ofPeak(peak []float64) float64 {
	shares := make([]float64, len(peak))
	for i := range shares {
		shares[i] = m.op.FLOPs / m.Ours.Seconds[i] / peak[i]
	}
	return median.Of(shares)
}

// ofCopy returns the median fraction of copy bandwidth that the op reaches, or NaN if the op is not memory-bound.
func (m *opMatch) ofCopy(copied []float64) float64 {
	if m.op.Bytes == 0 {
		return math.NaN()
	}
	c, shares := kernelbench.Copy().Bytes, make([]float64, len(copied))
	for i := range shares {
		shares[i] = m.op.Bytes / m.Ours.Seconds[i] / (c / copied[i])
	}
	return median.Of(shares)
}

func (t *table) ops(o *outcome) {
	t.WriteString("\n## Ops, one thread\n\n")
	fmt.Fprintf(t, "Target: %v times PyTorch eager, or %v of a copy's bandwidth.\n\n", opOfPyTorch, opOfCopy)
	t.WriteString("| op | shape | us | PyTorch, us | variant | times PyTorch | of copy | of peak | target |\n" +
		"| --- | --- | ---: | ---: | --- | ---: | ---: | ---: | --- |\n")
	for _, p := range o.ops {
		best := p.Fastest()
		ratio, ofCopy, ofPeak := p.Ratio(best), p.ofCopy(o.copied), p.ofPeak(o.peak)
		shares := fmt.Sprintf("%.2f | ", ofCopy)
		if p.op.Bytes == 0 {
			shares = fmt.Sprintf("| %.2f", ofPeak)
		}
		verdict := "none"
		if !slices.Contains(untargeted, p.Name) {
			verdict = t.verdict(&p.Match, ratio >= opOfPyTorch || ofCopy >= opOfCopy,
				"%.2f times PyTorch, %.2f of a copy", ratio, ofCopy)
		}
		fmt.Fprintf(t, "| %s | %s | %.0f | %.0f | %s | %.2f | %s | %s |\n", p.Name, p.Shape, median.Of(p.Ours.Seconds)*1e6,
			median.Of(best.Seconds)*1e6, best.Name, ratio, shares, verdict)
	}
	for _, p := range o.ops {
		if s := p.Side(match.Kept); s != nil {
			fmt.Fprintf(t, "\nPyTorch's %s %s with saved weights: %.0f us.\n",
				p.Name, p.Shape, median.Of(s.Seconds)*1e6)
		}
	}
}

func (t *table) steps(o *outcome) {
	t.WriteString("\n## Training steps\n\n")
	fmt.Fprintf(t, "Forward, backward and AdamW in float32. Shoal splits the batch into one microbatch per thread.\n\n"+
		"Target: %v times `torch.compile`, and the multiple of eager mode in each row.\n\n", stepOfCompiled)
	t.WriteString("| model | parameters | batch | threads | ms | eager, ms | compiled, ms | " +
		"times eager | target, at least | times compiled | target |\n" +
		"| --- | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: | --- |\n")
	for _, s := range o.steps {
		eager, compiled := s.Side("eager"), s.Side("compiled")
		ofEager, ofCompiled := s.Ratio(eager), s.Ratio(compiled)
		fmt.Fprintf(t, "| %s %s | %d | %d | %d | %s | %s | %s | %.2f | %v | %.2f | %s |\n",
			s.Name, s.Shape, s.parameters, s.batch, s.threads,
			millis(s.Ours), millis(eager), millis(compiled), ofEager, s.eager, ofCompiled,
			t.verdict(&s.Match, ofEager >= s.eager && ofCompiled >= stepOfCompiled,
				"with %s %.2f times eager, %.2f times compiled", threads(s.threads), ofEager, ofCompiled))
	}
	t.WriteString("\nWhere Shoal's time goes. Attention includes its own matrix products.\n\n" +
		"| model | threads | products | attention | rest |\n| --- | ---: | ---: | ---: | ---: |\n")
	for _, s := range o.steps {
		products, attention := s.share()
		fmt.Fprintf(t, "| %s %s | %d | %.0f%% | %.0f%% | %.0f%% |\n",
			s.Name, s.Shape, s.threads, 100*products, 100*attention, 100*(1-products-attention))
	}
	for _, s := range o.steps {
		if s.missing != "" {
			fmt.Fprintf(t, "\n%s %s with %s: %s.\n", s.Name, s.Shape, threads(s.threads), s.missing)
		}
	}
	t.WriteString("\n")
}

// millis formats the time of one call, or "-" if s is nil.
func millis(s *match.Side) string {
	if s == nil {
		return "-"
	}
	return fmt.Sprintf("%.1f", median.Of(s.Seconds)*1e3)
}

func threads(n int) string { return page.Count(n, "thread") }
