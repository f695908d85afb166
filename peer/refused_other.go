//go:build !js && !windows

package peer

import (
	"errors"
	"syscall"
)

// refused reports whether the remote machine refused the connection.
func refused(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }
