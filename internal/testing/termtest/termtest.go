// Package termtest shows tests what the program's output looks like in a terminal.
package termtest

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// ownCode matches the escape codes that the program may send: cursor up, erase below, and its colours.
var ownCode = regexp.MustCompile(`^\x1b\[(?:(\d+)A|(J)|30;107m|32m|0m)`)

// Rows returns all rows that a terminal of that width and 24 rows has after out. The last 24 are on the screen. Any
// other control character than the program's own becomes a visible "␛".
func Rows(out string, width int) []string {
	rows, x, y := [][]rune{nil}, 0, 0
	down := func() {
		if x, y = 0, y+1; y == len(rows) {
			rows = append(rows, nil)
		}
	}
	next := 0
	for i, r := range out {
		if i < next {
			continue
		}
		var m []string
		if r == '\x1b' {
			m = ownCode.FindStringSubmatch(out[i:min(len(out), i+12)])
		}
		if m != nil {
			up, _ := strconv.Atoi(m[1])
			if next, y = i+len(m[0]), max(0, len(rows)-24, y-up); m[2] != "" {
				rows, rows[y] = rows[:y+1], rows[y][:min(x, len(rows[y]))]
			}
			continue
		}
		switch {
		case r == '\r':
			x = 0
			continue
		case r == '\n':
			down()
			continue
		case r < ' ' || r >= 0x7f && r < 0xa0:
			r = '␛'
		}
		if x == width {
			down()
		}
		rows[y], x = slices.Replace(rows[y], x, min(x+1, len(rows[y])), r), x+1
	}
	var lines []string
	for _, row := range rows {
		lines = append(lines, strings.TrimRight(string(row), " "))
	}
	return lines
}

// Visible returns what an 80x24 terminal shows after out.
func Visible(out string) string {
	rows := Rows(out, 80)
	return strings.Join(rows[max(0, len(rows)-24):], "\n")
}
