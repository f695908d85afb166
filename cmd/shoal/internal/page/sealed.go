//go:build !js

package page

import (
	"bytes"
	"compress/gzip"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"shoal/peer"
)

// [Note: a page at a relay]
//
// Nobody can ask a daemon in a home for run.json. So it posts the state to its relay every few seconds (poster.go), and
// pages ask there (relay.go). The relay has none of the run's codes, and sees only what is sealed with them:
//
//   - A state for each role, sealed with that role's code. The watchers' is the one that the relay keeps.
//   - A door for each code and secret, under its Authorization. It holds the codes that open the role's state and the
//     watchers'. So every address of a run still shows the last public state after the other states are gone.
//
// wasm/web/page/relay.mjs is the browser's half.

// post is what a member sends to a relay.
type post struct {
	Key     string               `json:"key"` // only members know it, so nobody else can replace the run's state
	Version string               `json:"version"`
	Title   string               `json:"title,omitempty"` // in the clear, for the previews of links
	Doors   map[string]door      `json:"doors"`
	States  map[peer.Role][]byte `json:"states"`
	Spare   bool                 `json:"spare,omitempty"` // it counts only if the peer that started the run is gone
	Ended   bool                 `json:"ended,omitempty"` // the run is paused or finished
	Left    bool                 `json:"left,omitempty"`  // the sender has left, and the run may go on
	Model   bool                 `json:"model,omitempty"` // the sender offers the trained model
}

type door struct {
	Role  peer.Role `json:"role"`
	Codes []byte    `json:"codes"`
}

// receipt is a relay's answer to a post.
type receipt struct {
	Error   string `json:"error,omitempty"`
	Version string `json:"version"`
	Joins   bool   `json:"joins"` // the relay has the browser's peer

	// See [Note: the model through a relay].
	Wanted  bool     `json:"wanted,omitempty"` // a page that wantsModel is open
	Tickets []string `json:"tickets,omitempty"`
}

// sealed is what a relay serves in place of run.json, as the field "sealed".
type sealed struct {
	Codes []byte `json:"codes"`
	State []byte `json:"state"`
	Live  bool   `json:"live"`           // State is the role's own; otherwise it is the watchers' last one
	Heard int64  `json:"heard"`          // Unix time of the last post
	Note  string `json:"note,omitempty"` // names a mismatch of versions
}

func digest(purpose, secret string) []byte {
	sum := sha256.Sum256([]byte("shoal " + purpose + "\x00" + secret))
	return sum[:]
}

func postKey(member peer.Link) string { return hex.EncodeToString(digest("post", member.Secret)) }

// entryID returns the name under which a relay keeps the run with this key.
func entryID(key string) string { return hex.EncodeToString(digest("entry", key)) }

// previewID is the query by which a page's address names its run. A link's previewer doesn't send what follows the #.
func previewID(entry string) string { return entry[:8] }

func sealer(secret string) cipher.AEAD {
	block, _ := aes.NewCipher(digest("state", secret)) // fails only for a key of the wrong size
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	return aead
}

// sealRun returns a post with the states of the links' roles. The first link is the members'. It returns nil if the run
// has no state yet.
func sealRun(state func(peer.Role) []byte, links []peer.Link) *post {
	p := &post{Key: postKey(links[0]), Doors: map[string]door{}, States: map[peer.Role][]byte{}}
	for _, l := range links {
		text := state(l.Role)
		if text == nil {
			return nil
		}
		p.States[l.Role] = sealer(l.Code()).Seal(nil, nil, pack(text), nil)
		codes := []byte(l.Code() + " " + l.For(peer.Watcher).Code())
		for _, secret := range []string{l.Secret, l.Code()} {
			p.Doors[Authorization(secret)] = door{l.Role, sealer(secret).Seal(nil, nil, codes, nil)}
		}
	}
	return p
}

// pack returns the link in run.json, a newline, and the rest with gzip. If the link were compressed too, a volunteer
// could guess it piece by piece from how its own name changes the size.
func pack(state []byte) []byte {
	var s struct{ Link string }
	json.Unmarshal(state, &s) // without a link, there is nothing to take out
	b := bytes.NewBufferString(s.Link + "\n")
	z := gzip.NewWriter(b) // writing to a Buffer never fails
	z.Write(bytes.Replace(state, []byte(s.Link), nil, 1))
	z.Close()
	return b.Bytes()
}

var errSealed = errors.New("the run's state doesn't open with this code")

// open returns the link and the rest of run.json, for one who knows a secret or a code.
func (s *sealed) open(secret string) (link string, state []byte, err error) {
	codes, err := sealer(secret).Open(nil, nil, s.Codes, nil)
	if err != nil {
		return "", nil, errSealed
	}
	code, watch, _ := strings.Cut(string(codes), " ")
	if !s.Live {
		code = watch
	}
	packed, err := sealer(code).Open(nil, nil, s.State, nil)
	if err != nil {
		return "", nil, errSealed
	}
	head, rest, _ := bytes.Cut(packed, []byte("\n"))
	z, err := gzip.NewReader(bytes.NewReader(rest))
	if err != nil {
		return "", nil, err
	}
	state, err = io.ReadAll(io.LimitReader(z, maxAnswer))
	return string(head), state, err
}

// link returns the link for a code. The error wraps ErrNoRun if the run may come back.
func (s *sealed) link(code string) (string, error) {
	link, text, err := s.open(code)
	var state struct{ Ended string }
	if err == nil {
		err = json.Unmarshal(text, &state)
	}
	switch {
	case err != nil:
		return "", err
	case state.Ended == "finished":
		return "", errFinished
	case state.Ended != "" || !s.Live:
		return "", fmt.Errorf("the relay's page %w at the moment: it is paused, or its peers are offline", ErrNoRun)
	}
	return link, nil
}
