//go:build !js

package peer

import "context"

// selfName is the name of the advertisements that have no run. No run can have it, because it ends with a slash.
const selfName = "peer/"

// AdvertiseSelf tells this machine's networks the host's id and present addresses, until the Host is closed. Unlike
// AdvertiseLAN, it gives out no link.
func (h *Host) AdvertiseSelf() error { return h.register(selfName, h.Self()) }

// LocateLAN returns the addresses that are advertised for a peer on the local network. It takes a second. Anybody may
// advertise any id, but only that peer can answer Open.
func LocateLAN(ctx context.Context, peerID string) []string {
	found, _ := browseLAN(ctx) // without multicast there is nothing to find
	for _, p := range found {
		if p.id.String() == peerID {
			return texts(p.addrs)
		}
	}
	return nil
}
