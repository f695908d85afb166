package strategies

import (
	"fmt"
	"image/color"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"

	"shoal"
	"shoal/report"
	"shoal/scripts/internal/figure"
)

// part is one segment of a stacked bar.
type part struct {
	name  string
	color color.Color
	of    func(*report.Peer) int64
}

// memoryParts lists the kinds of memory, starting with memory at rest. trafficParts has only the received bytes.
var (
	memoryParts = []part{
		{"parameters", color.RGBA{8, 84, 99, 255}, func(p *report.Peer) int64 { return p.ParameterBytes }},
		{"gradients", color.RGBA{11, 114, 133, 255}, func(p *report.Peer) int64 { return p.GradientBytes }},
		{"optimizer state", color.RGBA{62, 157, 174, 255}, func(p *report.Peer) int64 { return p.OptimizerBytes }},
		{"backups", color.RGBA{158, 208, 218, 255}, func(p *report.Peer) int64 { return p.BackupBytes }},
		{"borrowed units", color.RGBA{217, 119, 6, 255}, func(p *report.Peer) int64 { return p.GatheredPeakBytes }},
		{"gradients in flight", color.RGBA{240, 173, 78, 255}, func(p *report.Peer) int64 { return p.GradientPeakBytes }},
		{"activations", color.Gray{190}, func(p *report.Peer) int64 { return p.ActivationPeakBytes }},
	}
	trafficParts = []part{
		{"received", color.RGBA{11, 114, 133, 255}, func(p *report.Peer) int64 { return p.BytesReceived }},
	}
)

const (
	barWidth = 26  // points
	width    = 720 // picture size in points
	height   = 620
)

// plotSVG draws two panels with one bar per variant: the largest peer's memory, and bytes received per step.
func plotSVG(reports []*shoal.Report) ([]byte, error) {
	memory, err := bars("Memory of a peer: at rest, plus the short peaks during a step", reports, memoryParts,
		func(r *shoal.Report, of func(*report.Peer) int64) float64 { return float64(most(r, of)) / (1 << 20) })
	if err != nil {
		return nil, err
	}
	traffic, err := bars("Received by a peer in a step", reports, trafficParts,
		func(r *shoal.Report, of func(*report.Peer) int64) float64 {
			return float64(mean(r, of)) / float64(r.Steps) / (1 << 20)
		})
	if err != nil {
		return nil, err
	}
	return figure.SVG(width, height, [][]*plot.Plot{{memory}, {traffic}})
}

// bars draws one stacked bar per report, in MiB.
func bars(title string, reports []*shoal.Report, parts []part,
	value func(*shoal.Report, func(*report.Peer) int64) float64) (*plot.Plot, error) {
	p := figure.Panel(title, "", "MiB")
	p.Y.Min = 0
	var below *plotter.BarChart
	for _, part := range parts {
		values := make(plotter.Values, len(reports))
		for i, r := range reports {
			values[i] = value(r, part.of)
		}
		chart, err := plotter.NewBarChart(values, vg.Points(barWidth))
		if err != nil {
			return nil, fmt.Errorf("draw the comparison: %w", err)
		}
		chart.Color, chart.LineStyle.Width = part.color, 0
		if below != nil {
			chart.StackOn(below)
		}
		below = chart
		p.Add(chart)
		if len(parts) > 1 {
			p.Legend.Add(part.name, chart)
		}
	}
	p.Legend.Top, p.Legend.Left, p.Legend.XOffs = true, true, vg.Points(8)
	p.Legend.Padding, p.Legend.ThumbnailWidth = vg.Points(3), vg.Points(12)
	var names []string
	for _, w := range variants {
		names = append(names, strings.ReplaceAll(w.name, "`", ""))
	}
	p.NominalX(names...)
	p.X.Min, p.X.Max = -0.5, float64(len(names))-0.5
	p.Y.Max *= 1.6 // room for the legend
	return p, nil
}
