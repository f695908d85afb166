package team

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"

	"shoal/internal/contact"
	"shoal/internal/version"
	"shoal/peer"
)

var (
	// ErrEnded says that the owner has replaced the link.
	ErrEnded = errors.New("the owner has ended this team link: ask for the new one")

	errNoRun    = errors.New("no run is announced")
	errOtherKey = errors.New("somebody answers who lacks the owner's key")
)

// onlyDials is peer.Config.Listen for a host that no other machine can dial.
var onlyDials = []string{"/ip4/127.0.0.1/tcp/0"}

// Ask returns the run that the owner announces now. Each call has a host of its own, so nothing is left over from a
// network that was lost, and no answer fits a later question.
func Ask(ctx context.Context, l Link, log *slog.Logger) (*Announcement, error) {
	ctx, cancel := context.WithTimeout(ctx, talkTime)
	defer cancel()
	h, err := peer.New(ctx, peer.Config{Listen: onlyDials, Carry: -1, Version: version.Version, Log: log})
	if err != nil {
		return nil, err
	}
	defer h.Close()
	var nearby []string
	var unmet error
	var looking sync.WaitGroup
	if slices.ContainsFunc(l.Addrs, func(a string) bool { return peer.ReachOf([]string{a}) == peer.ThisNetwork }) {
		looking.Go(func() { nearby = peer.LocateLAN(ctx, l.Owner) })
	}
	if l.Relay != "" {
		unmet = h.Meet(ctx, l.Relay, "")
	}
	looking.Wait()
	nearby = slices.DeleteFunc(nearby, func(a string) bool { return contact.SplitAddr(a).TCPPort == "" })
	c, err := h.Open(ctx, l.Owner, slices.Concat(nearby, l.Addrs), protocol)
	switch {
	case err == nil:
	case unmet != nil:
		return nil, fmt.Errorf("the team's relay %s doesn't answer", l.Relay)
	case errors.Is(err, peer.ErrWrongPeer):
		return nil, errOtherKey
	default:
		return nil, fmt.Errorf("%w: %w", errNoRun, err)
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	if err := json.NewEncoder(c).Encode(question{l.Secret}); err != nil { // Open has made sure of the key
		return nil, fmt.Errorf("%w: %w", errNoRun, err)
	}
	return readAnswer(c, l.Owner, h.Self())
}

// readAnswer accepts only an answer that the owner has signed for this asker.
func readAnswer(r io.Reader, owner, asker string) (*Announcement, error) {
	var s signed
	if err := json.NewDecoder(io.LimitReader(r, maxMessage)).Decode(&s); err != nil {
		return nil, fmt.Errorf("%w: %w", errNoRun, err)
	}
	var a answer
	if !peer.Signed(owner, append([]byte(protocol), s.Answer...), s.Signature) || json.Unmarshal(s.Answer, &a) != nil ||
		a.To != asker {
		return nil, errOtherKey
	}
	if a.Ended {
		return nil, ErrEnded
	}
	if a.Run == nil {
		return nil, errNoRun
	}
	if _, err := peer.ParseLink(a.Run.Link); err != nil {
		return nil, fmt.Errorf("the run's link can't be read, so the owner may have a newer shoal: %w", err)
	}
	return a.Run, nil
}
