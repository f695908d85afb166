package source

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"shoal/internal/setting"
)

// badLines collects the records that can't be used, so that the user learns of all at once.
type badLines struct {
	skip      bool // leave them out instead of failing
	good, bad int
	kinds     []*badKind
}

// A badKind is the lines of one file that have the same fault.
type badKind struct {
	path, unit, why string
	lines           []int
}

const (
	maxBadKinds = 4    // the lines of any others are listed without their faults
	maxBadLines = 50   // of each kind
	hopeless    = 1000 // bad lines, if they outnumber the good ones
)

// add records a bad line. It returns an error if it is no use to read on.
func (b *badLines) add(file *recordFile, line int, why error) error {
	b.bad++
	unit, _, _ := strings.Cut(file.place(line), " ")
	kind := &badKind{path: file.Path, unit: unit, why: fmt.Sprintf("%.200s", why)}
	known := b.find(kind)
	if known == nil && len(b.kinds) >= maxBadKinds {
		kind.why = "other faults"
		known = b.find(kind)
	}
	if known == nil {
		known, b.kinds = kind, append(b.kinds, kind)
	}
	if len(known.lines) <= maxBadLines {
		known.lines = append(known.lines, line)
	}
	if b.bad >= hopeless && b.bad > b.good {
		return b.check()
	}
	return nil
}

func (b *badLines) find(kind *badKind) *badKind {
	for _, k := range b.kinds {
		if k.path == kind.path && k.why == kind.why {
			return k
		}
	}
	return nil
}

func (b *badLines) String() string {
	var parts []string
	for i, k := range b.kinds[:min(len(b.kinds), 2*maxBadKinds)] {
		var lines []string
		for _, line := range k.lines[:min(len(k.lines), maxBadLines)] {
			lines = append(lines, strconv.Itoa(line))
		}
		switch {
		case b.good == 0 && len(lines) > 3:
			lines = append(lines[:3], "...")
		case len(k.lines) > maxBadLines:
			lines = append(lines, "...")
		}
		part := k.unit + " "
		if len(lines) > 1 {
			part = k.unit + "s "
		}
		if i == 0 || k.path != b.kinds[i-1].path {
			part = k.path + ": " + part
		}
		parts = append(parts, part+strings.Join(lines, ", ")+": "+k.why)
	}
	return strings.Join(parts, "; ")
}

// check returns an error that names the bad lines, unless there are none or they are to be left out.
func (b *badLines) check() error {
	switch {
	case b.bad == 0, b.skip && b.bad <= b.good:
		return nil
	case b.bad > b.good && b.skip:
		return fmt.Errorf("data: %v; these are most of the records, which is too many to leave out", b)
	case b.bad > b.good:
		return errors.New("data: " + b.String())
	}
	return fmt.Errorf("data: %v; mend %d of %d records, or %s", b, b.bad, b.bad+b.good, setting.SkipBad)
}

func (b *badLines) notes() []string {
	if b.bad == 0 {
		return nil
	}
	return []string{fmt.Sprintf("left out %d of %d records: %v", b.bad, b.bad+b.good, b)}
}
