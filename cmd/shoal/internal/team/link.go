package team

import (
	"fmt"
	"strings"

	"shoal/peer"
)

// A team's link is encoded like a run's, under a prefix of its own. The relay takes the place of the run's id.
const (
	Prefix    = "shoal-team:"
	runPrefix = "shoal:"
)

// Link is all that a lender knows of a team.
type Link struct {
	Owner  string   // the peer id of the team's key
	Addrs  []string // where the owner listened when the link was printed
	Relay  string   // a meeting point's address, without its token; may be empty
	Secret string
}

// String returns the link as one word, or "" if it is not valid.
func (l Link) String() string {
	body, ok := strings.CutPrefix(peer.Link{Peer: l.Owner, Addrs: l.Addrs, Run: l.Relay, Secret: l.Secret}.String(),
		runPrefix)
	if !ok {
		return ""
	}
	return Prefix + body
}

// ParseLink parses the result of String. Its errors wrap peer.ErrBadLink, and never repeat the text.
func ParseLink(text string) (Link, error) {
	text = strings.ToLower(strings.TrimSpace(text))
	body, ok := strings.CutPrefix(text, Prefix)
	if !ok {
		what := fmt.Sprintf("it doesn't start with %q", Prefix)
		if strings.HasPrefix(text, runPrefix) {
			what = "it is for one run, and `shoal join` takes it"
		}
		return Link{}, fmt.Errorf("%w: %s; ask the owner for what `shoal invite --team` prints", peer.ErrBadLink, what)
	}
	l, err := peer.ParseLink(runPrefix + body)
	if err == nil && l.Run != "" && peer.CheckAnnounce(l.Run) != nil {
		err = fmt.Errorf("%w: the relay in it is no address", peer.ErrBadLink)
	}
	if err != nil {
		return Link{}, err
	}
	return Link{Owner: l.Peer, Addrs: l.Addrs, Relay: l.Run, Secret: l.Secret}, nil
}
