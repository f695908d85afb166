//go:build unix && !linux

package chromium

import (
	"os/exec"
	"syscall"
)

// bind gives the process its own process group if group is set.
func bind(cmd *exec.Cmd, group bool) { cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: group} }
