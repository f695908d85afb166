package main

import (
	"regexp"
	"strconv"
	"strings"
)

// loop describes a kernel's inner loop: the innermost loop that multiplies the most. Both fields count scheduler
// cycles, and most instructions take one cycle. The zero value means that there is no such loop.
type loop struct{ length, multiplying int }

func (l loop) share() float64 { return float64(l.multiplying) / float64(max(l.length, 1)) }

var (
	instruction = regexp.MustCompile(`^\s*/\*[0-9a-f]+\*/\s+(?:@!?U?P\w+\s+)?([A-Z][A-Z0-9_]*)`)
	target      = regexp.MustCompile("`\\((\\.L\\w+)\\)")
	wide        = regexp.MustCompile(`HGMMA\.64x(\d+)x16`)
)

// cycles returns the cycles that an instruction takes, and whether it is a multiply-add. Tensor core instructions count
// as several cycles, because other instructions can issue while they run. A 16x8x16 product takes 8 cycles on an A100
// (256 per cycle). A 64xNx16 product takes N/2 on an H100 (512 per cycle on each of four cores).
func cycles(name, line string) (n int, multiplies bool) {
	switch {
	case strings.HasPrefix(name, "FFMA"):
		return 1, true
	case name == "HMMA":
		return 8, true
	case name == "HGMMA":
		n := 8
		if m := wide.FindStringSubmatch(line); m != nil {
			n, _ = strconv.Atoi(m[1]) // the pattern matches only digits
		}
		return n / 2, true
	}
	return 1, false
}

// parseLoops reads what nvdisasm -c prints: a section for each kernel, instructions and labels line by line.
func parseLoops(code string) map[string]loop {
	loops := map[string]loop{}
	for _, section := range strings.Split(code, "\n.text.")[1:] {
		name, body, _ := strings.Cut(section, ":")
		loops[name] = innerLoop(body)
	}
	return loops
}

// innerLoop finds the inner loop in the code of one kernel.
func innerLoop(body string) (most loop) {
	var now loop                // totals so far
	before := map[string]loop{} // totals at each label
	inside := 0                 // where the last loop ended
	for line := range strings.Lines(body) {
		if label, ok := strings.CutSuffix(strings.TrimSpace(line), ":"); ok {
			before[label] = now
			continue
		}
		m := instruction.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		n, multiplies := cycles(m[1], line)
		now.length += n
		if multiplies {
			now.multiplying += n
		}
		to := target.FindStringSubmatch(line)
		if m[1] != "BRA" || to == nil {
			continue
		}
		// A backward jump ends a loop. If it began before the previous loop ended, it is an outer loop.
		if start, ok := before[to[1]]; ok && start.length >= inside {
			if l := (loop{now.length - start.length, now.multiplying - start.multiplying}); l.multiplying > most.multiplying {
				most = l
			}
			inside = now.length
		}
	}
	return most
}
