package host

import (
	"crypto/rand"
	"encoding/base64"
	mathrand "math/rand/v2"
)

// nonceBytes is the number of random bytes in a nonce.
const nonceBytes = 11

// newNonce returns a challenge for a client to sign.
func newNonce() string {
	var random [nonceBytes]byte
	_, _ = rand.Read(random[:]) // never fails
	return base64.RawURLEncoding.EncodeToString(random[:])
}

// newSecureRandom returns a cryptographically strong generator, which is not safe for concurrent use.
func newSecureRandom() func() uint64 {
	var key [32]byte
	_, _ = rand.Read(key[:]) // never fails
	return mathrand.NewChaCha8(key).Uint64
}
