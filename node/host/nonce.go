package host

import (
	"crypto/rand"
	"encoding/base64"
)

// nonceBytes is the number of random bytes in a nonce.
const nonceBytes = 11

// newNonce returns a challenge for a client to sign.
func newNonce() string {
	var random [nonceBytes]byte
	_, _ = rand.Read(random[:]) // never fails
	return base64.RawURLEncoding.EncodeToString(random[:])
}
