// Package random is a seeded pseudo-random generator. It is predictable and must not be used for secrets.
package random

// Source is a generator of uniform numbers (splitmix64).
type Source struct{ state uint64 }

// New returns the source of a seed.
func New(seed uint64) Source { return Source{state: seed} }

// Uint64 is the next number.
func (r *Source) Uint64() uint64 {
	r.state += 0x9e3779b97f4a7c15
	z := r.state
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}
