package peer

import (
	"bytes"
	"compress/flate"
	"crypto/rand"
	"encoding/base32"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
)

// Link holds what a peer needs to join a run: a member's id and addresses, the run's id, and the secret.
//
// Its text form is "shoal:" followed by lower-case base32, a single word that survives shells, chat programs and URLs.
// It encodes, in order: the version (1 byte), peer id, run, secret, role (1 byte), token, number of addresses, the
// addresses, and a CRC-32C of all that. Variable-length fields have a length prefix. The addresses and their number are
// compressed with DEFLATE, because they repeat hashes and peer ids. String writes version 3. Versions 1 and 2 have no
// role and no token, and version 1 isn't compressed.
type Link struct {
	Peer   string   // peer id
	Addrs  []string // multiaddrs at which to dial it, directly or through meeting points; at most 32
	Run    string   // the run's id; printable ASCII, at most 128 bytes
	Secret string   // from NewSecret; printable ASCII, at most 128 bytes
	Role   Role     // what its holder may do
	Token  string   // lets the run's peers send tensors through a relay (see Host.Token); may be empty
}

// Role says what the holder of a link may do. Each role allows less than the one before.
type Role uint8

// The values of Role.
const (
	Member    Role = iota // takes part fully
	Volunteer             // only computes
	Watcher               // only looks
)

func (r Role) String() string {
	if r > Watcher {
		return fmt.Sprintf("role %d", uint8(r))
	}
	return [...]string{"member", "volunteer", "watcher"}[r]
}

// For returns the link for a role that allows less than l's own. Its secret is a hash of l's, so its holder can't work
// back to a stronger link. For any other role it returns l.
func (l Link) For(role Role) Link {
	for ; l.Role < min(role, Watcher); l.Role++ {
		l.Secret = hex.EncodeToString(derive("role", l.Secret)[:16])
	}
	if l.Role == Watcher {
		l.Token = ""
	}
	return l
}

// ErrBadLink is wrapped by each error of ParseLink.
var ErrBadLink = errors.New("not a usable link")

const (
	linkPrefix   = "shoal:"
	linkPacked   = 2 // the first version whose addresses are compressed
	linkVersion  = 3
	maxLinkText  = 8192 // bytes
	maxLinkAddrs = 32
	maxLinkField = 128 // bytes of run and secret
	maxLinkPeer  = 64  // bytes of a binary peer id
	maxLinkAddr  = 256 // bytes of a binary multiaddr
)

var (
	linkCoding = base32.StdEncoding.WithPadding(base32.NoPadding)
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// NewSecret returns a new secret for a run: 128 random bits as 32 hexadecimal digits.
func NewSecret() string {
	var b [16]byte
	rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// Check returns an error if the link is not valid.
func (l Link) Check() error {
	_, err := l.encode()
	return err
}

// String returns the link as text, or "" if the link is not valid.
func (l Link) String() string {
	b, err := l.encode()
	if err != nil {
		return ""
	}
	return linkPrefix + strings.ToLower(linkCoding.EncodeToString(b))
}

func (l Link) encode() ([]byte, error) {
	id, err := parsePeer(l.Peer)
	if err != nil {
		return nil, err
	}
	for _, f := range []struct{ name, text string }{{"run", l.Run}, {"secret", l.Secret}, {"token", l.Token}} {
		if len(f.text) > maxLinkField || !printable(f.text) {
			return nil, fmt.Errorf("link's %s must be printable ASCII, at most %d bytes", f.name, maxLinkField)
		}
	}
	if l.Role > Watcher {
		return nil, fmt.Errorf("link has %v, which this program doesn't know", l.Role)
	}
	head := appendText(appendText(appendField([]byte{linkVersion}, []byte(id)), l.Run), l.Secret)
	head = appendText(append(head, byte(l.Role)), l.Token)
	if len(l.Addrs) > maxLinkAddrs {
		return nil, fmt.Errorf("link has %d addresses, at most %d", len(l.Addrs), maxLinkAddrs)
	}
	addrs := []byte{byte(len(l.Addrs))}
	for _, text := range l.Addrs {
		a, err := parseAddr(text)
		if err != nil {
			return nil, fmt.Errorf("link's %w", err)
		}
		if len(a.Bytes()) > maxLinkAddr {
			return nil, fmt.Errorf("link's address %q is too long", text)
		}
		addrs = appendField(addrs, a.Bytes())
	}
	b := slices.Concat(head, deflate(addrs))
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli)), nil
}

