package nn

import (
	"fmt"

	"shoal/model"
)

// InRange returns an error that names a setting if its value is not from lo to hi.
func InRange[T int | float64](name string, value, lo, hi T) error {
	if value >= lo && value <= hi {
		return nil
	}
	return fmt.Errorf("%s is %v: must be from %v to %v", name, value, lo, hi)
}

// Divides returns an error that names two settings unless part, which is positive, divides whole.
func Divides(partName string, part int, wholeName string, whole int) error {
	if whole%part == 0 {
		return nil
	}
	return fmt.Errorf("%s is %d: must divide %s, which is %d", partName, part, wholeName, whole)
}

// Fits returns an error if n is above model.MaxElements. what describes n, with a %d for it.
func Fits(what string, n int64) error {
	if n <= model.MaxElements {
		return nil
	}
	return fmt.Errorf("%s: must be at most %d", fmt.Sprintf(what, n), model.MaxElements)
}
