package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"shoal/fsdp"
	"shoal/internal/text"
)

// A column describes one column of the terminal table. Its keep field is a priority: if the terminal is narrow, the
// columns with the lowest priority are dropped first.
type column[Row any] struct {
	title string
	keep  int
	left  bool // aligned to the left
	cell  func(r *Report, row *Row) string
}

var columns = []column[Peer]{
	{"rank", 9, false, func(_ *Report, p *Peer) string { return strconv.Itoa(p.Rank) }},
	{"peer", 4, true, func(_ *Report, p *Peer) string { return label(p.Name, p.PeerID, 16) }},
	{"kind", 2, true, func(_ *Report, p *Peer) string { return text.Line(p.Kind) }},
	{"backend", 3, true, func(_ *Report, p *Peer) string { return text.Line(p.Backend) }},
	{"samples", 8, false, func(r *Report, p *Peer) string { return Count(p.Samples) }},
	{"share", 7, false, func(r *Report, p *Peer) string { return percent(share(p.Samples, r.samples())) }},
	{"owned", 6, false, func(_ *Report, p *Peer) string { return Count(p.ParametersOwned) }},
	{"at rest", 8, false, func(_ *Report, p *Peer) string { return Bytes(p.rest()) }},
	{"borrowed", 3, false, func(_ *Report, p *Peer) string { return Bytes(p.GatheredPeakBytes) }},
	{"RSS peak", 5, false, func(_ *Report, p *Peer) string { return Bytes(p.RSSPeakBytes) }},
	{"sent", 7, false, func(_ *Report, p *Peer) string { return Bytes(p.BytesSent) }},
	{"received", 7, false, func(_ *Report, p *Peer) string { return Bytes(p.BytesReceived) }},
	{"retries", 1, false, func(_ *Report, p *Peer) string { return strconv.Itoa(p.Retries) }},
}

// rest returns the bytes that a peer holds between steps.
func (p *Peer) rest() int64 {
	return p.ParameterBytes + p.GradientBytes + p.OptimizerBytes + p.BackupBytes + p.BaseBytes
}

func (r *Report) pipeline() bool { return r.Strategy == string(fsdp.Pipeline) }

// legs returns what a peer of a pipeline computed. Another peer wrote the words, so they are cleaned and bounded.
func (p *Peer) legs() string { return fmt.Sprintf("%.200s", cmp.Or(text.Line(p.Legs), "no blocks")) }

// Table writes one row per peer for a terminal, or per device for a run on islands. It drops the less important columns
// until the rows fit in width.
func (r *Report) Table(w io.Writer, width int) error {
	if r.Islands != nil {
		return r.deviceTable(w, width)
	}
	shown := slices.DeleteFunc(slices.Clone(columns), func(c column[Peer]) bool {
		// In a pipeline, every leg computes every sample, from parameters of its own.
		return r.pipeline() && (c.title == "share" || c.title == "borrowed")
	})
	if slices.ContainsFunc(r.Peers, func(p Peer) bool { return p.Name != "" }) {
		shown[1].keep = 9 // unlike an id, a name says something
	}
	lines := fit(r, shown, r.Peers, width)
	for _, p := range r.Peers {
		if p.StandingBy {
			lines = append(lines, fmt.Sprintf("rank %d was standing by: too slow to hold a shard", p.Rank))
		}
		if p.Legs != "" {
			lines = append(lines, fmt.Sprintf("rank %d computed: %s", p.Rank, p.legs()))
		}
	}
	_, err := fmt.Fprintln(w, strings.Join(append(lines, r.carrying()...), "\n"))
	return err
}

// fit returns a line of titles and a line per row, with the columns that fit in width.
func fit[Row any](r *Report, columns []column[Row], rows []Row, width int) (lines []string) {
	cells := make([][]string, len(columns)) // [column][0 is the title, then the rows]
	wide := make([]int, len(columns))
	total := 0
	for c, col := range columns {
		cells[c] = []string{col.title}
		for i := range rows {
			cells[c] = append(cells[c], col.cell(r, &rows[i]))
		}
		for _, s := range cells[c] {
			wide[c] = max(wide[c], utf8.RuneCountInString(s))
		}
		total += wide[c] + 2
	}
	for total-2 > width {
		drop := -1
		for c, col := range columns {
			if wide[c] > 0 && (drop < 0 || col.keep < columns[drop].keep) {
				drop = c
			}
		}
		if drop < 0 {
			break
		}
		total -= wide[drop] + 2
		wide[drop] = 0
	}
	for row := range len(rows) + 1 {
		lines = append(lines, line(columns, cells, wide, row))
	}
	return lines
}

// carrying returns a line for each peer that carried the traffic of others, and for each that needed a carrier.
func (r *Report) carrying() (lines []string) {
	for _, p := range r.Peers {
		if p.CarriedBytes >= minCarried {
			lines = append(lines, fmt.Sprintf("rank %d carried %s for other peers", p.Rank, Bytes(p.CarriedBytes)))
		}
		if p.CarriedPeers > 0 {
			lines = append(lines, fmt.Sprintf("rank %d needed a carrier to reach %d of the others", p.Rank, p.CarriedPeers))
		}
	}
	return lines
}

// minCarried hides the few bytes that it takes to introduce peers to each other.
const minCarried = 1 << 20

// line joins one row's cells, skipping columns of width 0.
func line[Row any](columns []column[Row], cells [][]string, wide []int, row int) string {
	var parts []string
	for c, col := range columns {
		if wide[c] == 0 {
			continue
		}
		s := cells[c][row]
		pad := strings.Repeat(" ", wide[c]-utf8.RuneCountInString(s))
		if col.left {
			parts = append(parts, s+pad)
		} else {
			parts = append(parts, pad+s)
		}
	}
	return strings.TrimRight(strings.Join(parts, "  "), " ")
}
