package snappy

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/compress/s2"
)

func TestBlocksDecodeToTheirInput(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var plain []byte
		for range rng.IntN(12) {
			offset := rng.IntN(len(plain) + 1)
			repeats := offset > 0 && rng.IntN(2) == 0
			for range rng.IntN(2 << rng.IntN(17)) {
				next := byte(rng.Uint32())
				if repeats {
					next = plain[len(plain)-offset]
				}
				plain = append(plain, next)
			}
		}

		block := Encode([]byte("overwritten"), plain)
		if got, err := s2.Decode(nil, block); err != nil || !bytes.Equal(got, plain) {
			t.Fatalf("seed %d: %d bytes became %d other ones: %v", seed, len(plain), len(got), err)
		}
	}
}

func TestRepetitionsShrink(t *testing.T) {
	plain := bytes.Repeat([]byte("order 17 was shipped;"), 10_000)
	if block := Encode(nil, plain); len(block) > len(plain)/20 {
		t.Errorf("%d bytes became %d", len(plain), len(block))
	}
}
