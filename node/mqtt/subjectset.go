package mqtt

import "hash/crc32"

// subjectSet is a Bloom filter of subjects. It has a constant size, and errs towards containing a subject. The zero value is empty.
type subjectSet [32]uint64

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// bitsOf returns the two bits that stand for a subject.
func (f *subjectSet) bitsOf(to []byte) [2]uint32 {
	const bits = uint32(len(f) * 64)
	hash := crc32.Checksum(to, castagnoli)
	return [2]uint32{hash % bits, hash / bits % bits}
}

func (f *subjectSet) add(to []byte) {
	for _, bit := range f.bitsOf(to) {
		f[bit/64] |= 1 << (bit % 64)
	}
}

// has reports whether a subject may have been added. The set may be nil.
func (f *subjectSet) has(to []byte) bool {
	if f == nil {
		return false
	}
	for _, bit := range f.bitsOf(to) {
		if f[bit/64]&(1<<(bit%64)) == 0 {
			return false
		}
	}
	return true
}
