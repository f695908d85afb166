package dataserve

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"shoal/internal/data"
)

// The client opens a stream of Protocol and sends a hello. The server replies with kindHave or kindRefused. The client
// then sends requests one at a time, and each gets one reply. Numbers are little endian:
//
//	hello    magic "SHOD", version u8, length of run u8, length of secret u8, 0 u8, run, secret
//	request  kind u8, 0 u8 (3 times), first u32, count u32
//	reply    kind u8, 0 u8 (3 times), first u32, length u32, body of that length
//
// There is no checksum, because connections are authenticated and the data is verified by its hash.

const (
	// Protocol is the protocol id of chunk streams, and Version is the version in their hello.
	Protocol = "/shoal/1/chunks"
	Version  = 1
	// ModelProtocol is the same protocol for the files of the model that a run starts from.
	ModelProtocol = "/shoal/1/model"
	// BaseProtocol is the same protocol for the converted base of a LoRA run.
	BaseProtocol = "/shoal/1/base"

	maxText   = 128     // bytes of a run id and of a secret
	maxReason = 512     // bytes of a refusal
	maxHashes = 1 << 15 // hashes per reply
	hashSize  = len(data.Hash{})
	headSize  = 8  // bytes in a hello's header
	frameSize = 12 // bytes in a request, or in a reply's header
	magic     = "SHOD"
)

// protocolFor returns the protocol id of the streams that carry these files.
func protocolFor(id data.Identity) string {
	switch id.Kind {
	case data.ModelKind:
		return ModelProtocol
	case data.BaseKind:
		return BaseProtocol
	}
	return Protocol
}

// kind is the type of a request or a reply.
type kind uint8

const (
	kindHashes  kind = 1 // the hashes of the chunks in [first, first+count)
	kindChunk   kind = 2 // one chunk, whose index is in request.first; count is 1
	kindHave    kind = 3 // reply: a bitmap of the server's chunks; empty means all
	kindRefused kind = 4 // reply: the reason as text
)

// errProtocol is wrapped by errors about malformed messages. Their sender is not asked again.
var errProtocol = errors.New("malformed message")

type hello struct{ run, secret string }

func appendHello(b []byte, h hello) ([]byte, error) {
	if len(h.run) > maxText || len(h.secret) > maxText {
		return b, fmt.Errorf("dataserve: a run id of %d bytes and a secret of %d, at most %d are allowed",
			len(h.run), len(h.secret), maxText)
	}
	b = append(b, magic...)
	b = append(b, Version, byte(len(h.run)), byte(len(h.secret)), 0)
	b = append(b, h.run...)
	return append(b, h.secret...), nil
}

func readHello(r io.Reader) (hello, error) {
	var b [headSize + 2*maxText]byte
	if _, err := io.ReadFull(r, b[:headSize]); err != nil {
		return hello{}, err
	}
	run, secret := int(b[5]), int(b[6])
	switch {
	case string(b[:4]) != magic || b[7] != 0:
		return hello{}, fmt.Errorf("%w: a hello begins with %x", errProtocol, b[:headSize])
	case b[4] != Version:
		return hello{}, fmt.Errorf("%w: version %d of %s, not %d: use the same release on all peers",
			errProtocol, b[4], Protocol, Version)
	case run > maxText || secret > maxText:
		return hello{}, fmt.Errorf("%w: a run id of %d bytes and a secret of %d, at most %d are allowed",
			errProtocol, run, secret, maxText)
	}
	text := b[headSize : headSize+run+secret]
	if _, err := io.ReadFull(r, text); err != nil {
		return hello{}, noEOF(err)
	}
	return hello{string(text[:run]), string(text[run:])}, nil
}

type request struct {
	kind         kind
	first, count int
}

func appendRequest(b []byte, q request) []byte {
	b = append(b, byte(q.kind), 0, 0, 0)
	b = binary.LittleEndian.AppendUint32(b, uint32(q.first))
	return binary.LittleEndian.AppendUint32(b, uint32(q.count))
}

// readRequest reads a request, given the total number of chunks. At the end of the stream it returns io.EOF.
func readRequest(r io.Reader, total int) (request, error) {
	var b [frameSize]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return request{}, err
	}
	first, count := binary.LittleEndian.Uint32(b[4:]), binary.LittleEndian.Uint32(b[8:])
	q := request{kind(b[0]), int(first), int(count)}
	most := map[kind]uint32{kindHashes: maxHashes, kindChunk: 1}[q.kind]
	if b[1] != 0 || b[2] != 0 || b[3] != 0 || count < 1 || count > most || uint64(first)+uint64(count) > uint64(total) {
		return request{}, fmt.Errorf("%w: request %x about %d chunks", errProtocol, b, total)
	}
	return q, nil
}

func appendReply(b []byte, k kind, first int, length int) []byte {
	b = append(b, byte(k), 0, 0, 0)
	b = binary.LittleEndian.AppendUint32(b, uint32(first))
	return binary.LittleEndian.AppendUint32(b, uint32(length))
}

// reply is a reply's header. The body follows on the stream.
type reply struct {
	kind   kind
	length int
}

// readReply reads the header of the reply to q, given the total number of chunks. The body's size must equal want,
// unless the reply is kindHave or kindRefused.
func readReply(r io.Reader, q request, want, total int) (reply, error) {
	var b [frameSize]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return reply{}, noEOF(err)
	}
	k, first, length := kind(b[0]), binary.LittleEndian.Uint32(b[4:]), binary.LittleEndian.Uint32(b[8:])
	ok := false
	switch k {
	case kindHave:
		ok = length == 0 || length == uint32(bitmapSize(total))
	case kindRefused:
		ok = length <= maxReason
	case kindHashes, kindChunk:
		ok = k == q.kind && length == uint32(want)
	}
	if !ok || b[1] != 0 || b[2] != 0 || b[3] != 0 || first != uint32(q.first) {
		return reply{}, fmt.Errorf("%w: reply %x to a request for %d bytes of chunk %d", errProtocol, b, want, q.first)
	}
	return reply{k, int(length)}, nil
}

// bitmapSize returns the size in bytes of a bitmap of n chunks.
func bitmapSize(n int) int { return (n + 7) / 8 }

func hasBit(bits []byte, i int) bool { return bits[i/8]&(1<<(i%8)) != 0 }

// noEOF turns an EOF in the middle of a message into io.ErrUnexpectedEOF.
func noEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

func joinHashes(list []data.Hash) (b []byte) {
	for _, h := range list {
		b = append(b, h[:]...)
	}
	return b
}

func splitHashes(b []byte) (list []data.Hash) {
	for ; len(b) > 0; b = b[hashSize:] {
		list = append(list, data.Hash(b[:hashSize]))
	}
	return list
}
