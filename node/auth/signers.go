package auth

import (
	"errors"
	"fmt"
	"slices"
)

// This file decides which keys may sign for an account. Logins, callouts and imports all ask here.

// Signable is what a key may sign for an account.
type Signable string

// The JWTs that the keys of an account sign, as errors name them.
const (
	UserJWT         Signable = "user JWT"
	ActivationToken Signable = "activation token"
	CalloutResponse Signable = "response of the callout service"
)

// The reasons for which a key may not sign.
var (
	errIssuer = errors.New("the account does not list it as a signing key")
	errStrict = errors.New("it is the account's own key, and the operator or the account has strict_signing_key_usage; use a signing key")
	errRole   = errors.New("a signing key with a role may only sign users; use a signing key without a role")
)

// CheckSigner returns an error that names the key, unless the key may sign that kind of JWT for the account. strictKeys is
// TrustConfig.StrictKeys. The caller verifies the signature.
func (a *Account) CheckSigner(key string, what Signable, strictKeys []string) error {
	role, listed := a.Claims.SigningKeys.GetScope(key)
	own := key == a.Claims.PrincipalID() // not the subject, if the account has moved to a post-quantum key
	var reason error
	switch {
	case !own && !listed:
		reason = errIssuer
	case own && (a.Claims.StrictSigningKeyUsage || slices.Contains(strictKeys, a.Claims.Issuer)):
		reason = errStrict // even if the account lists its own key as a signing key
	case role != nil && what != UserJWT:
		reason = errRole // the role does not restrict what a token or a response grants
	default:
		return nil
	}
	return fmt.Errorf("key %s may not sign the %s for account %s: %w", key, what, a.Claims.Subject, reason)
}
