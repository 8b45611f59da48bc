// Package digest provides the hash functions with which replicas compare the state of a stream.
//
// The digest of a collection is the sum of the hashes of its elements. It is updated on each insertion and removal, does not
// depend on their order, and is read in constant time. The functions detect accidents, not attacks. Digests are stored in
// checkpoints, so the results must never change.
package digest

import "math/bits"

const (
	golden uint64 = 0x9e3779b97f4a7c15
	// Salt is an arbitrary constant that keeps the hashes of different kinds of elements apart.
	Salt uint64 = 0xd1342543de82ef95
)

// Mix hashes two numbers by folding their 128-bit product. If b is Salt, the result is 0 whatever a is.
func Mix(a, b uint64) uint64 {
	hi, lo := bits.Mul64(a^golden, b^Salt)
	return hi ^ lo
}

// Text hashes a string or a byte slice. Both forms of the same text have the same hash.
func Text[T ~string | ~[]byte](text T) uint64 {
	h := Mix(uint64(len(text)), golden)
	i := 0
	for ; i+8 <= len(text); i += 8 {
		h = Mix(h, load64(text, i))
	}
	var tail uint64
	for ; i < len(text); i++ {
		tail = tail<<8 | uint64(text[i])
	}
	return Mix(h, tail)
}

func load64[T ~string | ~[]byte](s T, i int) uint64 {
	return uint64(s[i]) | uint64(s[i+1])<<8 | uint64(s[i+2])<<16 | uint64(s[i+3])<<24 |
		uint64(s[i+4])<<32 | uint64(s[i+5])<<40 | uint64(s[i+6])<<48 | uint64(s[i+7])<<56
}
