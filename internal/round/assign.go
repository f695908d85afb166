package round

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// No assignment can delay a round, because an idle site always computes a copy of whatever is still missing. So the
// estimates here only keep workers from computing in vain.

const (
	never      = 1000 * time.Hour
	unknown    = never / 2
	stallGrace = 2 * time.Second // a device has stalled if three steps and this much more pass without progress
	staleAfter = 10              // idle rounds after which a device's pace is measured again
)

// assign gives each idle device a task, if there is one for it.
func (b *board) assign(now time.Time) {
	seats := slices.SortedFunc(maps.Values(b.devices), func(x, y *seat) int {
		return cmp.Or(cmp.Compare(b.duration(x), b.duration(y)), cmp.Compare(x.Role, y.Role), cmp.Compare(x.Peer, y.Peer))
	})
	for _, d := range seats {
		if d.task.Serial != 0 || d.Start != b.start {
			continue
		}
		var e *entry
		if b.onTrial(d) {
			e = b.trialFor(d)
			d.trial = e
		} else {
			e = b.islandFor(d, now)
		}
		if e != nil {
			b.serial++
			d.task, d.advanced = task{Serial: b.serial, Start: b.start, Island: e.island, Trial: b.onTrial(d)}, now
		}
	}
}

// trialFor returns the settled island with the most claims, unless the device has had its turn in this round.
func (b *board) trialFor(d *seat) (best *entry) {
	for _, e := range b.entries {
		if e.claimedBy(d.Peer) {
			return nil
		}
		if e.settled && (best == nil || len(e.claims) > len(best.claims)) {
			best = e
		}
	}
	return best
}

// islandFor returns the island that would end last, among those where d can help.
func (b *board) islandFor(d *seat, now time.Time) (best *entry) {
	var latest time.Duration
	for _, e := range b.entries {
		if e.done || !b.mayCompute(d, e) {
			continue
		}
		at := b.computing(e)
		ends := never
		for _, other := range at {
			ends = min(ends, b.remaining(other, e, now))
		}
		if !b.helps(d, e, at, ends) {
			continue
		}
		if len(at) == 0 {
			// A member's result counts at once, so it is best spent on an untouched island. Volunteers finish checks.
			if ends++; d.trusted() == (len(e.claims) == 0) {
				ends++
			}
		}
		if best == nil || ends > latest {
			best, latest = e, ends
		}
	}
	return best
}

// helps reports whether d should compute an island that these devices are at, and that would end after this time.
func (b *board) helps(d *seat, e *entry, at []*seat, ends time.Duration) bool {
	var sites, volunteers int
	for _, other := range at {
		if other.Role == AsSite {
			sites++
		} else if !other.trusted() {
			volunteers++
		}
	}
	takes := b.duration(d) + b.checking(d, e)
	switch {
	case d.Role == AsSite:
		return sites < 2 || takes < ends
	case !d.trusted() && volunteers > 0 && len(e.claims) == 0:
		return false // two friends who held both copies could lie without any risk
	case b.checking(d, e) > 0 && !b.hasChecker(d):
		return false
	case b.hasBetterChecker(d, e, at, ends):
		return false
	case b.duration(d) == unknown || e.contested:
		return len(at) < 2
	}
	return takes < min(ends, b.horizon())
}

// hasChecker reports whether another worker could check d's island. If a site had to, it might as well compute it.
func (b *board) hasChecker(d *seat) bool {
	for _, other := range b.devices {
		if other != d && other.Role != AsSite && !b.onTrial(other) {
			return true
		}
	}
	return false
}

// hasBetterChecker reports whether d is of the same kind as the volunteer that it would check, while a worker of
// another kind is idle. Devices of one kind may share a fault.
func (b *board) hasBetterChecker(d *seat, e *entry, at []*seat, ends time.Duration) bool {
	if d.trusted() || len(e.claims) != 1 || e.claims[0].By.Kind != d.Kind {
		return false
	}
	for _, other := range b.devices {
		idle := other.task.Serial == 0 && other.Start == b.start
		if idle && other.Kind != d.Kind && !other.trusted() && b.mayCompute(other, e) && b.helps(other, e, at, ends) {
			return true
		}
	}
	return false
}

// computing returns the devices that have been given an island.
func (b *board) computing(e *entry) (list []*seat) {
	for _, d := range b.devices {
		if t := d.task; t.Start == b.start && t.Island == e.island && !t.Trial {
			list = append(list, d)
		}
	}
	return list
}

// duration returns how long a device takes for an island.
func (b *board) duration(d *seat) time.Duration {
	if d.Pace <= 0 || d.idle >= staleAfter {
		return unknown
	}
	steps := time.Duration(b.steps)
	return min(d.Pace, (unknown-1)/steps) * steps
}

// checking estimates how long the check of d's result would take. It ignores the draw: if a volunteer got only islands
// that aren't drawn, it would never be checked.
func (b *board) checking(d *seat, e *entry) time.Duration {
	if d.trusted() || b.checked < 1 || len(e.claims) > 0 {
		return 0
	}
	return b.duration(d)
}

// remaining estimates how long it will take until d's work on an island counts.
func (b *board) remaining(d *seat, e *entry, now time.Time) time.Duration {
	whole := b.duration(d)
	step, quiet := whole/time.Duration(b.steps), now.Sub(d.advanced)
	switch {
	case whole == unknown:
		return unknown
	case quiet > 3*step+stallGrace:
		return never
	case d.Task == d.task:
		whole -= step * time.Duration(min(max(d.Steps, 0), b.steps))
	}
	return max(0, whole-quiet) + b.checking(d, e)
}

// sitesPace returns the time for an island on the fastest site, and the islands per second of all sites together. Both
// are 0 if they aren't known.
func (b *board) sitesPace() (fastest time.Duration, rate float64) {
	for _, d := range b.devices {
		if t := b.duration(d); d.Role == AsSite && t != unknown {
			fastest, rate = min(cmp.Or(fastest, t), t), rate+1/t.Seconds()
		}
	}
	return fastest, rate
}

// horizon estimates how long the sites would need for the rest of the round without any help.
func (b *board) horizon() time.Duration {
	fastest, rate := b.sitesPace()
	if rate == 0 {
		return never
	}
	open := 0.0
	for _, e := range b.entries {
		if !e.done {
			open++
		}
	}
	return fastest + time.Duration(min(open/rate, never.Seconds())*float64(time.Second))
}
