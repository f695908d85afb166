package fsdp

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math/bits"

	"shoal/kernel"
)

// The state hash is a Merkle tree over the float32 master parameters, so that each owner hashes its own part and nobody
// needs the whole model. Each of the model's original units, regardless of Wrap, has one tree for its trained elements
// and one for its frozen elements. The odd last node of a level is carried up unchanged.
//
//	leaf       = SHA-256(0x00 || up to 256 elements, little-endian)
//	inner node = SHA-256(0x01 || left || right)
//	state hash = SHA-256(0x02 || the roots in order)

// Node is one hash in a unit's tree. Leaves have level 0.
type Node struct {
	_     struct{} `cbor:",toarray"`
	Level uint8
	Index uint32
	Hash  [sha256.Size]byte
}

func leaves(n int) int { return (n + Granule - 1) / Granule }

func hashLeaf(data []byte) [sha256.Size]byte {
	h := sha256.New()
	h.Write([]byte{0})
	h.Write(data)
	var sum [sha256.Size]byte
	h.Sum(sum[:0])
	return sum
}

func hashInner(l, r [sha256.Size]byte) [sha256.Size]byte {
	var b [1 + 2*sha256.Size]byte
	b[0] = 1
	copy(b[1:], l[:])
	copy(b[1+sha256.Size:], r[:])
	return sha256.Sum256(b[:])
}

// cover returns the fewest nodes that cover leaves [lo, hi) of a tree with n leaves. data(i) returns leaf lo+i, and is
// called for each leaf in order.
func cover(lo, hi, n int, data func(leaf int) []byte) []Node {
	var list []Node
	for at := lo; at < hi; {
		level := 0
		for at&(1<<level) == 0 && level < 31 && (at+(2<<level) <= hi || hi == n && at+(1<<level) < hi) {
			level++
		}
		end := min(at+1<<level, hi)
		list = append(list, Node{Level: uint8(level), Index: uint32(at >> level), Hash: subtree(at-lo, level, hi-lo, data)})
		at = end
	}
	return list
}

// subtree returns the hash of a node, given the index of its first leaf and its level. data holds n leaves.
func subtree(at, level, n int, data func(leaf int) []byte) [sha256.Size]byte {
	if level == 0 {
		return hashLeaf(data(at))
	}
	half := 1 << (level - 1)
	l := subtree(at, level-1, n, data)
	if at+half >= n {
		return l
	}
	return hashInner(l, subtree(at+half, level-1, n, data))
}

// hashOwned returns, for each vector, the nodes that cover the ranges this member owns.
func (e *Engine) hashOwned() ([][]Node, error) { return e.hashHeld(false) }

// hashHeld is hashOwned, and may add the ranges that this member backs up.
func (e *Engine) hashHeld(backups bool) ([][]Node, error) {
	defer e.endSpan(e.startSpan(TraceHash, -1))
	vectors, largest := e.layout.vectors(), 0
	for _, v := range vectors {
		largest = max(largest, v.n)
	}
	nodes := make([][]Node, len(vectors))
	e.dev.Each(len(vectors), e.concurrency(largest), func(dev kernel.Device, i int) {
		u := e.units[vectors[i].unit]
		if nodes[i] = e.hashVector(dev, vectors[i], u.own); backups {
			nodes[i] = append(nodes[i], e.hashVector(dev, vectors[i], u.backup)...)
		}
	})
	return nodes, e.dev.Sync()
}

// hashVector returns the nodes that cover a holding's part of v.
func (e *Engine) hashVector(dev kernel.Device, v vector, h *holding) (list []Node) {
	at := 0
	for _, r := range h.runs {
		lo, hi := max(r.off, v.off), min(r.off+r.n, v.off+v.n)
		if lo < hi {
			list = append(list, e.hashRun(dev, h.p.Slice(at+lo-r.off, hi-lo), lo-v.off, leaves(v.n))...)
		}
		at += r.n
	}
	return list
}

// hashPiece is the number of elements that are downloaded at once. A whole vector may be a third of the model.
const hashPiece = 256 * Granule

