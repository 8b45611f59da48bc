package record

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/big"
	"math/rand/v2"
	"testing"
)

// naiveSum computes the payload sum from its definition, in arbitrary precision.
func naiveSum(k *Key, p []byte) uint64 {
	level := 0
	for limit := leafBytes; len(p) > limit; limit *= leafBytes / sumBytes {
		level++
	}
	hash := new(big.Int).SetBytes(naiveHash(k, p, level))
	lo := new(big.Int).And(hash, new(big.Int).SetUint64(1<<64-1)).Uint64()
	hi := hash.Rsh(hash, 64).Uint64()
	sum := wide(k.payload[0])
	for i, n := range []uint64{hi, lo, uint64(len(p))} {
		sum.Add(sum, new(big.Int).Mul(wide(k.payload[i+1]), new(big.Int).SetUint64(n)))
	}
	return modulo(sum).Rsh(sum, 64).Uint64()
}

func wide(f factor) *big.Int {
	n := new(big.Int).SetUint64(f.hi)
	return n.Add(n.Lsh(n, 64), new(big.Int).SetUint64(f.lo))
}

func modulo(n *big.Int) *big.Int { return n.Mod(n, new(big.Int).Lsh(big.NewInt(1), 128)) }

// naiveHash returns a hash as 16 bytes, most significant first.
func naiveHash(k *Key, p []byte, level int) []byte {
	if level > 0 {
		span := leafBytes
		for range level - 1 {
			span *= leafBytes / sumBytes
		}
		var sums []byte
		for ; len(p) > 0; p = p[min(span, len(p)):] {
			h := naiveHash(k, p[:min(span, len(p))], level-1)
			sums = binary.LittleEndian.AppendUint64(sums, binary.BigEndian.Uint64(h))
			sums = binary.LittleEndian.AppendUint64(sums, binary.BigEndian.Uint64(h[8:]))
		}
		p = sums
	}
	p = append([]byte(nil), p...)
	for len(p)%16 != 0 {
		p = append(p, 0)
	}
	sum := new(big.Int)
	for i := 0; i < len(p); i += 16 {
		a := binary.LittleEndian.Uint64(p[i:]) + k.tree[level][i/8]
		b := binary.LittleEndian.Uint64(p[i+8:]) + k.tree[level][i/8+1]
		sum.Add(sum, new(big.Int).Mul(new(big.Int).SetUint64(a), new(big.Int).SetUint64(b)))
	}
	return modulo(sum).FillBytes(make([]byte, 16))
}

func TestPayloadSumIsAsDefined(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	sizes := []int{0, 1, 8, 15, 16, 17, 31, 32, 33, 511, 512, 513, 16383, 16384, 16385, 600_000}
	for range 100 {
		sizes = append(sizes, rng.IntN(2000))
	}
	for _, size := range sizes {
		p := make([]byte, size)
		for i := range p {
			p[i] = byte(rng.Uint32())
		}
		if got, want := key.payloadSum(p), naiveSum(key, p); got != want {
			t.Fatalf("%d bytes: %x, want %x", size, got, want)
		}
	}
}

// TestChecksumsOfClientsDoNotPass forges frames as a client could that knows everything but the secret: in version 1, with its own
// checksums, and with keys from guessable secrets.
func TestChecksumsOfClientsDoNotPass(t *testing.T) {
	old, err := hex.DecodeString("4525af0f3700000001000000f5fec8b90100010000000000000000000000000000000000000000000000010000000000000000000000" +
		"000000000000000000000000000000000000")
	if err != nil {
		t.Fatal(err)
	}
	if f, err := OldKey(1).Next(old, 0, 0); err != nil || f.Type != 1 || len(f.Payload) != 0x37 || f.End != 72 {
		t.Fatalf("a frame of version 1 reads as %v, %v", f, err)
	}
	forged := append(old, NewKey(Secret{}, "test", 5).Append(nil, 1, []byte("payload"), 72)...)
	if off, ok := key.Find(forged, 0); ok {
		t.Errorf("a forged frame passes at %d", off)
	}
}

func BenchmarkAppend(b *testing.B) {
	for _, size := range []int{20, 250, 4096, 1 << 20} {
		b.Run(fmt.Sprintf("bytes=%d", size), func(b *testing.B) {
			payload, dst := make([]byte, size), make([]byte, 0, size+100)
			b.SetBytes(int64(size))
			for b.Loop() {
				dst = key.Append(dst[:0], 1, payload, 64)
			}
		})
	}
}

func BenchmarkNewKey(b *testing.B) {
	for b.Loop() {
		NewKey(Secret{1}, "test", 5)
	}
}
