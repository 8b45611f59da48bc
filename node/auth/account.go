package auth

import (
	"errors"
	"fmt"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
)

// Account is an account as its operator signed it.
type Account struct {
	// Claims are the signed claims. They are read-only.
	Claims *jwt.AccountClaims

	text        string
	ownKey      ownKeyRules
	permissions *Permissions // of users without their own
	// permissionsErr says why reads cannot be checked under those permissions. It refuses these users, and not the whole account.
	permissionsErr error
	// activations are the tokens of the imports, decoded once because that verifies a signature. The pointer keeps Account comparable.
	activations *map[string]*jwt.ActivationClaims
}

// DecodeAccount parses an account JWT and validates everything but its issuer and validity period.
func DecodeAccount(text string) (*Account, error) {
	claims, err := jwt.DecodeAccountClaims(text)
	if err != nil {
		return nil, errors.New("invalid account JWT") // the input is untrusted; do not quote it
	}
	if !nkeys.IsValidPublicAccountKey(claims.Subject) {
		return nil, errors.New("invalid account JWT: its subject is not the public key of an account")
	}
	results := jwt.CreateValidationResults()
	claims.Account.Validate(claims, results)
	if results.IsBlocking(false) {
		return nil, fmt.Errorf("account %s: %w", claims.Subject, errors.Join(results.Errors()...))
	}
	a := &Account{Claims: claims, text: text, activations: &map[string]*jwt.ActivationClaims{}}
	if a.ownKey, err = readOwnKeyRules(text, claims.Subject); err != nil {
		return nil, fmt.Errorf("account %s: %w", claims.Subject, err)
	}
	for _, i := range claims.Imports {
		if token, err := jwt.DecodeActivationClaims(i.Token); err == nil {
			(*a.activations)[i.Token] = token
		}
	}
	a.permissions, a.permissionsErr = permissionsOf(&claims.DefaultPermissions)
	if err := a.permissionsErr; err != nil && !errors.Is(err, ErrCheckReads) {
		return nil, fmt.Errorf("account %s: %w", claims.Subject, err)
	}
	return a, nil
}

// Text returns the JWT that was decoded.
func (a *Account) Text() string { return a.text }

// Activation decodes the token of one of the account's imports. The result is read-only.
func (a *Account) Activation(token string) (*jwt.ActivationClaims, error) {
	if a.activations != nil && (*a.activations)[token] != nil {
		return (*a.activations)[token], nil
	}
	return jwt.DecodeActivationClaims(token)
}

// tag returns the display name.
func (a *Account) tag() string {
	if a.Claims.Name != "" {
		return a.Claims.Name
	}
	return a.Claims.Subject
}

// revoked reports whether a user JWT issued at the given unix time has been revoked.
func (a *Account) revoked(user string, issued int64) bool {
	for _, name := range []string{jwt.All, user} {
		if at, found := a.Claims.Revocations[name]; found && at >= issued {
			return true
		}
	}
	return false
}

// permissionsOf converts JWT permissions. It returns nil if they are empty.
func permissionsOf(p *jwt.Permissions) (*Permissions, error) {
	if len(p.Pub.Allow)+len(p.Pub.Deny)+len(p.Sub.Allow)+len(p.Sub.Deny) == 0 && p.Resp == nil {
		return nil, nil
	}
	config := PermissionsConfig{Publish: Rules{Allow: p.Pub.Allow, Deny: p.Pub.Deny}, Subscribe: Rules{Allow: p.Sub.Allow, Deny: p.Sub.Deny}}
	if p.Resp != nil {
		responses := Responses{Max: p.Resp.MaxMsgs, ExpiresNanos: int64(p.Resp.Expires)}
		if responses.Max == 0 {
			responses.Max = DefaultResponses.Max
		}
		if responses.ExpiresNanos == 0 {
			responses.ExpiresNanos = DefaultResponses.ExpiresNanos
		}
		config.Responses = &responses
	}
	return NewPermissions(config)
}
