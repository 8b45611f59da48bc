package auth

import (
	"cmp"
	"crypto/sha256"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"weir/transport/wire"
)

// Judgement is the authentication of one client, in three steps. Consider captures the inputs, Decide verifies the secret or signatures,
// and Conclude returns the result. Decide can take 100 ms and touches no shared mutable state, so the host runs it outside the engine's
// lock. The other two require exclusive access to the Authenticator.
type Judgement struct {
	by      *Authenticator
	connect wire.Connect
	proof   Proof
	// proven is the cached digest of the user's last valid password, or nil.
	proven *[sha256.Size]byte

	// question is the pending callout request, or nil.
	question *Question
	// calloutAccount is the account of the service that has answered, or "".
	calloutAccount string

	decided  bool
	identity Identity
	ok       bool
	// user and sum record a successful bcrypt check for the cache.
	user *account
	sum  [sha256.Size]byte
}

// Consider starts authenticating a client.
func (a *Authenticator) Consider(c *wire.Connect, p *Proof) *Judgement {
	j := &Judgement{by: a, connect: *c, proof: *p}
	if a.trust == nil {
		if user, _ := a.claimed(&a.policies[p.ConnType], c); user != nil {
			j.proven = user.proven
		}
	}
	return j
}

// Costly reports whether Decide is slow enough that concurrent calls must be limited.
func (j *Judgement) Costly() bool {
	if j.by.trust != nil {
		return j.connect.JWT != "" || j.by.trust.Sentinel != ""
	}
	if j.by.callout != nil {
		return true // a service may have to be asked
	}
	d := &j.by.policies[j.proof.ConnType]
	if !d.required {
		return false
	}
	if j.by.byKey(d, &j.connect) {
		return true
	}
	user, given := j.by.claimed(d, &j.connect)
	return user != nil && user.hash != nil && (j.proven == nil || *j.proven != sha256.Sum256([]byte(given)))
}

// Account returns the unverified account that the client's JWT names, or "" if the JWT or the account's key is malformed.
func (j *Judgement) Account() string {
	if j.by.trust == nil {
		return ""
	}
	user, err := jwt.DecodeUserClaims(cmp.Or(j.connect.JWT, j.by.trust.Sentinel))
	if err != nil {
		return ""
	}
	// Anybody can sign such a JWT, and the name becomes part of a subject in the system account, or of a URL.
	if account := cmp.Or(user.IssuerAccount, user.Issuer); nkeys.IsValidPublicAccountKey(account) {
		return account
	}
	return ""
}

// Decide verifies the credentials. It is safe to call concurrently with other uses of the Authenticator.
func (j *Judgement) Decide() {
	j.identity, j.ok = j.by.decide(j)
	j.decided = true
}

// By reports whether j was made by a for the same credentials and connection properties.
func (j *Judgement) By(a *Authenticator, c *wire.Connect, p *Proof) bool {
	return j != nil && j.decided && j.by == a && j.connect == *c && j.proof.ConnType == p.ConnType && j.proof.Nonce == p.Nonce &&
		j.proof.Address == p.Address && j.proof.Certificate == p.Certificate
}

// Outdates reports whether j is made by other users than an earlier judgement, as it is after a reload.
func (j *Judgement) Outdates(earlier *Judgement) bool { return j != nil && j.by != earlier.by }

// Conclude returns the identity, or false with an optional reason for the log. It caches the digest of a valid password, so that reconnects
// skip bcrypt.
func (j *Judgement) Conclude() (identity Identity, ok bool, refusal error) {
	if j.user != nil {
		sum := j.sum
		j.user.proven = &sum
	}
	if j.question != nil {
		return Identity{}, false, errUnanswered
	}
	return j.identity, j.ok, j.proof.Refusal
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
