package browser

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"shoal/internal/median"
	"shoal/scripts/measure/browser/model"
)

// Contestants, as web/bench.mjs lists them.
const (
	nativeCore = iota
	oneWorker
	twoWorkers
	_ // one worker without relaxed SIMD, which has no target
	tensorflow
	onnxruntime
)

// limits lists the speed targets of kernel/wasm.
var limits = []struct {
	what    string
	of, to  int // contestants
	trans   []int
	atLeast float64
}{
	{"one worker / native", oneWorker, nativeCore, []int{0, 1, 2}, 0.45},
	{"one worker / TensorFlow.js", oneWorker, tensorflow, []int{0}, 1.2},
	{"one worker / TensorFlow.js", oneWorker, tensorflow, []int{1, 2}, 10},
	{"one worker / ONNX Runtime Web", oneWorker, onnxruntime, []int{0, 1, 2}, 1.4},
	{"two workers / one worker", twoWorkers, oneWorker, []int{0, 1, 2}, 1.7},
}

// stepAtLeast is the target speed of a training step in the browser, as a fraction of native speed.
const stepAtLeast = 0.40

var trans = [...]string{"NN", "NT", "TN"}

// write returns the Markdown tables, and an error that lists the missed targets.
func write(o *outcome, rounds, slice int) ([]byte, error) {
	var b bytes.Buffer
	fmt.Fprintf(&b, `
Matrix products in float32, %d x %d times %d x %d, in headless %s on %s/%s with %d cores.
%d rounds of about %d ms.

`, rows, inner, inner, cols, browser(o.Browser), runtime.GOOS, runtime.GOARCH, runtime.NumCPU(), rounds, slice)
	b.WriteString("GFLOP/s: best (median) |")
	for _, t := range trans {
		fmt.Fprintf(&b, " %s |", t)
	}
	b.WriteString("\n--- | ---: | ---: | ---:\n")
	for _, c := range o.Contestants {
		fmt.Fprintf(&b, "%s |", strings.TrimSpace(c.Name+" "+c.Version))
		for t := range trans {
			fmt.Fprintf(&b, " %.1f (%.1f) |", slices.Max(c.GFLOPS[t]), median.Of(c.GFLOPS[t]))
		}
		b.WriteString("\n")
	}
	fmt.Fprintf(&b, `
Variant of kernel/wasm: %s.

Ratio of the best turns | NN | NT | TN | target, at least
--- | ---: | ---: | ---: | ---:
`, o.Contestants[oneWorker].Kind)
	var missed []error
	for _, l := range limits {
		fmt.Fprintf(&b, "%s |", l.what)
		for t := range trans {
			if !slices.Contains(l.trans, t) {
				b.WriteString(" |")
				continue
			}
			r := slices.Max(o.Contestants[l.of].GFLOPS[t]) / slices.Max(o.Contestants[l.to].GFLOPS[t])
			fmt.Fprintf(&b, " %.2f |", r)
			if r < l.atLeast {
				missed = append(missed, fmt.Errorf("%s, %s: %.2f, want at least %v", l.what, trans[t], r, l.atLeast))
			}
		}
		fmt.Fprintf(&b, " %v\n", l.atLeast)
	}
	native, tab := o.Steps[0], o.Steps[1]
	r := slices.Min(native) / slices.Min(tab)
	fmt.Fprintf(&b, `
A whole training step of %s.

milliseconds: best (median) | a step
--- | ---:
native, AVX2, one core | %.0f (%.0f)
Shoal, 1 worker | %.0f (%.0f)

Ratio of the best turns | a step | target, at least
--- | ---: | ---:
one worker / native | %.2f | %.2f

`, model.Name, slices.Min(native), median.Of(native), slices.Min(tab), median.Of(tab), r, stepAtLeast)
	if r < stepAtLeast {
		missed = append(missed, fmt.Errorf("training step, one worker / native: %.2f, want at least %.2f", r, stepAtLeast))
	}
	return b.Bytes(), errors.Join(missed...)
}

// browser extracts the browser's name and version from a user agent.
func browser(agent string) string {
	if s := regexp.MustCompile(`(Headless)?Chrome/([0-9]+)`).FindStringSubmatch(agent); s != nil {
		return "Chromium " + s[2]
	}
	return agent
}
