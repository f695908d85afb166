package data

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"fmt"
	"io"
	"path/filepath"

	"shoal/internal/cache"
)

// SHA-256 takes many seconds for a large model, so the cache remembers its chunks' hashes. Size and time don't show
// that a file is unchanged. So each hash is kept with the chunk's GMAC, which is about ten times as fast to compute.
// Its key is random and stays in the cache, so nobody can make two files that agree in it.

// leastKnown is the size from which a file's hashes are cached. It is a variable for tests.
var leastKnown int64 = 64 << 20

const (
	macSize    = 16 // of the key too
	recordSize = macSize + len(Hash{})
)

// known is a file's entry in the cache: the key, a GMAC and a hash for each chunk, and a GMAC of all that.
type known struct {
	cache   *cache.Cache
	key     cache.Key
	name    string
	mac     cipher.AEAD
	content []byte
	before  []byte // the content as it was found, or nil
}

// knownOf returns what c knows of a file, or nil if the file isn't to be cached.
func knownOf(c *cache.Cache, f *localFile) *known {
	path, err := filepath.Abs(f.Path)
	if c == nil || f.size < leastKnown || f.size > MaxChunks*ChunkSize || err != nil {
		return nil
	}
	k := &known{cache: c, key: cache.Key{Kind: "hashes", ID: fmt.Sprint(path, " ", f.size)}, name: path,
		content: make([]byte, 2*macSize+chunks(f.size)*recordSize)}
	if e := c.Open(k.key); e != nil {
		_, err := io.ReadFull(e.File, k.content)
		if k.useKey(); err == nil && k.sealed() {
			k.before = bytes.Clone(k.content)
			e.Close()
			return k
		}
		e.Remove()
	}
	clear(k.content)
	rand.Read(k.content[:macSize]) // never fails
	k.useKey()
	return k
}

func (k *known) useKey() {
	block, _ := aes.NewCipher(k.content[:macSize]) // the sizes are valid
	k.mac, _ = cipher.NewGCM(block)
}

func (k *known) sum(b []byte) []byte { return k.mac.Seal(nil, make([]byte, k.mac.NonceSize()), nil, b) }

// sealed reports whether the content had the right last GMAC, and gives it that.
func (k *known) sealed() bool {
	end := len(k.content) - macSize
	sum := k.sum(k.content[:end])
	defer copy(k.content[end:], sum)
	return bytes.Equal(sum, k.content[end:])
}

func (k *known) record(i int) []byte { return k.content[macSize+i*recordSize:][:recordSize] }

// hash returns the hash of chunk i, which is b, and records it. Calls for different chunks may be concurrent. k may be
// nil.
func (k *known) hash(i int, b []byte) Hash {
	if k == nil {
		return leaf(b)
	}
	record := k.record(i)
	if sum := k.sum(b); !bytes.Equal(sum, record[:macSize]) {
		h := leaf(b)
		copy(record, append(sum, h[:]...))
	}
	return Hash(record[macSize:])
}

// same reports whether b is what chunk i was when it was hashed.
func (k *known) same(i int, b []byte) bool { return bytes.Equal(k.sum(b), k.record(i)[:macSize]) }

// save puts the records into the cache if they are new. k may be nil.
func (k *known) save(ctx context.Context) {
	if k == nil || bytes.Equal(k.content, k.before) {
		return
	}
	k.sealed()
	k.cache.Open(k.key).Remove()
	e := k.cache.Create(ctx, k.key, k.name, int64(len(k.content)), nil)
	defer e.Close()
	if e != nil && e.Draft {
		if _, err := e.File.WriteAt(k.content, 0); err == nil {
			e.Commit()
		}
	}
}
