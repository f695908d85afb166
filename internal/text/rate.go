package text

import "fmt"

// Rate formats a speed as a whole number, or with two digits if it is small. A large model takes seconds per sample.
func Rate(perSecond float64) string {
	if perSecond < 10 {
		return fmt.Sprintf("%.2g", perSecond)
	}
	return fmt.Sprintf("%.0f", perSecond)
}
