package main

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// kernel describes one kernel as assembled for one GPU generation.
type kernel struct {
	card, name      string
	registers       int // per thread
	shared, spilled int // bytes of shared memory per block, and of spilled registers per thread
	loop            loop
}

// leastShare is the minimum fraction of a matrix product's inner loop that must be multiply-adds.
const leastShare = .85

func (k *kernel) faults() (list []error) {
	product := strings.Contains(k.name, "matmul")
	if k.spilled > 0 && (product || strings.Contains(k.name, "attention")) {
		list = append(list, fmt.Errorf("%s on %s spills %d bytes of registers per thread: use smaller tiles or fewer threads",
			k.name, k.card, k.spilled))
	}
	if product && !dropped(k.card) && k.loop.share() < leastShare {
		list = append(list, fmt.Errorf("%s on %s: %d of the %d cycles of its inner loop multiply, want %.0f%%",
			k.name, k.card, k.loop.multiplying, k.loop.length, 100*leastShare))
	}
	return list
}

var (
	compiling = regexp.MustCompile(`Compiling entry function '(\w+)'`)
	stack     = regexp.MustCompile(`(\d+) bytes stack frame, (\d+) bytes spill stores, (\d+) bytes spill loads`)
	registers = regexp.MustCompile(`Used (\d+) registers`)
	shared    = regexp.MustCompile(`(\d+) bytes smem`)
)

// parseKernels parses the output of ptxas -v. A stack frame counts as spilled: it holds arrays that don't fit in
// registers.
func parseKernels(card, stderrText string) (list []*kernel, err error) {
	number := func(e *regexp.Regexp, line string, at *int) {
		if m := e.FindStringSubmatch(line); m != nil {
			*at, _ = strconv.Atoi(m[1]) // the pattern matches only digits
		}
	}
	for line := range strings.Lines(stderrText) {
		if m := compiling.FindStringSubmatch(line); m != nil {
			list = append(list, &kernel{card: card, name: m[1]})
		}
		if len(list) > 0 {
			k := list[len(list)-1]
			number(stack, line, &k.spilled)
			number(registers, line, &k.registers)
			number(shared, line, &k.shared)
		}
	}
	for _, k := range list {
		if k.registers == 0 {
			return nil, fmt.Errorf("no register count for %s: %s", k.name, stderrText)
		}
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("no kernels: %s", stderrText)
	}
	return list, nil
}

var (
	entry     = regexp.MustCompile(`(?s)\.entry (\w+)\s*\((.*?)\)`)
	parameter = regexp.MustCompile(`\.param\s+(?:\.align \d+\s+)?\.(\w+)`)
)

// signatures returns the parameter types of each kernel in a PTX module.
func signatures(ptx string) map[string]string {
	all := map[string]string{}
	for _, m := range entry.FindAllStringSubmatch(ptx, -1) {
		var types []string
		for _, p := range parameter.FindAllStringSubmatch(m[2], -1) {
			types = append(types, p[1])
		}
		all[m[1]] = strings.Join(types, ", ")
	}
	return all
}
