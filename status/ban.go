package status

import (
	"errors"
	"fmt"
	"strings"
)

// FindBan returns the ban on the named peer. The name is a peer id or a suffix of one, like the short ids that Write
// prints. FindBan fails unless exactly one banned peer matches.
func (s *Status) FindBan(name string) (Ban, error) {
	end := strings.TrimLeft(strings.TrimSpace(name), "….")
	var found []Ban
	var all []string
	for _, b := range s.Banned {
		if all = append(all, short(b.Peer)); end != "" && strings.HasSuffix(b.Peer, end) {
			found = append(found, b)
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(all) == 0:
		return Ban{}, errors.New("nobody is banned from this run")
	case len(found) > 1:
		return Ban{}, fmt.Errorf("%d banned peers end in %.60q: give more of the id", len(found), end)
	}
	return Ban{}, fmt.Errorf("peer %.60q is not banned; banned peers: %s", name, strings.Join(all, ", "))
}
