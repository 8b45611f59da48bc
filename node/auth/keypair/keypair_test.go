package keypair_test

import (
	"bytes"
	"testing"

	"github.com/nats-io/nkeys"

	"weir/node/auth/keypair"
)

// The gate runs this test with both versions of the library.
func TestKeysAreClassical(t *testing.T) {
	for kind, want := range map[nkeys.PrefixByte]nkeys.Alg{
		nkeys.PrefixByteUser: nkeys.AlgEd25519, nkeys.PrefixByteServer: nkeys.AlgEd25519, nkeys.PrefixByteCurve: nkeys.AlgX25519,
	} {
		public := func(pair nkeys.KeyPair, err error) string {
			t.Helper()
			if err != nil {
				t.Fatalf("%v: %v", kind, err)
			}
			key, err := pair.PublicKey()
			if err != nil || nkeys.Prefix(key) != kind || pair.Algorithm() != want {
				t.Fatalf("%v: the key %s has the algorithm %v, want %v: %v", kind, key, pair.Algorithm(), want, err)
			}
			return key
		}

		if first, second := public(keypair.Generate(kind)), public(keypair.Generate(kind)); first == second {
			t.Errorf("%v: two random keys are both %s", kind, first)
		}
		seed := bytes.Repeat([]byte{7}, 32)
		if first, second := public(keypair.FromRawSeed(kind, seed)), public(keypair.FromRawSeed(kind, seed)); first != second {
			t.Errorf("%v: one seed gives %s and %s", kind, first, second)
		}
	}
}
