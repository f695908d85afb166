//go:build unix

package testnet

import (
	"os/exec"
	"syscall"
)

// canStop is true on systems that can suspend and resume processes.
const canStop = true

// Each child leads its own process group (see setProcessGroup), which includes a tab's browser.

func killGroup(cmd *exec.Cmd) { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }

// freeze stops the process until thaw.
func (p *process) freeze() error {
	p.frozen = true
	return syscall.Kill(-p.cmd.Process.Pid, syscall.SIGSTOP)
}

func (p *process) thaw() error {
	p.frozen = false
	return syscall.Kill(-p.cmd.Process.Pid, syscall.SIGCONT)
}

// interrupt does what Ctrl-C does.
func (p *process) interrupt() error { return p.cmd.Process.Signal(syscall.SIGINT) }
