package auth

import (
	"encoding/base64"
	"strings"

	"github.com/nats-io/nkeys"
)

// signed reports whether sig is a valid signature of the nonce by key. An empty nonce is never valid.
func signed(key, nonce, sig string) bool {
	if nonce == "" || sig == "" || !isClassical(withoutLineBreaks(key)) {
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

// isClassical reports whether text is an Ed25519 or X25519 key. The nkeys library also accepts post-quantum keys, which JWTs name by an ID
// that differs from the key. Weir compares and stores keys as they are, so use the functions below instead of those of the library.
func isClassical(text string) bool {
	alg := nkeys.Algorithm(text)
	return alg == nkeys.AlgEd25519 || alg == nkeys.AlgX25519
}

// IsUserKey reports whether text is the Ed25519 public key of a user.
func IsUserKey(text string) bool { return isClassical(text) && nkeys.IsValidPublicUserKey(text) }

// IsAccountKey reports whether text is the Ed25519 public key of an account.
func IsAccountKey(text string) bool { return isClassical(text) && nkeys.IsValidPublicAccountKey(text) }

// IsOperatorKey reports whether text is the Ed25519 public key of an operator.
func IsOperatorKey(text string) bool {
	return isClassical(text) && nkeys.IsValidPublicOperatorKey(text)
}

// IsCurveKey reports whether text is an X25519 public key. It ignores line breaks around the key, as encryption does.
func IsCurveKey(text string) bool {
	text = withoutLineBreaks(text)
	return isClassical(text) && nkeys.IsValidPublicCurveKey(text)
}

// withoutLineBreaks trims a key that was read from a file. Version 2.8 of the JWT library wrote and accepted such keys untrimmed.
func withoutLineBreaks(key string) string { return strings.Trim(key, "\r\n") }
