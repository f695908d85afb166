package main

import (
	"slices"
	"strings"
)

// withoutTargets returns tables as a page shows them. Targets are for those who work on Shoal's speed, so only the
// terminal gets them. It drops each paragraph that begins with "Target:", and each column whose heading begins with
// "target".
func withoutTargets(tables []byte) []byte {
	var kept []string
	for paragraph := range strings.SplitSeq(string(tables), "\n\n") {
		if !strings.HasPrefix(paragraph, "Target:") {
			kept = append(kept, withoutTargetColumns(paragraph))
		}
	}
	return []byte(strings.Join(kept, "\n\n"))
}

func withoutTargetColumns(paragraph string) string {
	var headings []string
	lines := strings.Split(paragraph, "\n")
	for i, line := range lines {
		cells := strings.Split(line, "|")
		if len(cells) == 1 {
			continue
		}
		if headings == nil {
			headings = slices.Clone(cells)
		}
		for column, heading := range slices.Backward(headings) {
			if column < len(cells) && strings.HasPrefix(heading, " target") {
				cells = slices.Delete(cells, column, column+1)
			}
		}
		lines[i] = strings.TrimRight(strings.Join(cells, "|"), " ")
	}
	return strings.Join(lines, "\n")
}
