package median

// middle returns the two middle values. Importing gonum for this would add about 120 kB to the browser peer.
func middle(sorted []float64) (low, high float64) {
	return sorted[(len(sorted)-1)/2], sorted[len(sorted)/2]
}
