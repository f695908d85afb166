package nn

import (
	"fmt"

	"shoal/model"
)

// InRange checks that a setting's value is between lo and hi, inclusive. The error names the setting.
func InRange[T int | float64](name string, value, lo, hi T) error {
	if value >= lo && value <= hi {
		return nil
	}
	return fmt.Errorf("%s is %v: must be from %v to %v", name, value, lo, hi)
}

// Divides checks that part, which must be positive, divides whole. The error names both settings.
func Divides(partName string, part int, wholeName string, whole int) error {
	if whole%part == 0 {
		return nil
	}
	return fmt.Errorf("%s is %d: must divide %s, which is %d", partName, part, wholeName, whole)
}

// Fits returns an error if n is above model.MaxElements. `what` is a format string that describes n, with one %d.
func Fits(what string, n int64) error {
	if n <= model.MaxElements {
		return nil
	}
	return fmt.Errorf("%s: must be at most %d", fmt.Sprintf(what, n), model.MaxElements)
}
