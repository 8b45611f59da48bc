// Package splitmix is SplitMix64 (Steele, Lea, Flood: Fast Splittable Pseudorandom Number Generators), from which the server and the
// simulator derive random numbers and cheap hashes.
//
// Its results are part of stored checksums and of every simulated run, so they never change. It does not resist an adversary.
package splitmix

// Gamma is the increment of the generator's state: 2^64 divided by the golden ratio.
const Gamma = 0x9e3779b97f4a7c15

// Mix is the generator's finalizer, a bijection in which each bit of z affects all bits of the result.
func Mix(z uint64) uint64 {
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// Next advances the state of a generator and returns its next number.
func Next(state *uint64) uint64 {
	*state += Gamma
	return Mix(*state)
}
