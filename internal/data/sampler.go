package data

import "math/bits"

// rounds is the number of Feistel rounds. Four give a pseudorandom permutation of a large domain (Luby and Rackoff
// 1988). More are cheap and help with small domains.
const rounds = 8

// minHalf is the minimum width in bits of half an index. Networks on narrower halves reach too few permutations.
const minHalf = 4

// A shuffle is one epoch's order of the n samples: a keyed permutation of [0, n) in constant memory. It is a Feistel
// network whose domain size is a power of 4, applied repeatedly until the result is below n (Black and Rogaway 2002,
// "Ciphers with Arbitrary Finite Domains").
type shuffle struct {
	n    uint64
	half uint // width of half an index in bits
	keys [rounds]uint64
}

func newShuffle(seed uint64, epoch, n int) shuffle {
	s := shuffle{n: uint64(n), half: max(minHalf, uint(bits.Len64(uint64(n)-1)+1)/2)}
	key := mix(mix(seed) ^ uint64(epoch))
	for r := range s.keys {
		s.keys[r] = mix(key + uint64(r)*golden)
	}
	return s
}

// at returns the sample at position i of the order.
func (s *shuffle) at(i uint64) uint64 {
	for {
		if i = s.network(i); i < s.n {
			return i
		}
	}
}

// network permutes [0, 2^(2*half)).
func (s *shuffle) network(i uint64) uint64 {
	mask := uint64(1)<<s.half - 1
	left, right := i>>s.half, i&mask
	for _, key := range s.keys {
		left, right = right, left^mix(right+key)&mask
	}
	return left<<s.half | right
}

// StepsPerEpoch returns the number of global batches in an epoch of n samples. The last batch may be short.
func StepsPerEpoch(n, batch int) int {
	if n < 1 || batch < 1 {
		return 0
	}
	return (n-1)/batch + 1
}

// Batch returns the epoch and the sample indices of a step, counted from 0, for a data set of n samples. The indices
// are a slice of the epoch's order, which depends on the seed and the epoch. An epoch's last batch may be short, even
// if it is the only one. The result is empty if n or batch is below 1, or step is negative.
func Batch(seed uint64, n, batch, step int) (epoch int, indices []int) {
	if n < 1 || batch < 1 || step < 0 {
		return 0, nil
	}
	steps := StepsPerEpoch(n, batch)
	epoch = step / steps
	first := step % steps * batch
	order := newShuffle(seed, epoch, n)
	indices = make([]int, min(batch, n-first))
	for i := range indices {
		indices[i] = int(order.at(uint64(first + i)))
	}
	return epoch, indices
}
