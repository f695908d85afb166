package report

// Plan compares the predictions for a run with its measurements.
type Plan struct {
	Rest     Compared  `json:"rest_bytes"`     // bytes held between steps by the largest peer
	Received Compared  `json:"received_bytes"` // mean bytes received per peer and step, before packing
	Step     *Compared `json:"step_seconds"`   // see Report.StepSeconds; nil if the step time was not predicted
}

// Compared is the planned and the measured value of one figure.
type Compared struct {
	Planned  float64 `json:"planned"`
	Measured float64 `json:"measured"`
}

// Off returns the relative error of the plan: 0.1 means that the measured value is 10% above the planned one.
func (c Compared) Off() float64 {
	if c.Measured == c.Planned { // avoids 0/0 for a single peer, which receives nothing
		return 0
	}
	return c.Measured/c.Planned - 1
}

// Measured returns the measured figures for a [Plan]: the bytes that the largest peer held between steps, and the mean
// bytes received per peer and step. Bytes saved by packing are added back.
func (r *Report) Measured() (rest, received float64) {
	for i := range r.Peers {
		p := &r.Peers[i]
		rest = max(rest, float64(p.rest()))
		received += float64(p.BytesReceived + p.PayloadRawBytes - p.PayloadWireBytes)
	}
	return rest, received / float64(len(r.Peers)) / float64(r.committed())
}

// Planned stores predictions in r.Plan: the bytes that a peer holds between steps, the bytes it receives per step, and
// the seconds per step. It does nothing if r.Plan is nil.
func (r *Report) Planned(rest, received, step float64) {
	if p := r.Plan; p != nil {
		p.Rest.Planned, p.Received.Planned = rest, received
		p.Step = &Compared{Planned: step, Measured: r.StepSeconds()}
	}
}

// committed returns the number of steps that the run's times and byte counts cover.
func (r *Report) committed() int { return r.Steps - r.ResumedStep }
