package step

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
	r.state += 0x9e3779b97f4a7c15
	z := r.state
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}
