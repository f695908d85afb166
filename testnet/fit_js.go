package testnet

// fitLine is a stub that keeps gonum out of the browser peer. Only the process that runs a soak fits lines.
func fitLine(_, _ []float64) (slope, mean float64) { return 0, 0 }