// hashRun returns the nodes that cover p, which starts at element first of a vector with n leaves.
func (e *Engine) hashRun(dev kernel.Device, p kernel.Buffer, first, n int) []Node {
	piece := e.spare.take(4 * min(p.Len, hashPiece))
	defer e.spare.give(piece)
	return cover(first/Granule, leaves(first+p.Len), n, func(leaf int) []byte {
		at := leaf * Granule
		if size := min(hashPiece, p.Len-at); at%hashPiece == 0 {
			_ = dev.Download(piece[:4*size], p.Slice(at, size)) // Sync reports any error
		}
		return piece[4*(at%hashPiece):][:4*min(Granule, p.Len-at)]
	})
}

// StateHash returns the state hash of the parameters that read supplies, as Config.Initial does. It needs no engine and
// holds only a small part of them at a time.
func (l *Layout) StateHash(read func(name string, first int, dst []float32) error) (string, error) {
	vectors := l.vectors()
	nodes, buffer := make([][]Node, len(vectors)), make([]float32, 32*Granule)
	for i, v := range vectors {
		for at := 0; at < v.n; at += len(buffer) {
			part, start := buffer[:min(len(buffer), v.n-at)], v.off+at
			for _, s := range l.Units[v.unit].Spans {
				lo, hi := max(s.Off, start), min(s.Off+s.N, start+len(part))
				if lo >= hi {
					continue
				}
				if err := read(s.Param.Name, lo-s.Off, part[lo-start:hi-start]); err != nil {
					return "", err
				}
			}
			leaf := func(k int) []byte { return kernel.Bytes(part[k*Granule : min((k+1)*Granule, len(part))]) }
			nodes[i] = append(nodes[i], cover(at/Granule, leaves(at+len(part)), leaves(v.n), leaf)...)
		}
	}
	return stateHash(l, [][][]Node{nodes})
}

// A Hash is a state hash. In text and in JSON it is 64 hexadecimal digits.
type Hash [sha256.Size]byte

func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// MarshalText never fails.
func (h Hash) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// UnmarshalText accepts exactly 64 hexadecimal digits.
func (h *Hash) UnmarshalText(text []byte) error {
	if len(text) == hex.EncodedLen(len(h)) {
		if _, err := hex.Decode(h[:], text); err == nil {
			return nil
		}
	}
	return fmt.Errorf("fsdp: %.80q is not a state hash", text)
}

// StepHash is the state hash after Step steps.
type StepHash struct {
	Step int  `json:"step"`
	Hash Hash `json:"hash"`
}

// hashed records the state hash after a step, unless the list already reaches that step.
func (r *Result) hashed(step int, h Hash) {
	if n := len(r.StepHashes); n == 0 || r.StepHashes[n-1].Step < step {
		r.StepHashes = append(r.StepHashes, StepHash{step, h})
	}
}

// stateHash computes the state hash from all owners' nodes: covers[i][v] are owner i's nodes of vector v.
func stateHash(l *Layout, covers [][][]Node) (string, error) {
	h := sha256.New()
	h.Write([]byte{2})
	vectors := l.vectors()
	for v, vec := range vectors {
		type key struct {
			level uint8
			index uint32
		}
		have := map[key][sha256.Size]byte{}
		for _, c := range covers {
			if len(c) != len(vectors) {
				return "", fmt.Errorf("fsdp: a state hash came with %d parts, want %d", len(c), len(vectors))
			}
			for _, n := range c[v] {
				have[key{n.Level, n.Index}] = n.Hash
			}
		}
		n := leaves(vec.n)
		if n == 0 {
			empty := sha256.Sum256(nil)
			h.Write(empty[:])
			continue
		}
		var root func(level, index int) ([sha256.Size]byte, error)
		root = func(level, index int) ([sha256.Size]byte, error) {
			if x, ok := have[key{uint8(level), uint32(index)}]; ok {
				return x, nil
			}
			if level == 0 {
				return [sha256.Size]byte{}, fmt.Errorf("fsdp: nobody hashed leaf %d of unit %s", index, l.Units[vec.unit].Name)
			}
			left, err := root(level-1, 2*index)
			if err != nil || (2*index+1)<<(level-1) >= n {
				return left, err
			}
			right, err := root(level-1, 2*index+1)
			return hashInner(left, right), err
		}
		x, err := root(bits.Len(uint(n-1)), 0)
		if err != nil {
			return "", err
		}
		h.Write(x[:])
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}
