package fsdp

import (
	"fmt"
	"slices"
)

// run is n consecutive elements of a unit, starting at off.
type run struct{ off, n int }

// extend appends r to list, merging it with the last run if they are adjacent.
func extend(list []run, r run) []run {
	if n := len(list); n > 0 && list[n-1].off+list[n-1].n == r.off {
		list[n-1].n += r.n
		return list
	}
	return append(list, r)
}

// placement is a View with the lookup tables that the engine needs.
type placement struct {
	View
	layout *Layout
	units  []unitPlace
}

// unitPlace records who owns which parts of a unit. In an all-gather, each rank sends its runs back to back.
type unitPlace struct {
	owned      [][]run // by rank: trained ones, then frozen ones, each ascending
	trained    []int   // by rank: elements owned, without frozen ones
	all        []int   // by rank: elements owned
	whole      []bool  // by rank: holds the whole unit, and so gathers nothing
	everywhere bool    // every member holds the whole unit
}

// holdsAny reports whether this member holds any range.
func (v *View) holdsAny() bool {
	backs := func(ranks []int) bool { return slices.Contains(ranks, v.Rank) }
	return slices.Contains(v.Owner, v.Rank) || slices.ContainsFunc(v.Backups, backs)
}

// newPlacement checks a view from the log and builds its tables.
func newPlacement(l *Layout, v *View) (*placement, error) {
	if v.Size < 1 || v.Rank < 0 || v.Rank >= v.Size || len(v.Owner) != len(l.Ranges) || len(v.Backups) != len(l.Ranges) {
		return nil, fmt.Errorf("fsdp: view %d: rank %d of %d members, %d owners and %d backup lists for %d ranges",
			v.Fence, v.Rank, v.Size, len(v.Owner), len(v.Backups), len(l.Ranges))
	}
	if v.NoFiles != nil && len(v.NoFiles) != v.Size {
		return nil, fmt.Errorf("fsdp: view %d: NoFiles has %d entries for %d members", v.Fence, len(v.NoFiles), v.Size)
	}
	p := &placement{View: *v, layout: l}
	p.Owner, p.Backups = slices.Clone(v.Owner), make([][]int, len(v.Backups))
	for i, list := range v.Backups {
		p.Backups[i] = append([]int(nil), list...)
		slices.Sort(p.Backups[i])
		for j, r := range append([]int{p.Owner[i]}, p.Backups[i]...) {
			if r < 0 || r >= v.Size || j > 0 && r == p.Owner[i] || j > 1 && r == p.Backups[i][j-2] {
				return nil, fmt.Errorf("fsdp: view %d: %s has owner %d and backups %v of %d members",
					v.Fence, l.name(i), p.Owner[i], list, v.Size)
			}
		}
	}
	for i := range l.Units {
		p.units = append(p.units, p.place(i))
	}
	return p, nil
}

func (p *placement) place(i int) unitPlace {
	u := &p.layout.Units[i]
	var x unitPlace
	for r := range p.Size {
		runs := p.runs(i, func(k int) bool { return p.Owner[k] == r })
		trained, all := 0, 0
		for _, x := range runs {
			if all += x.n; x.off < u.Trained {
				trained += x.n
			}
		}
		x.owned, x.trained, x.all = append(x.owned, runs), append(x.trained, trained), append(x.all, all)
		whole := true
		for k := u.first; k < u.end && whole; k++ {
			whole = p.holds(k, r)
		}
		x.whole = append(x.whole, whole)
	}
	x.everywhere = !slices.Contains(x.whole, false)
	return x
}

// runs returns each range k of a unit for which has(k) is true, with adjacent ranges merged.
func (p *placement) runs(unit int, has func(k int) bool) []run {
	u := &p.layout.Units[unit]
	var list []run
	for k := u.first; k < u.end; k++ {
		if !has(k) {
			continue
		}
		r := p.layout.Ranges[k]
		if n := len(list); n > 0 && list[n-1].off+list[n-1].n == r.Off && r.Off != u.Trained {
			list[n-1].n += r.N
		} else {
			list = append(list, run{r.Off, r.N})
		}
	}
	return list
}

// backs reports whether rank is a backup of range k.
func (p *placement) backs(k, rank int) bool {
	_, ok := slices.BinarySearch(p.Backups[k], rank)
	return ok
}

// holds reports whether rank is a holder of range k.
func (p *placement) holds(k, rank int) bool { return p.Owner[k] == rank || p.backs(k, rank) }

// keeps reports whether rank stores checkpoints.
func (p *placement) keeps(rank int) bool { return p.NoFiles == nil || !p.NoFiles[rank] }

// saver returns the rank that saves range k: the first holder that stores checkpoints, starting with the owner. It
// returns -1 if there is none.
func (p *placement) saver(k int) int {
	for _, r := range append([]int{p.Owner[k]}, p.Backups[k]...) {
		if p.keeps(r) {
			return r
		}
	}
	return -1
}

// owned returns the number of elements that the member owns.
func (p *placement) owned() int {
	n := 0
	for i := range p.units {
		n += p.units[i].all[p.Rank]
	}
	return n
}

// fill records the receivers of fills as backups, once the attempt is committed.
func (p *placement) fill(fills []Fill) {
	for _, f := range fills {
		if at, ok := slices.BinarySearch(p.Backups[f.Range], f.To); !ok {
			p.Backups[f.Range] = slices.Insert(p.Backups[f.Range], at, f.To)
		}
	}
	for i := range p.units {
		if slices.ContainsFunc(fills, func(f Fill) bool { return p.layout.Ranges[f.Range].Unit == i }) {
			p.units[i] = p.place(i)
		}
	}
}

// wanted checks fills and returns them without duplicates and without fills to existing holders.
func (p *placement) wanted(fills []Fill) ([]Fill, error) {
	var list []Fill
	for _, f := range fills {
		if f.Range < 0 || f.Range >= len(p.Owner) || f.To < 0 || f.To >= p.Size {
			return nil, fmt.Errorf("fsdp: the log fills range %d to rank %d: there are %d ranges and %d members",
				f.Range, f.To, len(p.Owner), p.Size)
		}
		if !p.holds(f.Range, f.To) && !slices.Contains(list, f) {
			list = append(list, f)
		}
	}
	return list, nil
}
