package auth

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/jwt/v2"
)

// Account is an account as its operator signed it.
type Account struct {
	// Claims are the signed claims. They are read-only.
	Claims *jwt.AccountClaims

	text        string
	permissions *Permissions // of users without their own
	// permissionsErr says why reads cannot be checked under those permissions. It refuses these users, and not the whole account.
	permissionsErr error
	// activations are the tokens of the imports, parsed once because that may verify a signature. The pointer keeps Account comparable.
	activations *map[string]Token[*jwt.ActivationClaims]
	// unverified is set if the issuer has a post-quantum key that DecodeAccount was not given. No operator is taken to have signed it.
	unverified bool
}

// DecodeAccount parses an account JWT and validates everything but its issuer and validity period. publicKeys is TrustConfig.PublicKeys.
// Without the key of its issuer, an account with a post-quantum signature can be read, but Account.SignedBy is false.
func DecodeAccount(text string, publicKeys ...string) (*Account, error) {
	token, err := ParseToken[*jwt.AccountClaims](text)
	if err != nil {
		return nil, undecodable(err)
	}
	err = token.Verify(Among(publicKeys...))
	claims, unverified := token.Claims, errors.Is(err, errKeyUnknown)
	if err != nil && !unverified {
		return nil, undecodable(err)
	}
	if IsPadded(text, claims.Version) {
		return nil, errors.New("invalid account JWT: it has white space around it, which other servers do not accept")
	}
	a := &Account{Claims: claims, text: text, activations: &map[string]Token[*jwt.ActivationClaims]{}, unverified: unverified}
	if err := a.validate(); err != nil {
		return nil, fmt.Errorf("account %s: %w", claims.Subject, err)
	}
	a.permissions, a.permissionsErr = permissionsOf(&claims.DefaultPermissions)
	if err := a.permissionsErr; err != nil && !errors.Is(err, ErrCheckReads) {
		return nil, fmt.Errorf("account %s: %w", claims.Subject, err)
	}
	return a, nil
}

// SignedBy reports whether one of the keys with these IDs has signed the account.
func (a *Account) SignedBy(keys []string) bool {
	return !a.unverified && slices.Contains(keys, a.Claims.Issuer)
}

// IsPadded reports whether a JWT has white space around it, apart from line breaks at its end. The version is that of its claims. The JWT
// library ignores such white space since its release 2.10, but nats-server 2.15 and Weir 0.13 do not. So a token that is stored or passed
// to other servers must have none.
func IsPadded(token string, version int) bool {
	if version == 1 {
		// Such a token does not sign its header, so all libraries accept line breaks before it too.
		token = strings.TrimLeft(token, "\r\n")
	}
	return strings.TrimSpace(token) != strings.TrimRight(token, "\r\n")
}

// undecodable explains an error of the JWT library without quoting it, because it can contain untrusted input.
func undecodable(err error) error {
	switch cause := err.Error(); {
	case strings.HasPrefix(cause, "public_key "):
		return errors.New("invalid account JWT: it names another key in public_key; issue it again without that field")
	case strings.Contains(cause, "duplicate signing key"):
		return errors.New("invalid account JWT: it lists a signing key twice; issue it again with each key once")
	}
	return errors.New("invalid account JWT")
}

// validate checks the claims, and decodes the activation tokens. The JWT library checks a copy of the claims, without the mistakes that
// affect only one key or import: refusing a stored JWT for them would take the whole account offline after an upgrade.
func (a *Account) validate() error {
	checked := *a.Claims
	checked.StrictSigningKeyUsage = false // without signing keys, CheckSigner refuses every key

	checked.SigningKeys = maps.Clone(checked.SigningKeys)
	maps.DeleteFunc(checked.SigningKeys, func(key string, _ jwt.Scope) bool {
		return key != withoutLineBreaks(key) && IsAccountKey(withoutLineBreaks(key)) // it matches no issuer
	})

	service := &checked.Authorization
	service.XKey = withoutLineBreaks(service.XKey)
	for _, keys := range []*jwt.StringList{&service.AuthUsers, &service.AllowedAccounts} {
		*keys = slices.Clone(*keys)
		for at, key := range *keys {
			(*keys)[at] = withoutLineBreaks(key)
			if key != jwt.AnyAccount && !isBare((*keys)[at]) {
				return fmt.Errorf("%.100q in its authorization is not a public key", key)
			}
		}
	}

	results := jwt.CreateValidationResults()
	checked.Imports = slices.Clone(checked.Imports)
	for at, i := range checked.Imports {
		if i == nil || i.Token == "" {
			continue
		}
		parsed, err := ParseToken[*jwt.ActivationClaims](i.Token)
		token := parsed.Claims
		if err != nil || token.IssuerAccount != "" && !IsAccountKey(token.IssuerAccount) {
			return fmt.Errorf("import %q contains an invalid activation token", i.Subject)
		}
		if IsPadded(i.Token, token.Version) {
			return fmt.Errorf("import %q has white space around its activation token, which other servers do not accept", i.Subject)
		}
		(*a.activations)[i.Token] = parsed
		// A token that the exporter has signed in the name of another account activates nothing. All else about it must be valid.
		if token.Issuer == i.Account && token.IssuerAccount != "" && token.IssuerAccount != i.Account {
			asNamed, withoutToken := *i, *i
			asNamed.Account, withoutToken.Token = token.IssuerAccount, ""
			asNamed.Validate(checked.Subject, results)
			checked.Imports[at] = &withoutToken
		}
	}

	checked.Account.Validate(&checked, results)
	return errors.Join(results.Errors()...)
}

// Text returns the JWT that was decoded.
func (a *Account) Text() string { return a.text }

// Activation parses the token of one of the account's imports, which the keys of the exporter verify. The result is read-only.
func (a *Account) Activation(token string) (Token[*jwt.ActivationClaims], error) {
	if a.activations != nil && (*a.activations)[token].Claims != nil {
		return (*a.activations)[token], nil
	}
	return ParseToken[*jwt.ActivationClaims](token)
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
