package auth

import (
	"encoding/base64"

	"github.com/nats-io/nkeys"
)

// signed reports whether sig is a valid signature of the nonce by key. An empty nonce is never valid.
func signed(key, nonce, sig string) bool {
	if nonce == "" || sig == "" {
		return false
	}
	raw, err := base64.RawURLEncoding.DecodeString(sig)
	if err != nil {
		if raw, err = base64.StdEncoding.DecodeString(sig); err != nil {
			return false
		}
	}
	pair, err := nkeys.FromPublicKey(key)
	return err == nil && pair.Verify([]byte(nonce), raw) == nil
}

// IsUserKey reports whether text is the public key of a user.
func IsUserKey(text string) bool { return nkeys.IsValidPublicUserKey(text) }
