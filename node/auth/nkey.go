package auth

import (
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/nats-io/nkeys"
)

// A post-quantum public key has thousands of characters, so JWTs name it by an ID, which is a hash of the key. An Ed25519 key is its own
// ID. Weir compares and stores only IDs, and needs the whole key only to verify a signature.

// KeyID returns the ID of a public key. Any other text, such as an ID or the name of a user, is returned as it is.
func KeyID(key string) string {
	if !IsPostQuantum(key) {
		return key
	}
	if id, err := nkeys.IDFromPublicKey(key); err == nil {
		return id
	}
	return key
}

// IsPostQuantum reports whether text is a post-quantum key, or the ID of one.
func IsPostQuantum(text string) bool { return nkeys.Algorithm(text).IsPostQuantum() }

// isBare reports whether text is a key or an ID without white space around it, which some functions of the library ignore.
func isBare(text string) bool { return nkeys.Algorithm(text) != nkeys.AlgUnknown }

// IsUserKey reports whether text is the ID of a user's key.
func IsUserKey(text string) bool { return isBare(text) && nkeys.IsValidUserID(text) }

// IsAccountKey reports whether text is the ID of an account's key.
func IsAccountKey(text string) bool { return isBare(text) && nkeys.IsValidAccountID(text) }

// IsOperatorKey reports whether text is the ID of an operator's key.
func IsOperatorKey(text string) bool { return isBare(text) && nkeys.IsValidOperatorID(text) }

// IsOnlyID reports whether text is the ID of a post-quantum key, with which no signature can be verified.
func IsOnlyID(text string) bool { return IsPostQuantum(text) && nkeys.IsValidID(text) }

// IsCurveKey reports whether text is a whole public key for encryption. It ignores line breaks around the key, as encryption does.
func IsCurveKey(text string) bool {
	text = withoutLineBreaks(text)
	return isBare(text) && nkeys.IsValidPublicCurveKey(text)
}

// withoutLineBreaks trims a key that was read from a file. Version 2.8 of the JWT library wrote and accepted such keys untrimmed.
func withoutLineBreaks(key string) string { return strings.Trim(key, "\r\n") }

// SignNonce signs the nonce of a server, for a login of the given type.
func SignNonce(pair nkeys.KeyPair, nonce []byte, way ConnType) ([]byte, error) {
	return pair.SignWithContext(nonce, nonceContext(pair, way))
}

// nonceContext returns the ML-DSA context of a login, which keeps a signature for one purpose from serving another. Ed25519 has none.
func nonceContext(pair nkeys.KeyPair, way ConnType) string {
	switch {
	case !pair.Algorithm().IsPostQuantum():
		return ""
	case way.Leaf():
		return nkeys.ContextLeafAuthNonceV1
	}
	return nkeys.ContextClientAuthNonceV1
}

// checkNonce returns an error unless sig is a valid signature of the client's nonce by a whole public key. An empty nonce is never valid.
func checkNonce(key, sig string, p *Proof) error {
	if p.Nonce == "" || sig == "" || !isBare(withoutLineBreaks(key)) {
		return errSignature
	}
	raw, err := base64.RawURLEncoding.DecodeString(sig)
	if err != nil {
		if raw, err = base64.StdEncoding.DecodeString(sig); err != nil {
			return errSignature
		}
	}
	pair, err := nkeys.FromPublicKey(key)
	if err != nil {
		return errSignature
	}

	nonce, context := []byte(p.Nonce), nonceContext(pair, p.ConnType)
	switch {
	case pair.VerifyWithContext(nonce, raw, context) == nil:
		return nil
	case context != "" && pair.Verify(nonce, raw) == nil:
		return fmt.Errorf("%w: the client's library signs without the context that a login with %s requires; upgrade the library, "+
			"or create the user with `nsc add user --alg ed25519`", errSignature, pair.Algorithm())
	}
	return errSignature
}
