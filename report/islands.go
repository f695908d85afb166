package report

// Islands describes the rounds of a run on islands.
type Islands struct {
	Islands    int      `json:"islands"`    // train.islands of the run file
	Inner      int      `json:"inner"`      // steps in a round
	Volunteers string   `json:"volunteers"` // trust.volunteers of the run file
	Devices    []Device `json:"devices"`    // since the run began or resumed
}

// Device is one device's part in a run on islands.
type Device struct {
	Peer     string  `json:"peer"`
	Name     string  `json:"name,omitempty"`
	Kind     string  `json:"kind"`     // "daemon" or "browser"
	Role     string  `json:"role"`     // "site", "worker" (a member that only computes) or "volunteer"
	Islands  int     `json:"islands"`  // its results that counted, or confirmed another device's
	Used     float64 `json:"used"`     // islands that the run needed from it; two volunteers may share one
	Disputes int     `json:"disputes"` // islands on which it disagreed with a device, without a third to decide
	Out      string  `json:"out"`      // why it was put out of the run; empty if it wasn't
}

// Remark returns what people should know about the device, or "".
func (d Device) Remark() string {
	switch {
	case d.Out != "":
		return "put out: it " + d.Out
	case d.Disputes > 0:
		return "disagreed with another device, and no third could decide; shoal check tests the result"
	}
	return ""
}
