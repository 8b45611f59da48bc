package record

import "hash/crc32"

// ExtendChecksum returns Checksum(seed, data) without reading data, given its length and sum, which is Checksum(0, data).
func ExtendChecksum(seed, sum uint32, length int) uint32 {
	// A CRC is linear: appending n bytes multiplies the seed by x^(8n).
	for i := 0; length > 0; i, length = i+1, length>>1 {
		if length&1 != 0 {
			seed = multiply(seed, byteShifts[i])
		}
	}
	return seed ^ sum
}

// byteShifts[i] is x^(8*2^i).
var byteShifts = func() (shifts [63]uint32) {
	shifts[0] = 1 << (31 - 8)
	for i := 1; i < len(shifts); i++ {
		shifts[i] = multiply(shifts[i-1], shifts[i-1])
	}
	return shifts
}()

// multiply multiplies two polynomials modulo that of CRC-32C. The highest bit is the coefficient of x^0.
func multiply(a, b uint32) (product uint32) {
	for ; a != 0; a <<= 1 {
		product ^= b * (a >> 31)
		b = b>>1 ^ crc32.Castagnoli*(b&1)
	}
	return product
}
