//go:build !unix

package testnet

import "os/exec"

// setProcessGroup does nothing here. Children receive Ctrl-C along with the parent, and exit when their standard input
// closes.
func setProcessGroup(*exec.Cmd) {}
