package round

import (
	"slices"
	"time"
)

// A round waits for every site, so one slow line holds up all of them. The board finds such a site from the times that
// the sites report, and asks it to become a worker (docs/internals/protocol.md, rule 51).

const (
	lineRounds = 2           // in a row, so that a hiccup changes nothing
	lineMargin = time.Second // with a quarter of the round's computing: what one more copy of the run is worth
)

// SlowLine describes a site whose line costs a round more time than its islands save.
type SlowLine struct {
	Peer         string
	Costs, Saves time.Duration
}

// watchLines judges the last round, once every site has reported on it.
func (b *board) watchLines(sites []string) {
	behind := func(site string) bool { return b.reports[site].Start != b.start }
	if b.watched == b.start || slices.ContainsFunc(sites, behind) {
		return
	}
	found := b.slowestLine(sites)
	if found.Peer != b.slow.Peer {
		b.slowRounds = 0
	}
	b.watched, b.slow = b.start, found
	b.slowRounds++
}

// slowestLine returns the site without which the last round would have been clearly shorter, if there is one.
func (b *board) slowestLine(sites []string) SlowLine {
	if len(sites) < 2 {
		return SlowLine{}
	}
	var slowest string
	var most, next time.Duration
	for _, site := range slices.Backward(sites) { // two sites share one line, and the later one is to go
		if t := b.lineTime(site, sites); t > most {
			slowest, most, next = site, t, most
		} else if len(sites) > 2 {
			next = max(next, t)
		}
	}
	with, without := b.computingTime(""), b.computingTime(slowest)
	if most < 2*next || most-next <= without-with+with/4+lineMargin {
		return SlowLine{}
	}
	return SlowLine{Peer: slowest, Costs: most - next, Saves: without - with}
}

// lineTime returns how long the last round waited for a site's line. A transfer has two ends, so only the quickest one
// in each direction says something about this end.
func (b *board) lineTime(site string, sites []string) time.Duration {
	down, up := never, never
	for _, other := range sites {
		if other != site {
			down, up = min(down, b.reports[site].Waited[other]), min(up, b.reports[other].Waited[site])
		}
	}
	return max(down, up)
}

// computingTime estimates how long the members need for a round's islands, if one of them is left out.
func (b *board) computingTime(except string) time.Duration {
	var ends []time.Duration
	for _, d := range b.devices {
		if t := b.duration(d); d.Peer != except && d.trusted() && t != unknown {
			for n := range b.islands {
				ends = append(ends, time.Duration(n+1)*t)
			}
		}
	}
	if len(ends) == 0 {
		return never
	}
	slices.Sort(ends)
	return ends[b.islands-1]
}
