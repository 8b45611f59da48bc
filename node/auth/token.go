package auth

import (
	"errors"
	"fmt"
	"slices"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
)

// Token is a parsed JWT. A JWT with an Ed25519 signature contains the key of its issuer, so parsing verifies it. One with a post-quantum
// signature has only the ID of that key. Its claims are needed to find the key, and must grant nothing until Verify has succeeded.
type Token[C jwt.Claims] struct {
	Claims C

	// At most one of these is set. In the zero Token neither is, so that it never passes Verify.
	verified bool
	pending  *jwt.UnverifiedToken
}

// ParseToken parses a JWT whose claims must be of the type C. The error may quote the text.
func ParseToken[C jwt.Claims](text string) (t Token[C], err error) {
	parse := jwt.ParseUnverified
	if _, isGeneric := any(t.Claims).(*jwt.GenericClaims); isGeneric {
		parse = jwt.ParseGenericUnverified
	}
	parsed, err := parse(text)
	if err != nil {
		return t, err
	}

	claims, err := parsed.Verify(nil)
	switch {
	case errors.Is(err, jwt.ErrIssuerKeyRequired):
		claims, t.pending = parsed.UnverifiedClaims(), parsed
	case err != nil:
		return t, err
	default:
		t.verified = true
	}
	var ok bool
	if t.Claims, ok = claims.(C); !ok {
		return Token[C]{}, fmt.Errorf("it is a JWT of the type %.30q", parsed.Type())
	}
	return t, nil
}

// errKeyUnknown means that a signature can be called neither right nor wrong.
var errKeyUnknown = errors.New("the public key of its issuer is not known")

// Verify checks the signature, unless parsing has. find returns the public key that has an ID. Whether the issuer may sign such a JWT is
// for the caller to decide.
func (t Token[C]) Verify(find jwt.KeyResolver) error {
	switch {
	case t.verified:
		return nil
	case t.pending == nil:
		return errKeyUnknown
	}
	issuer := t.pending.Issuer()
	key, found := find(issuer)
	if !found {
		return fmt.Errorf("%w: %s is only the ID of an %s key", errKeyUnknown, issuer, nkeys.Algorithm(issuer))
	}
	_, err := t.pending.VerifyWithKey(key)
	return err
}

// Among returns an argument for Token.Verify that searches a list of whole public keys.
func Among(keys ...string) jwt.KeyResolver {
	return func(id string) (string, bool) {
		at := slices.IndexFunc(keys, func(key string) bool { return KeyID(key) == id })
		if at < 0 {
			return "", false
		}
		return keys[at], true
	}
}
