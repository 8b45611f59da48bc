package auth

import (
	"cmp"
	"crypto/sha256"
	"errors"

	"github.com/nats-io/jwt/v2"

	"weir/transport/wire"
)

// AuthResult is the authentication of one client, in three steps. Consider captures the inputs, Decide verifies the secret or signatures,
// and Conclude returns the result. Decide can take 100 ms and touches no shared mutable state, so the host runs it outside the engine's
// lock. The other two require exclusive access to the Authenticator.
type AuthResult struct {
	by      *Authenticator
	connect wire.Connect
	proof   Proof
	// proven is the cached digest of the user's last valid password, or nil.
	proven *[sha256.Size]byte

	// request is the pending callout request, or nil.
	request *CalloutRequest
	// answered is the request to which the service has responded with granted or denied, or nil.
	answered *CalloutRequest
	granted  *jwt.UserClaims
	denied   error

	decided  bool
	identity Identity
	ok       bool
	// user and sum record a successful bcrypt check for the cache.
	user *account
	sum  [sha256.Size]byte
}

// Consider starts authenticating a client.
func (a *Authenticator) Consider(c *wire.Connect, p *Proof) *AuthResult {
	r := &AuthResult{by: a, connect: a.credentials(c, p), proof: *p}
	if a.trust == nil {
		if user, _ := a.claimed(&a.policies[p.ConnType], &r.connect, p); user != nil {
			r.proven = user.proven
		}
	}
	return r
}

// credentials returns what the client presents. MQTT has only a user name and a password, so the password also counts as a token and, with
// operators, as a user JWT. Without a password, those from the cookies of a WebSocket request stay.
func (a *Authenticator) credentials(c *wire.Connect, p *Proof) wire.Connect {
	presented := *c
	if p.ConnType.MQTT() {
		presented.Token = cmp.Or(c.Password, c.Token)
		if a.trust != nil {
			presented.JWT = cmp.Or(c.Password, c.JWT)
		}
	}
	return presented
}

// Costly reports whether Decide is slow enough that concurrent calls must be limited.
func (r *AuthResult) Costly() bool {
	if r.by.trust != nil {
		return r.connect.JWT != "" || r.by.trust.Sentinel != ""
	}
	if r.by.callout != nil {
		return true // a service may have to be asked
	}
	d := &r.by.policies[r.proof.ConnType]
	if !d.required {
		return false
	}
	if r.by.byKey(d, &r.connect) {
		return true
	}
	user, given := r.by.claimed(d, &r.connect, &r.proof)
	return user != nil && user.hash != nil && (r.proven == nil || *r.proven != sha256.Sum256([]byte(given)))
}

// Account returns the unverified account that the client's JWT names, or "" if the JWT or the account's key is malformed, or if the
// users of that account may not log in anyway.
func (r *AuthResult) Account() string {
	if r.by.trust == nil {
		return ""
	}
	user, _, err := r.by.trust.userOf(&r.connect)
	if err != nil {
		return ""
	}
	// Anybody can sign such a JWT, and the name becomes part of a subject in the system account, or of a URL.
	if account := accountKey(user.Claims); IsAccountKey(account) && r.by.trust.pins(account) {
		return account
	}
	return ""
}

// Decide verifies the credentials. It is safe to call concurrently with other uses of the Authenticator.
func (r *AuthResult) Decide() {
	r.identity, r.ok = r.by.decide(r)
	r.decided = true
}

// SignerUnknown reports whether the client was refused because the JWT of its account does not list the key that has signed the user.
func (r *AuthResult) SignerUnknown() bool { return errors.Is(r.proof.Refusal, errIssuer) }

// By reports whether r was made by a for the same credentials and connection properties.
func (r *AuthResult) By(a *Authenticator, c *wire.Connect, p *Proof) bool {
	return r != nil && r.decided && r.by == a && r.connect == a.credentials(c, p) && r.proof.ConnType == p.ConnType && r.proof.Nonce == p.Nonce &&
		r.proof.Address == p.Address && r.proof.Certificate == p.Certificate && r.proof.ClientID == p.ClientID &&
		r.proof.ForeignPage == p.ForeignPage && r.proof.Stranger == p.Stranger && r.proof.Connected == p.Connected
}

// Outdates reports whether r is made by other users than an earlier result, as it is after a reload.
func (r *AuthResult) Outdates(earlier *AuthResult) bool { return r != nil && r.by != earlier.by }

// Conclude returns the identity, or false with an optional reason for the log. It caches the digest of a valid password, so that reconnects
// skip bcrypt.
func (r *AuthResult) Conclude() (identity Identity, ok bool, refusal error) {
	if r.user != nil {
		sum := r.sum
		r.user.proven = &sum
	}
	if r.request != nil {
		return Identity{}, false, errUnanswered
	}
	return r.identity, r.ok, r.proof.Refusal
}

// Inherit copies the password cache from the Authenticator that a replaces.
func (a *Authenticator) Inherit(from *Authenticator) {
	for name, user := range a.users { // order-free: each by itself
		if old := from.users[name]; old != nil && old.proven != nil && string(old.hash) == string(user.hash) {
			user.proven = old.proven
		}
	}
	for way := range a.policies {
		for _, pair := range [...][2]*account{{a.policies[way].token, from.policies[way].token}, {a.policies[way].only, from.policies[way].only}} {
			if user, old := pair[0], pair[1]; user != nil && old != nil && old.proven != nil && string(old.hash) == string(user.hash) {
				user.proven = old.proven
			}
		}
	}
}