// ParseLink parses a link. It ignores case and surrounding space.
func ParseLink(text string) (Link, error) {
	text = strings.TrimSpace(text)
	if len(text) > maxLinkText {
		return Link{}, fmt.Errorf("%w: %d bytes, at most %d", ErrBadLink, len(text), maxLinkText)
	}
	if len(text) < len(linkPrefix) || !strings.EqualFold(text[:len(linkPrefix)], linkPrefix) {
		return Link{}, fmt.Errorf("%w: it doesn't start with %q", ErrBadLink, linkPrefix)
	}
	b, err := linkCoding.DecodeString(strings.ToUpper(text[len(linkPrefix):]))
	if err != nil || len(b) < 5 ||
		crc32.Checksum(b[:len(b)-4], castagnoli) != binary.BigEndian.Uint32(b[len(b)-4:]) {
		return Link{}, fmt.Errorf("%w: it is cut short or mistyped", ErrBadLink)
	}
	if b[0] < 1 || b[0] > linkVersion {
		return Link{}, fmt.Errorf("%w: it has version %d, but this program reads versions up to %d",
			ErrBadLink, b[0], linkVersion)
	}
	l, err := decodeLink(b[1:len(b)-4], b[0])
	if err != nil {
		return Link{}, fmt.Errorf("%w: %w", ErrBadLink, err)
	}
	return l, nil
}

// decodeLink decodes the fields after the version.
func decodeLink(b []byte, version byte) (l Link, err error) {
	d := linkDecoder{b: b}
	id := d.field(maxLinkPeer)
	l.Run = d.text()
	l.Secret = d.text()
	if version >= linkVersion {
		l.Role = Role(d.uvarint(127))
		l.Token = d.text()
	}
	if version >= linkPacked && d.err == nil {
		d.b, d.err = inflate(d.b)
	}
	for n := d.count(); n > 0 && d.err == nil; n-- {
		a, err := ma.NewMultiaddrBytes(d.field(maxLinkAddr))
		if d.err == nil && err != nil {
			return l, errors.New("an address in it is not a multiaddr")
		}
		if d.err == nil {
			l.Addrs = append(l.Addrs, a.String())
		}
	}
	if d.err != nil || len(d.b) != 0 {
		return l, errors.New("its fields don't fit together")
	}
	p, err := peer.IDFromBytes(id)
	if err != nil {
		return l, errors.New("the peer id in it is not valid")
	}
	l.Peer = p.String()
	return l, l.Check()
}

func deflate(b []byte) []byte {
	var out bytes.Buffer
	w, err := flate.NewWriter(&out, flate.BestCompression)
	if err == nil {
		_, err = w.Write(b)
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		panic(err) // the level is valid, and writing to a Buffer never fails
	}
	return out.Bytes()
}

// inflate undoes deflate. It fails if the result is larger than a link's addresses can be.
func inflate(b []byte) ([]byte, error) {
	const limit = 1 + maxLinkAddrs*(2+maxLinkAddr) // bytes
	out, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(b)), limit+1))
	if err != nil || len(out) > limit {
		return nil, errLinkField
	}
	return out, nil
}

// linkDecoder reads fields. After an error it returns only empty ones.
type linkDecoder struct {
	b   []byte
	err error
}

var errLinkField = errors.New("bad field")

func (d *linkDecoder) uvarint(limit uint64) uint64 {
	v, n := binary.Uvarint(d.b)
	if d.err != nil || n <= 0 || v > limit {
		d.err = errLinkField
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *linkDecoder) take(n int) []byte {
	if d.err != nil || n > len(d.b) {
		d.err = errLinkField
		return nil
	}
	out := d.b[:n]
	d.b = d.b[n:]
	return out
}

func (d *linkDecoder) field(limit int) []byte { return d.take(int(d.uvarint(uint64(limit)))) }

func (d *linkDecoder) count() int { return int(d.uvarint(maxLinkAddrs)) }

// text undoes appendText.
func (d *linkDecoder) text() string {
	v := d.uvarint(2*maxLinkField + 1)
	raw := d.take(int(v >> 1))
	if v&1 != 0 {
		return hex.EncodeToString(raw)
	}
	return string(raw)
}

func appendField(b, field []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(field))), field...)
}

// appendText appends s with its length. Hexadecimal strings, such as run ids and secrets, are stored as bytes to halve
// their size. The lowest bit of the length marks them.
func appendText(b []byte, s string) []byte {
	if raw, err := hex.DecodeString(s); err == nil && hex.EncodeToString(raw) == s {
		return append(binary.AppendUvarint(b, uint64(len(raw))<<1|1), raw...)
	}
	return append(binary.AppendUvarint(b, uint64(len(s))<<1), s...)
}

func printable(s string) bool {
	for i := range len(s) {
		if s[i] <= ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}
