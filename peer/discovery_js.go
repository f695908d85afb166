package peer

import (
	"context"
	"errors"
	"fmt"
)

// discovery is empty in a browser, which has neither a DHT node nor mDNS.
type discovery struct{}

func silenceDHT() {}

var errNoDiscovery = fmt.Errorf("peer: a browser finds runs by their link only: %w", errors.ErrUnsupported)

// JoinDHT is not supported in a browser.
func (h *Host) JoinDHT(context.Context, []string) error { return errNoDiscovery }

// ProvideRun is not supported in a browser.
func (h *Host) ProvideRun(Link) error { return errNoDiscovery }

// FindRun is not supported in a browser.
func (h *Host) FindRun(context.Context, string, string, []string) (Link, error) {
	return Link{}, errNoDiscovery
}

// AdvertiseLAN is not supported in a browser.
func (h *Host) AdvertiseLAN(string, Link) error { return errNoDiscovery }

// FindLAN is not supported in a browser.
func (h *Host) FindLAN(context.Context, string, func([]string)) (Link, error) {
	return Link{}, errNoDiscovery
}
