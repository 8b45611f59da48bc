package msgstore

import "github.com/klauspost/compress/s2"

// Encoder compresses a payload as an S2 block, with the contract of s2.Encode. A nil Encoder is s2.Encode.
type Encoder func(dst, src []byte) []byte

func (e Encoder) encode(dst, src []byte) []byte {
	if e != nil {
		return e(dst, src)
	}
	//lint:ignore SA1019 S2 is part of the stored format.
	return s2.Encode(dst, src)
}
