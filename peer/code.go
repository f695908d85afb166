package peer

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A code is the short form of a link: 80 bits that are derived from its secret, and few enough to type on a phone. It
// names no peer, so somebody has to supply the rest. The page's server does that, and so do meeting points. Members
// leave their link there, encrypted with the code, so a meeting point can't read it.

const (
	codeLength = 16 // characters
	codeGroup  = 4  // characters between two hyphens

	maxDeposit = maxLinkText + 128 // bytes
)

// ErrNotCode is wrapped by ParseCode, along with ErrBadLink.
var ErrNotCode = errors.New("a code has 16 letters and digits, as in k7qm-3xra-6d2f-ab4c")

// derive returns a key that is used for one purpose only.
func derive(purpose, secret string) []byte {
	sum := sha256.Sum256([]byte("shoal " + purpose + "\x00" + secret))
	return sum[:]
}

// codeOf formats the first bits of key as a code.
func codeOf(key []byte) string {
	return grouped(strings.ToLower(linkCoding.EncodeToString(key))[:codeLength])
}

func grouped(code string) string {
	var groups []string
	for group := range slices.Chunk([]byte(code), codeGroup) {
		groups = append(groups, string(group))
	}
	return strings.Join(groups, "-")
}

// Code returns the link's code. Anyone who knows it can get the link.
func (l Link) Code() string { return codeOf(derive("code", l.Secret)) }

// ParseCode returns a code as Link.Code writes it. It ignores case, hyphens and spaces, and reads the digits 0, 1 and 8
// as the letters that they resemble.
func ParseCode(text string) (string, error) {
	code := strings.NewReplacer("-", "", " ", "", "0", "o", "1", "l", "8", "b").Replace(strings.ToLower(text))
	if len(code) != codeLength || strings.Trim(code, "abcdefghijklmnopqrstuvwxyz234567") != "" {
		return "", fmt.Errorf("%w: %w", ErrBadLink, ErrNotCode)
	}
	return grouped(code), nil
}

// CutCode parses "CODE@ADDRESS". A code here is a link's code or a relay's token. If text has no @, all of it is the
// address.
func CutCode(text string) (code, addr string, err error) {
	code, addr, ok := strings.Cut(text, "@")
	if !ok {
		return "", text, nil
	}
	code, err = ParseCode(code)
	return code, addr, err
}

// Token returns the code that lets guests send any amount through this host if it is in no run. It depends only on
// the host's identity.
func (h *Host) Token() string {
	key, _ := h.identity.key.Raw() // never fails for Ed25519
	return codeOf(derive("token", string(key)))
}

// deposit is a link that a member has left at a meeting point.
type deposit struct {
	Key    []byte `json:"key"`
	Sealed []byte `json:"sealed"`
}

func depositKey(code string) []byte { return derive("deposit", code) }

func sealer(code string) cipher.AEAD {
	block, _ := aes.NewCipher(derive("seal", code)) // fails only for a key of the wrong size
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	return aead
}

func seal(l Link) *deposit {
	code := l.Code()
	return &deposit{Key: depositKey(code), Sealed: sealer(code).Seal(nil, nil, []byte(l.String()), nil)}
}

// unseal returns the first of the sealed links that was made with the code.
func unseal(code string, sealed [][]byte) (Link, bool) {
	for _, s := range sealed {
		if text, err := sealer(code).Open(nil, nil, s, nil); err == nil {
			if l, err := ParseLink(string(text)); err == nil {
				return l, true
			}
		}
	}
	return Link{}, false
}
