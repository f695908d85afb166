package peer

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/libp2p/go-libp2p/core/network"
)

// daemon is empty in a browser, which has no sockets and so serves nobody.
type daemon struct{}

var errNoSockets = fmt.Errorf("peer: a browser needs the full link: %w", errors.ErrUnsupported)

func newDaemon() *daemon { return nil }

func (h *Host) startDaemon(settings) error { return nil }

func (h *Host) serveRun(Link) {}

func (h *Host) observe(context.Context, network.Conn) (netip.AddrPort, bool) {
	return netip.AddrPort{}, false
}

func (h *Host) isMember(string) bool { return false }

// RelayFor has no effect in a browser.
func (h *Host) RelayFor(func(peer string) bool) {}

// SetUplink has no effect in a browser.
func (h *Host) SetUplink(func() float64) {}

// Relaying returns the zero value, because a browser is never a relay.
func (h *Host) Relaying() Relaying { return Relaying{} }

// Meet is not supported in a browser.
func (h *Host) Meet(context.Context, string, string) error { return errNoSockets }

// KeepMeeting is not supported in a browser.
func (h *Host) KeepMeeting(string) error { return errNoSockets }

// FindCode is not supported in a browser.
func (h *Host) FindCode(context.Context, string, string) (Link, error) { return Link{}, errNoSockets }

// Deposited finds nothing in a browser.
func (h *Host) Deposited(string) (Link, bool) { return Link{}, false }

// Short returns "", because a browser leaves its link at no meeting point.
func (h *Host) Short() string { return "" }

// Knock knows nothing in a browser, which can't tell why a connection failed.
func Knock(context.Context, []string) []Knocked { return nil }

// Forwarded returns "", because a browser has no port.
func (h *Host) Forwarded(context.Context) string { return "" }
