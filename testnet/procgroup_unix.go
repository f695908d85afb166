//go:build unix && !linux

package testnet

import (
	"os/exec"
	"syscall"
)

// setProcessGroup puts the child in its own process group. Ctrl-C then reaches only the parent, which shuts its
// children down in order.
func setProcessGroup(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} }
