//go:build !linux

package peer

import "net"

// shortQueue is only implemented on Linux.
func shortQueue(net.Conn) error { return nil }

// deliveryRate is only implemented on Linux.
func deliveryRate(net.Conn) float64 { return 0 }
