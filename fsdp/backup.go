package fsdp

import (
	"fmt"
	"slices"

	"shoal/kernel"
)

// Backups stay up to date by repeating the owner's update. The owner of a range sends its complete gradient sum to the
// range's backups, and they take the same AdamW step. For each unit, a backup receives one part from each owner. That
// part holds the sums of the ranges it backs up for that owner, in order.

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
	if !some {
		return
	}
	start := e.now()
	wait := e.traced(TraceBackup, unit, start, e.peers.Give(a.ctx, BackupSum, uint32(unit), parts, a.want))
	a.mu.Lock()
	defer a.mu.Unlock()
	a.backups = append(a.backups, lent{data, kernel.GradientWork, wait})
}

// addSum stores a piece of an owner's sum.
func (a *attempt) addSum(unit, source, offset int, data []byte) error {
	u, err := a.unit(unit, source)
	if err != nil {
		return err
	}
	a.units[unit].copied[source] += len(data) / 4
	for _, piece := range a.units[unit].from[source] {
		to := kernel.Bytes(piece)
		skip := min(offset, len(piece))
		offset, to = offset-skip, to[4*skip:]
		if n := copy(to, data); n > 0 {
			data = data[n:]
		}
		if len(data) == 0 {
			return nil
		}
	}
	if len(data) > 0 {
		return fmt.Errorf("fsdp: rank %d sent %d bytes too many for the backup of unit %s", source, len(data), u.Name)
	}
	return nil
}

// sumDone checks and records that an owner's sum has fully arrived.
func (a *attempt) sumDone(unit, source, microbatches int) error {
	u, err := a.unit(unit, source)
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	x := &a.units[unit]
	if len(x.from[source]) == 0 || x.got[source] || microbatches != a.want {
		return fmt.Errorf("fsdp: unexpected backup sum from rank %d for unit %s (%d microbatches, the step has %d)",
			source, u.Name, microbatches, a.want)
	}
	want := 0
	for _, piece := range x.from[source] {
		want += len(piece)
	}
	if x.copied[source] != want {
		return fmt.Errorf("fsdp: rank %d sent %d elements for the backup of unit %s, want %d",
			source, x.copied[source], u.Name, want)
	}
	x.got[source] = true
	a.partDone()
	return nil
}
