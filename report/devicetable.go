package report

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"shoal/internal/text"
)

// maxTableDevices keeps the terminal's table short. report.json lists all devices.
const maxTableDevices = 12

// A deviceRow is a device with the figures derived for it.
type deviceRow struct {
	Device
	Share float64 // of the islands that the run needed, from 0 to 1
	Site  *Peer   // nil unless it was a site at the end
}

// deviceRows returns the first n devices and every later one that was put out or is a site, and counts the others.
func (r *Report) deviceRows(n int) (rows []deviceRow, hidden int) {
	sites := map[string]*Peer{}
	for i := range r.Peers {
		sites[r.Peers[i].PeerID] = &r.Peers[i]
	}
	halves := func(d Device) int64 { return int64(2 * d.Used) }
	if !slices.ContainsFunc(r.Islands.Devices, func(d Device) bool { return d.Used > 0 }) { // an earlier release's report
		halves = func(d Device) int64 { return int64(d.Islands) }
	}
	var all int64
	for _, d := range r.Islands.Devices {
		all += halves(d)
	}
	for i, d := range r.Islands.Devices {
		if i >= n && d.Out == "" && sites[d.Peer] == nil {
			hidden++
			continue
		}
		rows = append(rows, deviceRow{d, share(halves(d), all), sites[d.Peer]})
	}
	return rows, hidden
}

// ofSite returns a cell with a figure that only sites report.
func ofSite(figure func(*Peer) int64) func(*Report, *deviceRow) string {
	return func(_ *Report, d *deviceRow) string {
		if d.Site == nil {
			return "-"
		}
		return Bytes(figure(d.Site))
	}
}

var deviceColumns = []column[deviceRow]{
	{"device", 9, true, func(_ *Report, d *deviceRow) string { return label(d.Name, d.Peer, 16) }},
	{"role", 7, true, func(_ *Report, d *deviceRow) string { return text.Line(d.Role) }},
	{"kind", 5, true, func(_ *Report, d *deviceRow) string { return text.Line(d.Kind) }},
	{"islands", 8, false, func(_ *Report, d *deviceRow) string { return Count(int64(d.Islands)) }},
	{"share", 6, false, func(_ *Report, d *deviceRow) string { return percent(d.Share) }},
	{"RSS peak", 2, false, ofSite(func(p *Peer) int64 { return p.RSSPeakBytes })},
	{"sent", 3, false, ofSite(func(p *Peer) int64 { return p.BytesSent })},
	{"received", 3, false, ofSite(func(p *Peer) int64 { return p.BytesReceived })},
}

// deviceTable is Table for a run on islands.
func (r *Report) deviceTable(w io.Writer, width int) error {
	rows, hidden := r.deviceRows(maxTableDevices)
	lines := fit(r, deviceColumns, rows, width)
	if hidden > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", hidden))
	}
	disputes := 0
	for _, d := range r.Islands.Devices {
		if d.Out == "" && d.Disputes > 0 {
			if disputes++; disputes > maxTableDevices {
				continue
			}
		}
		if remark := d.Remark(); remark != "" {
			lines = append(lines, shortID(text.Line(d.Peer))+" "+text.Line(remark))
		}
	}
	if disputes > maxTableDevices {
		lines = append(lines, fmt.Sprintf("and %d more disagreed", disputes-maxTableDevices))
	}
	_, err := fmt.Fprintln(w, strings.Join(append(lines, r.carrying()...), "\n"))
	return err
}
