package peer

import (
	"errors"

	"golang.org/x/sys/windows"
)

// refused reports whether the remote machine refused the connection.
func refused(err error) bool { return errors.Is(err, windows.WSAECONNREFUSED) }
