package chromium

import (
	"os/exec"
	"syscall"
)

// bind makes the process die with its parent. If group is set, it leads its own process group.
func bind(cmd *exec.Cmd, group bool) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: group, Pdeathsig: syscall.SIGKILL}
}
