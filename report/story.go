package report

// Previews shows what the model answered before the run, and what it answers now. All its text is plain text, which
// may have line breaks but no other control characters.
type Previews struct {
	// Private means that Items come from the run's files. Only those who may read the data may see them.
	Private bool      `json:"private"`
	Step    int       `json:"step"`    // after which the model gave the answers in Now; 0 while there are none
	Items   []Preview `json:"items"`   // may be empty
	Note    string    `json:"note"`    // why there are no answers, or no newer ones; otherwise empty
	Seconds float64   `json:"seconds"` // what they have cost the run since it began or resumed
}

// Preview is one question, and the model's answers. An answer that was cut short ends in "…".
type Preview struct {
	Prompt   string `json:"prompt"`             // empty for a picture
	Picture  string `json:"picture,omitempty"`  // for a vision model: a small PNG, as a data: URL
	Expected string `json:"expected,omitempty"` // the answer that the held-out data has
	Before   string `json:"before"`             // before the first step; empty if it is not known
	Now      string `json:"now"`                // after Previews.Step
}

// Contributor is a device that has taken part in a run, in this start or an earlier one.
type Contributor struct {
	Peer string `json:"peer"`
	Name string `json:"name"` // what it calls itself; may be empty
	Kind string `json:"kind"` // "daemon" or "browser"
	// Samples counts only the work that the model has learned from. Devices that were all needed for a sample, as in a
	// pipeline, each get a part of it.
	Samples float64 `json:"samples"`
	Share   float64 `json:"share"` // of all devices' Samples, from 0 to 1
	Here    bool    `json:"here"`  // it is in the run now, or was at its end
}
