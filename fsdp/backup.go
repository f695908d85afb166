package fsdp

import (
	"fmt"
	"slices"

	"shoal/kernel"
)

// Backups stay up to date by repeating the owner's update. The owner of a range sends its complete gradient sum to the
// range's backups, and they take the same AdamW step. For each unit, a backup receives one part from each owner. That
// part holds the sums of the ranges it backs up for that owner, in order. The owner would have to copy them
// together, so for a large unit it sends each range's sum by itself. The tags of these follow those of the units.

// byRange reports whether a unit's sums are sent range by range.
func (u *UnitLayout) byRange() bool { return u.Trained >= 4*leastSlice }

// route works out who sends which of unit i's sums to whom. It uses only the log, so both ends agree.
func (a *attempt) route(i int) {
	e, u, x := a.e, a.e.units[i], &a.units[i]
	for k := u.first; k < u.end; k++ {
		r, owner := e.layout.Ranges[k], e.place.Owner[k]
		if r.Frozen {
			continue
		}
		for _, to := range a.receivers(k) {
			switch {
			case owner == e.rank:
				at, _ := u.own.find(r.Off)
				x.to[to] = extend(x.to[to], run{at, r.N})
			case to == e.rank:
				x.from[owner] = append(x.from[owner], u.backupSum(k, r))
			}
		}
	}
}

// receivers returns the backups of range k, including members that receive the range in this attempt (see fill.go).
func (a *attempt) receivers(k int) []int {
	list := slices.Clone(a.e.place.Backups[k])
	for _, f := range a.fills {
		if f.Range == k {
			list = append(list, f.To)
		}
	}
	return list
}

// backupSum returns the buffer for the sum of range k, which this member backs up or is receiving in a fill.
func (u *unit) backupSum(k int, r Range) []int32 {
	for _, f := range u.fills {
		if f.k == k {
			return f.h.acc
		}
	}
	at, _ := u.backup.find(r.Off)
	return u.backup.acc[at : at+r.N]
}

// sendToBackups sends the sums that this member owns in a unit to their backups.
func (a *attempt) sendToBackups(unit int) {
	e, u, x := a.e, a.e.units[unit], &a.units[unit]
	if u.byRange() {
		a.sendRanges(unit)
		return
	}
	size := 0
	for _, runs := range x.to {
		if len(runs) > 1 {
			for _, r := range runs {
				size += 4 * r.n
			}
		}
	}
	data := e.lend(kernel.GradientWork, size)
	parts, room, some := make([][]byte, len(x.to)), data, false
	for r, runs := range x.to {
		some = some || len(runs) > 0
		if len(runs) == 1 {
			parts[r] = kernel.Bytes(u.own.acc[runs[0].off : runs[0].off+runs[0].n])
			continue
		}
		n := 0
		for _, x := range runs {
			n += copy(room[n:], kernel.Bytes(u.own.acc[x.off:x.off+x.n]))
		}
		parts[r], room = room[:n:n], room[n:]
	}
	if some {
		a.giveSums(unit, unit, parts, data)
	}
}

// sendRanges is sendToBackups for a large unit.
func (a *attempt) sendRanges(unit int) {
	e, u := a.e, a.e.units[unit]
	for k := u.first; k < u.end; k++ {
		r, parts := e.layout.Ranges[k], make([][]byte, e.place.Size)
		if r.Frozen || e.place.Owner[k] != e.rank || len(a.receivers(k)) == 0 {
			continue
		}
		at, _ := u.own.find(r.Off)
		for _, to := range a.receivers(k) {
			parts[to] = kernel.Bytes(u.own.acc[at : at+r.N])
		}
		a.giveSums(unit, len(e.units)+k, parts, nil)
	}
}

// giveSums sends sums to backups. data is the spare memory that was lent for the parts.
func (a *attempt) giveSums(unit, tag int, parts [][]byte, data []byte) {
	e := a.e
	start := e.now()
	wait := e.traced(TraceBackup, unit, start, e.peers.Give(a.ctx, BackupSum, uint32(tag), parts, a.want))
	a.mu.Lock()
	defer a.mu.Unlock()
	a.backups = append(a.backups, lent{data, kernel.GradientWork, wait})
}

// awaitedSums returns the unit of a tag, and where to store what source sends with it.
func (a *attempt) awaitedSums(tag, source int) (unit int, pieces [][]int32, err error) {
	e := a.e
	if k := tag - len(e.units); k >= 0 && k < len(e.layout.Ranges) {
		r := e.layout.Ranges[k]
		if u := e.units[r.Unit]; u.byRange() && !r.Frozen && e.place.Owner[k] == source &&
			slices.Contains(a.receivers(k), e.rank) {
			return r.Unit, [][]int32{u.backupSum(k, r)}, nil
		}
	}
	if _, err := a.unit(tag, source); err != nil {
		return 0, nil, err
	}
	return tag, a.units[tag].from[source], nil
}

// addSum stores a piece of an owner's sum.
func (a *attempt) addSum(tag, source, offset int, data []byte) error {
	unit, pieces, err := a.awaitedSums(tag, source)
	if err != nil {
		return err
	}
	n := len(data) / 4
	for i := 0; i < len(pieces) && len(data) > 0; i++ {
		skip := min(offset, len(pieces[i]))
		offset, data = offset-skip, data[copy(kernel.Bytes(pieces[i][skip:]), data):]
	}
	if len(data) > 0 {
		return fmt.Errorf("fsdp: rank %d sent %d bytes too many for the backup of unit %s", source, len(data),
			a.e.units[unit].Name)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.units[unit].copied[source] += n
	return nil
}

// sumDone checks and records that an owner's sum has fully arrived.
func (a *attempt) sumDone(tag, source, microbatches int) error {
	unit, _, err := a.awaitedSums(tag, source)
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	u, x, inRanges := a.e.units[unit], &a.units[unit], tag != unit
	if len(x.from[source]) == 0 || x.got[source] && !inRanges || microbatches != a.want {
		return fmt.Errorf("fsdp: unexpected backup sum from rank %d for unit %s (%d microbatches, the step has %d)",
			source, u.Name, microbatches, a.want)
	}
	want := 0
	for _, piece := range x.from[source] {
		want += len(piece)
	}
	if inRanges && (x.copied[source] < want || x.got[source]) { // another range's end counts
		return nil
	}
	if x.copied[source] != want {
		return fmt.Errorf("fsdp: rank %d sent %d elements for the backup of unit %s, want %d",
			source, x.copied[source], u.Name, want)
	}
	x.got[source] = true
	a.partDone()
	return nil
}
