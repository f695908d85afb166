//go:build !js

package report

import (
	"bytes"
	"fmt"
)

// The size of loss.svg and the position of its plot area, in pixels.
const (
	svgWidth, svgHeight   = 720, 360
	plotLeft, plotTop     = 64, 40
	plotWidth, plotHeight = 628, 268
)

// lossSVG draws the page's loss chart as a standalone picture on a white background.
func (r *Report) lossSVG() []byte {
	var b bytes.Buffer
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d">`, svgWidth, svgHeight)
	line(`<rect width="100%%" height="100%%" fill="white"/>`)
	line(`<g transform="translate(%d %d)" font-family="Arial,sans-serif" font-size="13" text-anchor="middle">`,
		plotLeft, plotTop)
	line(`<text x="%d" y="-16" font-size="16">Loss</text>`, plotWidth/2)
	line(`<text x="%d" y="%d">step</text>`, plotWidth/2, plotHeight+40)
	if c := r.chart(plotWidth, plotHeight); c != nil {
		for _, t := range c.YTicks {
			y := t.At / 100 * plotHeight
			line(`<path d="M0 %.1fh%d" stroke="#D7D7D7"/>`, y, plotWidth)
			line(`<text x="-8" y="%.1f" text-anchor="end">%s</text>`, y+4, t.Label)
		}
		for _, t := range c.XTicks {
			x := t.At / 100 * plotWidth
			line(`<path d="M%.1f %dv5" stroke="gray"/>`, x, plotHeight)
			line(`<text x="%.1f" y="%d">%s</text>`, x, plotHeight+20, t.Label)
		}
		width := 2.4
		if c.Dot {
			width = 8
		}
		const curve = `<path d="%s" stroke="%s" stroke-width="%v" fill="none" ` +
			`stroke-linejoin="round" stroke-linecap="round"/>`
		line(curve, c.Raw, "#9AD0D9", 1)
		line(curve, c.Smooth, "#0B7285", width)
		if c.HeldOut != "" {
			line(curve, c.HeldOut, "#E8890C", 2)
			line(curve, c.Marks, "#E8890C", 6)
			line(curve, c.Kept, "#C2336B", 11)
			line(`<text x="%d" y="-16" fill="#0B7285">training</text>`, plotWidth-130)
			line(`<text x="%d" y="-16" fill="#E8890C">held out</text>`, plotWidth-68)
		}
		if c.Kept != "" {
			line(`<text x="%d" y="-16" fill="#C2336B">kept</text>`, plotWidth-14)
		}
	}
	line(`</g></svg>`)
	return b.Bytes()
}
