package record

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"math/bits"

	"weir/spec/assert"
)

// Secret is the random number that binds frames to one use of a file. It is stored in the file.
type Secret [16]byte

// Seed is the source of secrets: random bytes that no client knows. In simulation they come from the seed of the run.
type Seed [32]byte

// Derive returns an independent seed for a purpose, so that two owners can draw from one without sharing a Source.
func (s Seed) Derive(purpose string) Seed {
	return sha256.Sum256(append(s[:], purpose...))
}

// Source draws secrets. Two sources with one seed draw the same ones.
type Source struct {
	seed  Seed
	drawn uint64
}

// NewSource returns the source of a seed.
func NewSource(seed Seed) *Source { return &Source{seed: seed} }

// Next draws a secret.
func (s *Source) Next() Secret {
	s.drawn++
	sum := sha256.Sum256(binary.LittleEndian.AppendUint64(s.seed[:], s.drawn))
	return Secret(sum[:len(Secret{})])
}

const (
	preambleMagic = "WEIRrec2"
	// PreambleBytes is the size of the preamble, after which the frames of a file begin.
	PreambleBytes = 32
)

// AppendPreamble appends the start of a file: a magic number (8 bytes), the secret (16) and zeros (8).
func AppendPreamble(dst []byte, s Secret) []byte {
	dst = append(append(dst, preambleMagic...), s[:]...)
	return append(dst, 0, 0, 0, 0, 0, 0, 0, 0)
}

// ParsePreamble returns the secret of a file, or false if it does not begin with a preamble. Only the first frame, which
// names the use of the file, shows that the secret is the right one.
func ParsePreamble(data []byte) (Secret, bool) {
	if len(data) < PreambleBytes || string(data[:len(preambleMagic)]) != preambleMagic {
		return Secret{}, false
	}
	return Secret(data[len(preambleMagic):][:len(Secret{})]), true
}

// bind derives random bytes from a secret for a use of a file.
func (s Secret) bind(kind string, use []uint64) [sha256.Size]byte {
	text := append(s[:], kind...)
	for _, n := range use {
		text = binary.LittleEndian.AppendUint64(text, n)
	}
	return sha256.Sum256(text)
}

// Seal derives an unpredictable number for each position of a file from its secret. Formats with their own checksums store it in each
// record, so that other data cannot pass as one. It is much smaller than a Key and does not replace a checksum.
type Seal struct{ start, step factor }

// NewSeal derives the seal of a file, as NewKey does a key.
func NewSeal(s Secret, kind string, use ...uint64) Seal {
	sum := s.bind(kind, use)
	n := func(i int) uint64 { return binary.LittleEndian.Uint64(sum[8*i:]) }
	return Seal{factor{n(0), n(1)}, factor{n(2), n(3)}}
}

// At returns the number of a place. The numbers of any two places are random and independent of each other.
func (s *Seal) At(place uint64) uint64 {
	h, l := bits.Mul64(place, s.step.lo)
	_, carry := bits.Add64(s.start.lo, l, 0)
	return s.start.hi + h + carry + place*s.step.hi
}

const (
	leafBytes = 512 // of a payload are hashed at a time
	sumBytes  = 16  // of a leaf's hash
	fanShift  = 5   // log2(leafBytes / sumBytes): so many hashes are hashed together on the next level
	levels    = 6   // enough for PayloadBytesMax
)

// factor is a random number of 128 bits.
type factor struct{ hi, lo uint64 }

// Key makes and checks the frames of one use of a file. It is not changed after it was made.
type Key struct {
	tree    [levels][leafBytes / 8]uint64
	payload [4]factor
	header  [4]factor

	old     bool   // frames of version 1, which can only be read
	segment uint64 // that those are bound to
}

