package resolver

import "weir/node/auth"

// Accounts holds decoded accounts by their public keys.
type Accounts map[string]*auth.Account

// Decode decodes the JWT of an account. If as has that very JWT under the key, it returns the same account and verifies no signature.
func (as Accounts) Decode(key, text string, trust *auth.TrustConfig) (*auth.Account, error) {
	if a := as[key]; a != nil && a.Text() == text {
		return a, nil
	}
	return auth.DecodeAccount(text, trust.PublicKeys...)
}

// Supersedes reports whether one JWT of an account replaces another: the one that was issued later does. JWTs count whole seconds, so of two
// from the same second the one with more revocations is taken for the later one. If that does not decide, winsTie does.
func Supersedes(a, other *auth.Account, winsTie bool) bool {
	switch {
	case a.Text() == other.Text():
		return false
	case a.Claims.IssuedAt != other.Claims.IssuedAt:
		return a.Claims.IssuedAt > other.Claims.IssuedAt
	case len(a.Claims.Revocations) != len(other.Claims.Revocations):
		return len(a.Claims.Revocations) > len(other.Claims.Revocations)
	}
	return winsTie
}
