package peer

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// unsentBytes limits the unsent data in a socket's buffer.
const unsentBytes = 128 << 10

// socket calls f with the file descriptor of c's socket. It does nothing if c has no socket.
func socket(c net.Conn, f func(fd int) error) error {
	s, ok := c.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return err
	}
	if failed := raw.Control(func(fd uintptr) { err = f(int(fd)) }); failed != nil {
		return failed
	}
	return err
}

// deliveryRate returns the kernel's estimate of the recent delivery rate in bytes per second, or 0 if there is none.
func deliveryRate(c net.Conn) (rate float64) {
	_ = socket(c, func(fd int) error {
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil {
			rate = float64(info.Delivery_rate)
		}
		return err
	})
	return rate
}

// shortQueue limits a socket's buffer to the data that it can send soon. Otherwise the buffer grows to megabytes, and
// acknowledgements and heartbeats have to wait behind them.
func shortQueue(c net.Conn) error {
	return socket(c, func(fd int) error {
		return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, unsentBytes)
	})
}
