// Package userdir lists the places in the user's cache and configuration folders that Shoal writes to.
package userdir

import (
	"os"
	"path/filepath"
)

// A Place is a file or folder in the subfolder "shoal" of one of those two.
type Place struct {
	Name   string
	config bool // it can't be made again, so it isn't in the cache
}

// The comments become the table in docs/reference/files.md, by `go test ./internal/userdir -update`.
var (
	// [tokens, converted bases, and what was fetched from other peers](cache.md); `--cache` moves it
	Chunks = Place{Name: "chunks"}
	// the checkpoints of runs that this machine has joined; `--cache` or `--checkpoint` moves them
	Checkpoints = Place{Name: "checkpoints"}
	// the paths of [adapters' bases](lora.md#finding-the-base)
	Bases = Place{Name: "bases"}
	// the address that [`shoal status`](status.md) connects to, during the run
	Running = Place{Name: "running"}
	// the results of finished [cluster jobs](../cluster.md)
	Finished = Place{Name: "finished"}
	// with a GPU's UUID appended: a one-line file that marks it as in use
	GPU = Place{Name: "gpu-"}

	// until a run has finished: what makes its [links last](../checkpoints.md#links-last), and the peer's private key
	// unless `--identity` names one; files have mode 0600
	Runs = Place{Name: "runs", config: true}
	// the key and secret of [your team](../lend.md)
	Team = Place{Name: "team", config: true}
	// what `--max-download` has counted
	Downloaded = Place{Name: "downloaded", config: true}
	// the key of a [relay](relay.md), unless `--identity` names one
	RelayKey = Place{Name: "relay.key", config: true}
	// the last state of each run whose page a relay serves
	Relayed = Place{Name: "relayed", config: true}
	// the certificates for `--domain`
	Certificates = Place{Name: "certificates", config: true}
)

// Path returns the path of p, or of something below it. It creates nothing. If it fails, the path is empty.
func (p Place) Path(below ...string) (string, error) {
	find := os.UserCacheDir
	if p.config {
		find = os.UserConfigDir
	}
	root, err := find()
	if err != nil {
		return "", err
	}
	return filepath.Join(root, "shoal", p.Name, filepath.Join(below...)), nil
}
