package testnet

import (
	"os/exec"
	"syscall"
)

// apart puts the child in its own process group. Ctrl-C then reaches only the parent, which shuts its children down in
// order. The child is killed if the parent dies.
func apart(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
