package auth

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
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
	errIssuer   = errors.New("the account does not list it as a signing key")
	errStrict   = errors.New("it is the account's own key, and the operator or the account has strict_signing_key_usage; use a signing key")
	errReplaced = errors.New("the account names another key of its own in public_key; use a signing key")
	errRole     = errors.New("a signing key with a role may only sign users; use a signing key without a role")
)

// CheckSigner returns an error that names the key, unless the key may sign that kind of JWT for the account. strictKeys is
// TrustConfig.StrictKeys. The caller has verified the signature.
func (a *Account) CheckSigner(key string, what Signable, strictKeys []string) error {
	role, listed := a.Claims.SigningKeys.GetScope(key)
	own := key == a.Claims.Subject
	var reason error
	switch {
	case !own && !listed:
		reason = errIssuer
	case own && a.ownKey.replaced && !listed:
		reason = errReplaced
	case own && !a.ownKey.replaced && (a.ownKey.strict || slices.Contains(strictKeys, a.Claims.Issuer)):
		reason = errStrict // even if the account lists its own key as a signing key
	case role != nil && what != UserJWT:
		reason = errRole // the role does not restrict what a token or a response grants
	default:
		return nil
	}
	return fmt.Errorf("key %s may not sign the %s for account %s: %w", key, what, a.Claims.Subject, reason)
}

// ownKeyRules are what the JWT of an account says about the key in its subject.
type ownKeyRules struct {
	// strict leaves all signing to the signing keys.
	strict bool
	// replaced says that another key has become the account's own. That is a post-quantum key, which Weir cannot verify.
	replaced bool
}

// readOwnKeyRules reads two fields of a verified JWT that the JWT library knows only from version 2.9 on, which needs Go 1.27.
func readOwnKeyRules(text, subject string) (ownKeyRules, error) {
	var claims struct {
		Nats struct {
			Strict    bool   `json:"strict_signing_key_usage"`
			PublicKey string `json:"public_key"`
		} `json:"nats"`
	}
	payload, err := base64.RawURLEncoding.DecodeString(strings.Split(text, ".")[1])
	if err == nil {
		err = json.Unmarshal(payload, &claims)
	}
	return ownKeyRules{strict: claims.Nats.Strict, replaced: claims.Nats.PublicKey != "" && claims.Nats.PublicKey != subject}, err
}
