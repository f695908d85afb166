package peer

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
)

// [Note: who gets the secret]
//
// A link names the peer to contact, and libp2p ensures that no other peer can answer. Discovery has no such guarantee:
// anyone can claim to be a member, both in the DHT and on a local network. So a joiner never sends the secret to an
// unverified peer. A peer found in the DHT must first prove that it knows the secret (see proof). On a local network
// the joiner has no secret yet, and accepts one from any peer that advertises the run's name.

var (
	// ErrRunNotFound is wrapped by FindRun and FindLAN when no member was found in time.
	ErrRunNotFound = errors.New("the run was not found")

	// ErrUnknownHost is wrapped by FindRun and JoinDHT when a bootstrap peer's host name does not resolve.
	ErrUnknownHost = errors.New("unknown host")

	// ErrWrongSecret is wrapped by FindRun when the members that it found have a different secret.
	ErrWrongSecret = errors.New("the secret does not match the run's")
)

const (
	dhtPrefix     = "/shoal" // prefix of the protocol names; it keeps this DHT apart from others
	dhtProtocol   = dhtPrefix + "/kad/1.0.0"
	proofProtocol = "/shoal/run/1"
	proofTimeout  = 5 * time.Second
	findPause     = 300 * time.Millisecond // before looking again

	invitationDigits = 32 // length of a run id, and of a secret

	maxLANName   = 64
	lanNameChars = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_"
)

// Invitation returns the short form of a link, "run.secret". To use it, a joiner also needs the address of any peer.
func (l Link) Invitation() string { return l.Run + "." + l.Secret }

// ParseInvitation parses the result of Invitation. It ignores case and surrounding space.
func ParseInvitation(text string) (run, secret string, err error) {
	run, secret, ok := strings.Cut(strings.TrimSpace(text), ".")
	switch {
	case strings.HasPrefix(text, linkPrefix):
		return "", "", fmt.Errorf("%w: it is a full link, which needs no address", ErrBadLink)
	case !ok || run == "" || secret == "":
		return "", "", fmt.Errorf("%w: want RUN-ID.SECRET, as printed by the peer that started the run", ErrBadLink)
	}
	run, secret = strings.ToLower(run), strings.ToLower(secret)
	for _, f := range []struct{ name, text string }{{"run id", run}, {"secret", secret}} {
		if n := len(f.text); n != invitationDigits {
			return "", "", fmt.Errorf("%w: want RUN-ID.SECRET, of %d hexadecimal digits each; this %s has %d characters",
				ErrBadLink, invitationDigits, f.name, n)
		}
		if strings.Trim(f.text, "0123456789abcdef") != "" {
			return "", "", fmt.Errorf("%w: want RUN-ID.SECRET, of %d hexadecimal digits each; this %s has other characters",
				ErrBadLink, invitationDigits, f.name)
		}
	}
	return run, secret, nil
}

// CheckLANName returns an error if name is not a valid name for a run on the local network.
func CheckLANName(name string) error {
	if name == "" || len(name) > maxLANName || strings.Trim(name, lanNameChars) != "" {
		return fmt.Errorf("%.100q is not a valid name for the local network: want 1 to %d letters, digits, '.', '-' or '_'",
			name, maxLANName)
	}
	return nil
}

// runKey returns the hash that identifies a run in public.
func runKey(run string) [sha256.Size]byte { return sha256.Sum256([]byte("shoal run\x00" + run)) }

// A proofRequest is a runKey followed by a random nonce of the same length. The proof that answers it covers both peer
// ids, so a peer gains nothing by forwarding the request to a real member.
type proofRequest [2 * sha256.Size]byte

func proof(secret string, q proofRequest, asker, member peer.ID) []byte {
	h := hmac.New(sha256.New, []byte(secret))
	fmt.Fprintf(h, "shoal: a member knows the secret\x00%s%d %s%d %s",
		q[:], len(asker), string(asker), len(member), string(member))
	return h.Sum(nil)
}

// answerProof returns the handler for proofProtocol. secret looks up a run's secret.
func answerProof(self peer.ID, secret func(key [sha256.Size]byte) (string, bool)) func(from string, c net.Conn) {
	return func(from string, c net.Conn) {
		defer c.Close()
		asker, err := peer.Decode(from)
		if err != nil || c.SetDeadline(time.Now().Add(proofTimeout)) != nil {
			return
		}
		var q proofRequest
		if _, err := io.ReadFull(c, q[:]); err != nil {
			return
		}
		if s, ok := secret([sha256.Size]byte(q[:sha256.Size])); ok {
			c.Write(proof(s, q, asker, self))
		}
	}
}

// ask opens a stream, sends a question, and reads an answer of at most limit bytes.
func (h *Host) ask(ctx context.Context, id peer.ID, addrs []string, proto string,
	question []byte, limit int) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, proofTimeout)
	defer cancel()
	c, err := h.Open(ctx, id.String(), addrs, proto)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	if _, err := c.Write(question); err != nil {
		return nil, err
	}
	if err := c.(*streamConn).CloseWrite(); err != nil {
		return nil, err
	}
	answer, err := io.ReadAll(io.LimitReader(c, int64(limit)+1))
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err == nil && len(answer) > limit:
		err = fmt.Errorf("peer %s gave an answer of more than %d bytes", id, limit)
	}
	return answer, err
}
