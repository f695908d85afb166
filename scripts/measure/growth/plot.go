package growth

import (
	"fmt"
	"image/color"
	"math"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"

	"shoal/scripts/internal/figure"
)

const (
	width  = 720 // picture size in points
	height = 560
	mib    = 1 << 20
)

var (
	teal  = color.RGBA{11, 114, 133, 255}
	amber = color.RGBA{217, 119, 6, 255}
	gray  = color.Gray{150}
)

// A curve is one line of a panel.
type curve struct {
	name  string
	color color.Color
	of    func(*point) float64
	dots  bool // true for measurements; a formula is drawn as a dashed line
}

// plotSVG draws four log-log panels: memory, traffic and CPU by peer count, and memory and traffic by model size.
func plotSVG(byPeers, bySize []point) ([]byte, error) {
	memory := []curve{
		{"at rest", teal, func(p *point) float64 { return p.rest / mib }, true},
		{"at most in a step", amber, func(p *point) float64 { return p.most / mib }, true},
	}
	traffic := []curve{
		{"the formula", gray, func(p *point) float64 { return p.formula / mib }, false},
		{"received", teal, func(p *point) float64 { return p.received / mib }, true},
		{"log and heartbeats", amber, func(p *point) float64 { return p.control / mib }, true},
	}
	cpu := []curve{{"", teal, func(p *point) float64 { return 1000 * p.cpu }, true}}
	received := curve{"received a step", gray, func(p *point) float64 { return p.received / mib }, true}
	byParameters := append([]curve{received}, memory...)
	count := func(p *point) float64 { return float64(p.peers) }
	var all []*plot.Plot
	for _, panel := range []struct {
		title, x, y string
		points      []point
		at          func(*point) float64
		curves      []curve
	}{
		{"Memory of a peer", "peers", "MiB", byPeers, count, memory},
		{"Received by a peer in a step", "peers", "MiB", byPeers[1:], count, traffic},
		{"CPU of all peers for a sample", "peers", "ms", byPeers, count, cpu},
		{"Four peers, larger models", "million parameters", "MiB", bySize,
			func(p *point) float64 { return p.parameters / 1e6 }, byParameters},
	} {
		p, err := lines(panel.title, panel.x, panel.y, panel.points, panel.at, panel.curves)
		if err != nil {
			return nil, fmt.Errorf("draw the growth: %w", err)
		}
		all = append(all, p)
	}
	return figure.SVG(width, height, [][]*plot.Plot{all[:2], all[2:]})
}

// lines draws one panel, with an X tick at each point.
func lines(title, x, y string, points []point, at func(*point) float64, curves []curve) (*plot.Plot, error) {
	p := figure.Panel(title, x, y)
	p.X.Scale, p.Y.Scale = plot.LogScale{}, plot.LogScale{}
	p.Y.Tick.Marker = plot.LogTicks{Prec: -1}
	var ticks plot.ConstantTicks
	for i := range points {
		v := at(&points[i])
		ticks = append(ticks, plot.Tick{Value: v, Label: fmt.Sprintf("%.3g", v)})
	}
	p.X.Tick.Marker = ticks
	for _, c := range curves {
		var list plotter.XYs
		for i := range points {
			list = append(list, plotter.XY{X: at(&points[i]), Y: c.of(&points[i])})
		}
		line, dots, err := plotter.NewLinePoints(list)
		if err != nil {
			return nil, err
		}
		line.Color, dots.Color, dots.Shape = c.color, c.color, draw.CircleGlyph{}
		p.Add(line)
		thumbs := []plot.Thumbnailer{line}
		if c.dots {
			p.Add(dots)
			thumbs = append(thumbs, dots)
		} else {
			line.Width, line.Dashes = vg.Points(3), []vg.Length{vg.Points(6), vg.Points(3)}
		}
		if c.name != "" {
			p.Legend.Add(c.name, thumbs...)
		}
	}
	p.Legend.Top, p.Legend.Padding = true, vg.Points(3)
	p.Y.Max *= 2
	if curves[0].name != "" { // room for the legend, on a logarithmic axis
		p.Y.Max *= max(3, math.Pow(p.Y.Max/p.Y.Min, 0.35))
	}
	p.Y.Min /= 1.6
	return p, nil
}