// NewKey derives the key of a file from its secret, from what kind of file it is, and from the numbers that identify its use:
// a group, a segment, a generation. Each of them counts in full width: frames of another use are frames of another key.
func NewKey(s Secret, kind string, use ...uint64) *Key {
	sum := s.bind(kind, use)
	block, err := aes.NewCipher(sum[:])
	assert.True(err == nil, "a hash is a key of AES")
	var random [levels*leafBytes + 8*sumBytes]byte
	cipher.NewCTR(block, make([]byte, aes.BlockSize)).XORKeyStream(random[:], random[:])
	k := &Key{}
	rest := random[:]
	next := func() uint64 {
		n := binary.LittleEndian.Uint64(rest)
		rest = rest[8:]
		return n
	}
	for level := range k.tree {
		for i := range k.tree[level] {
			k.tree[level][i] = next()
		}
	}
	for i := range k.payload {
		k.payload[i], k.header[i] = factor{next(), next()}, factor{next(), next()}
	}
	return k
}

// payloadSum is the checksum of a payload.
func (k *Key) payloadSum(p []byte) uint64 {
	level := 0
	for len(p) > leafBytes<<(fanShift*level) {
		level++
	}
	hi, lo := k.hash(p, level)
	return combine(&k.payload, hi, lo, uint64(len(p)))
}

// headerSum is the checksum of a header at an offset of the file.
func (k *Key) headerSum(offset int64, payloadSum, sizeAndType uint64) uint64 {
	return combine(&k.header, uint64(offset), payloadSum, sizeAndType)
}

// hash hashes at most leafBytes<<(fanShift*level) bytes: leaves of leafBytes, then the hashes of the leaves, and so on.
func (k *Key) hash(p []byte, level int) (hi, lo uint64) {
	if level == 0 {
		return leaf(p, &k.tree[0])
	}
	var sums [leafBytes]byte
	n := 0
	for span := leafBytes << (fanShift * (level - 1)); len(p) > 0; n += sumBytes {
		part := p[:min(span, len(p))]
		hi, lo = k.hash(part, level-1)
		binary.LittleEndian.PutUint64(sums[n:], hi)
		binary.LittleEndian.PutUint64(sums[n+8:], lo)
		p = p[len(part):]
	}
	return leaf(sums[:n], &k.tree[level])
}

// leaf hashes at most leafBytes, zeros appended up to a multiple of 16: the sum modulo 2^128 of the products of neighbouring
// words, to each of which a word of the key is added first. This is the function NH of UMAC and VMAC with words of 64 bits.
func leaf(p []byte, key *[leafBytes / 8]uint64) (hi, lo uint64) {
	words := key[:]
	var high, low, carry uint64
	var hi2, lo2 uint64 // a second sum, so that the products need not wait for each other
	for len(p) >= 32 && len(words) >= 4 {
		m, k := (*[32]byte)(p), (*[4]uint64)(words)
		high, low = bits.Mul64(binary.LittleEndian.Uint64(m[0:8])+k[0], binary.LittleEndian.Uint64(m[8:16])+k[1])
		lo, carry = bits.Add64(lo, low, 0)
		hi, _ = bits.Add64(hi, high, carry)
		high, low = bits.Mul64(binary.LittleEndian.Uint64(m[16:24])+k[2], binary.LittleEndian.Uint64(m[24:32])+k[3])
		lo2, carry = bits.Add64(lo2, low, 0)
		hi2, _ = bits.Add64(hi2, high, carry)
		p, words = p[32:], words[4:]
	}
	for len(p) > 0 && len(words) >= 2 {
		var last [16]byte
		n := copy(last[:], p)
		high, low = bits.Mul64(binary.LittleEndian.Uint64(last[:])+words[0], binary.LittleEndian.Uint64(last[8:])+words[1])
		lo, carry = bits.Add64(lo, low, 0)
		hi, _ = bits.Add64(hi, high, carry)
		p, words = p[n:], words[2:]
	}
	lo, carry = bits.Add64(lo, lo2, 0)
	hi, _ = bits.Add64(hi, hi2, carry)
	return hi, lo
}

// combine returns the upper half of f0 + f1*a + f2*b + f3*c modulo 2^128. Over random factors every result is equally likely,
// and independent of that of any other arguments.
func combine(f *[4]factor, a, b, c uint64) uint64 {
	hi, lo := f[0].hi, f[0].lo
	for i, n := range [...]uint64{a, b, c} {
		h, l := bits.Mul64(n, f[i+1].lo)
		var carry uint64
		lo, carry = bits.Add64(lo, l, 0)
		hi += h + carry + n*f[i+1].hi
	}
	return hi
}
