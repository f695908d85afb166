package fsdp

import (
	"fmt"

	"shoal/model"
)

// Granule is the number of elements in a leaf of the state hash. Ranges start at multiples of it, counted from the
// start of each of the model's original units.
const Granule = 256

// maxRanges is the most ranges that one vector is cut into.
const maxRanges = 64

// Layout maps every parameter to a place in its unit's flat vector, and cuts the vectors into ranges, which a View's
// members own and back up. It depends only on the model, and all code uses this one mapping.
type Layout struct {
	Units   []UnitLayout
	Ranges  []Range  // ordered by unit, then by offset
	Tensors []string // names, in unit order: the order of exponents and sums of squares
	labels  int      // labels per sample
	uses    int      // most stages that share one tensor
	stages  [][]int  // per stage: tensor ids
	unitOf  []int    // per stage
	like    [][2]int // a tensor, and the one that its model.Param.GradientLike names
}

// Range is a piece of a unit's flat vector: N elements starting at Off. They are either all trained or all frozen.
type Range struct {
	Unit, Off, N int
	Frozen       bool
}

// UnitLayout is the flat vector of one unit: its tensors one after another, the frozen ones last.
type UnitLayout struct {
	Name    string
	Len     int    // elements
	Trained int    // elements before the frozen ones
	Spans   []Span // one per tensor, ascending, without gaps

	first, end      int       // its ranges are [first, end) of Layout.Ranges
	trained, frozen []segment // one per original unit; Wrap may have joined several
}

// segment is a piece of a unit's flat vector.
type segment struct{ off, n int }

// Span is where a tensor lies in its unit.
type Span struct {
	Tensor int // index into Layout.Tensors
	Off, N int
	Param  model.Param
	Frozen bool
}

// NewLayout lays out m. frozen says which parameters, by name, never change; nil means none.
func NewLayout(m model.Model, frozen func(name string) bool) *Layout {
	l := &Layout{labels: m.Sample().Labels}
	ids := map[string]int{}
	for i, u := range m.Units() {
		ul := UnitLayout{Name: u.Name, first: len(l.Ranges)}
		for _, part := range ownUnits(m, i, u.Params) {
			ul.trained = append(ul.trained, l.lay(&ul, ids, part, frozen, false))
		}
		ul.Trained = ul.Len
		for _, part := range ownUnits(m, i, u.Params) {
			ul.frozen = append(ul.frozen, l.lay(&ul, ids, part, frozen, true))
		}
		for _, s := range ul.trained {
			l.cut(i, s, false)
		}
		for _, s := range ul.frozen {
			l.cut(i, s, true)
		}
		ul.end = len(l.Ranges)
		l.Units = append(l.Units, ul)
	}
	for _, u := range m.Units() {
		for _, p := range u.Params {
			if other, ok := ids[p.GradientLike]; ok {
				l.like = append(l.like, [2]int{ids[p.Name], other})
			}
		}
	}
	uses := make([]int, len(l.Tensors))
	for _, s := range m.Stages() {
		var t []int
		for _, name := range s.Params {
			t = append(t, ids[name])
			uses[ids[name]]++
			l.uses = max(l.uses, uses[ids[name]])
		}
		l.stages, l.unitOf = append(l.stages, t), append(l.unitOf, s.Unit)
	}
	return l
}

// cut divides a segment as evenly as possible into ranges of whole granules. The ranges don't depend on Wrap.
func (l *Layout) cut(unit int, s segment, frozen bool) {
	granules := leaves(s.n)
	k := min(maxRanges, granules)
	at := 0
	for i := 1; i <= k; i++ {
		end := min(s.n, granules*i/k*Granule)
		l.Ranges = append(l.Ranges, Range{Unit: unit, Off: s.off + at, N: end - at, Frozen: frozen})
		at = end
	}
}

// lay appends the frozen parameters to the unit if want is true, and the trained ones otherwise.
func (l *Layout) lay(u *UnitLayout, ids map[string]int, params []model.Param,
	frozen func(string) bool, want bool) segment {
	s := segment{off: u.Len}
	for _, p := range params {
		if (frozen != nil && frozen(p.Name)) != want {
			continue
		}
		ids[p.Name] = len(l.Tensors)
		u.Spans = append(u.Spans, Span{Tensor: len(l.Tensors), Off: u.Len, N: p.Len(), Param: p, Frozen: want})
		l.Tensors = append(l.Tensors, p.Name)
		u.Len += p.Len()
		s.n += p.Len()
	}
	return s
}

// Parameters returns the number of elements in the whole model.
func (l *Layout) Parameters() int {
	n := 0
	for _, u := range l.Units {
		n += u.Len
	}
	return n
}

// name describes range i for messages.
func (l *Layout) name(i int) string {
	r := l.Ranges[i]
	return fmt.Sprintf("range %d (unit %s, elements %d to %d)", i, l.Units[r.Unit].Name, r.Off, r.Off+r.N)
}

// vector is the trained or the frozen part of one of the model's original units. The state hash has one tree per
// vector, so it doesn't depend on Wrap.
type vector struct {
	segment
	unit int
}

// vectors lists the vectors of all units. Empty vectors are left out, except that an empty unit gets one.
func (l *Layout) vectors() []vector {
	var list []vector
	for i := range l.Units {
		u := &l.Units[i]
		for j := range u.trained {
			if u.trained[j].n > 0 || u.frozen[j].n == 0 {
				list = append(list, vector{u.trained[j], i})
			}
			if u.frozen[j].n > 0 {
				list = append(list, vector{u.frozen[j], i})
			}
		}
	}
	return list
}

// Vectors lists the tensors of each vector that the state hash covers. Neither the vectors nor their order depend on
// Wrap.
func (l *Layout) Vectors() (list [][]Span) {
	for _, v := range l.vectors() {
		var spans []Span
		l.Units[v.unit].within(v.off, v.off+v.n, func(s Span, _, _ int) { spans = append(spans, s) })
		list = append(list, spans)
	}
	return list
}

// span finds the tensor in the unit.
func (u *UnitLayout) span(tensor int) Span { return u.Spans[tensor-u.Spans[0].Tensor] }

// within calls f for the part of each tensor that lies in [lo, hi): n elements that start at off in the unit.
func (u *UnitLayout) within(lo, hi int, f func(s Span, off, n int)) {
	for _, s := range u.Spans {
		a, b := max(lo, s.Off), min(hi, s.Off+s.N)
		if a < b {
			f(s, a, b-a)
		}
	}
}
