package team

import (
	"context"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"time"

	"shoal/internal/version"
	"shoal/peer"
)

// A lender sends a question as one JSON object, and the owner answers with a signed one.
const (
	protocol   = "/shoal/team/1"
	maxMessage = 32 << 10 // bytes
	talkTime   = 20 * time.Second

	lookEvery = 2 * time.Second // between two looks at the team's file and this machine's addresses
)

type question struct {
	Secret string `json:"secret"`
}

type signed struct {
	Answer    []byte `json:"answer"` // the JSON of an answer
	Signature []byte `json:"signature"`
}

type answer struct {
	To    string        `json:"to"`    // the asker's peer id, which is new for each question
	Ended bool          `json:"ended"` // the secret is not the team's
	Run   *Announcement `json:"run"`   // nil if Ended
}

// Announcement describes the owner's run. All its text is the owner's, and not safe to print.
type Announcement struct {
	Link     string `json:"link"`  // a member's
	Start    string `json:"start"` // differs each time the run is started or resumed
	Name     string `json:"name"`
	About    string `json:"about"`
	By       string `json:"by"`
	Islands  bool   `json:"islands"`  // a lender can be a worker
	Finished bool   `json:"finished"` // no step is left
	Download int64  `json:"download"` // bytes that a newcomer fetches once, and keeps in its cache
}

// Announce tells the team's lenders about a run until ctx ends. describe is called for each question, from any
// goroutine. Only one process at a time can use the team's key, so a second run waits for its turn.
func Announce(ctx context.Context, dir string, describe func() Announcement, notice func(string), log *slog.Logger) {
	for told := ""; ctx.Err() == nil; sleep(ctx, lookEvery) {
		tell := func(text string) {
			if text != told {
				notice(text)
			}
			told = text
		}
		switch err := announceWhileHere(ctx, dir, describe, tell, log); {
		case errors.Is(err, peer.ErrIdentityInUse):
			tell("your team is busy with another of your runs, and hears of this one when that stops")
		case err != nil && ctx.Err() == nil:
			tell("your team can't hear of this run: " + err.Error())
		}
	}
}

// announceWhileHere answers questions until ctx ends, or the owner's place or addresses change.
func announceWhileHere(ctx context.Context, dir string, describe func() Announcement, tell func(string),
	log *slog.Logger) error {
	t, err := Open(dir)
	if err != nil {
		return err
	}
	link, news := t.Link(), "your team's lenders can join this run"
	cfg := peer.Config{Identity: filepath.Join(dir, keyFile), Listen: []string{t.Listen}, Carry: -1,
		Version: version.Version, Log: log}
	h, err := peer.New(ctx, cfg)
	if errors.Is(err, peer.ErrPortInUse) {
		host, port, _ := net.SplitHostPort(t.Listen)
		news = "your team's port " + port + " is taken, so lenders find this run only on this network or by the relay"
		cfg.Listen = []string{net.JoinHostPort(host, "0")}
		h, err = peer.New(ctx, cfg)
	}
	if err != nil {
		return err
	}
	defer h.Close()
	if h.Self() != t.Owner {
		return fmt.Errorf("%s is not the key of its link: `shoal invite --team` prints a link for this one", cfg.Identity)
	}
	h.Handle(protocol, func(from string, c net.Conn) { respond(c, from, h, dir, describe) })
	if peer.ReachOf(h.Addrs()) > peer.ThisMachine {
		h.AdvertiseSelf() // without multicast, the link's addresses must do
	}
	if link.Relay != "" {
		if err := h.KeepMeeting(link.Relay); err != nil {
			return err
		}
	}
	tell(news)
	for sleep(ctx, lookEvery) {
		now, err := Open(dir)
		if now.Secret = t.Secret; err != nil || now != t || now.Link().String() != link.String() {
			return err
		}
	}
	return nil
}

// respond answers one question. It reads the secret each time, so a link ends at the moment of its replacement.
func respond(c net.Conn, from string, key *peer.Host, dir string, describe func() Announcement) {
	defer c.Close()
	c.SetDeadline(time.Now().Add(talkTime))
	var q question
	if json.NewDecoder(io.LimitReader(c, maxMessage)).Decode(&q) != nil {
		return
	}
	t, err := Open(dir)
	if err != nil {
		return
	}
	a := answer{To: from, Ended: subtle.ConstantTimeCompare([]byte(q.Secret), []byte(t.Secret)) != 1}
	if !a.Ended {
		a.Run = new(describe())
	}
	c.Write(sign(key, a)) // if that fails, the lender asks again
}

func sign(key *peer.Host, a answer) []byte {
	text, _ := json.Marshal(a) // none of these types can fail
	text, _ = json.Marshal(signed{text, key.Sign(append([]byte(protocol), text...))})
	return text
}

// sleep reports whether d has passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
