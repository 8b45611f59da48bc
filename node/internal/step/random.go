package step

import "weir/spec/splitmix"

// This file supplies the random numbers of an engine: reproducible in simulation, unpredictable in production.

// Random is a generator of uniform numbers.
type Random struct {
	state  uint64
	secure func() uint64
}

// NewRandom returns a source that draws from secure. If that is nil, it runs splitmix64 on the seed, and one number reveals all others.
func NewRandom(seed uint64, secure func() uint64) Random { return Random{state: seed, secure: secure} }

// Uint64 returns the next number.
func (r *Random) Uint64() uint64 {
	if r.secure != nil {
		return r.secure()
	}
	return splitmix.Next(&r.state)
}
