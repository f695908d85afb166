package kernel

// BasicFingerprint is Fingerprint for the ops of the first release.
func BasicFingerprint(d Device) (string, error) { return fingerprint(d, (*probe).basicOps) }
