package accountjwt

import (
	"fmt"

	"weir/sim/internal/keyed"
)

// This file says in plain values what the JWTs contain and what they permit. Its times are whole seconds of virtual time, and an expiry or
// a revocation at 0 is none.

// The accounts are two tenants, numbered from 0, and the system account, which never changes.
const (
	tenants  = 2
	system   = tenants
	accounts = tenants + 1
)

// other returns the tenant with which a tenant shares subjects.
func other(tenant int) int { return 1 - tenant }

// The users of a tenant differ in the key that signs them, and in how they log in.
const (
	ownKeyUser = iota
	bearerUser
	signingKeyUser
	scopedUser
	users
)

// Each tenant exports a stream and a service, and imports both from the other tenant.
const (
	stream = iota
	service
	channels
)

// subjectOf returns the subject of an export.
func subjectOf(channel, exporter int) string { return fmt.Sprint(prefixes[channel], exporter) }

var prefixes = [channels]string{stream: "feed.", service: "help."}

// account is the content of an account's JWT. The zero value permits everything.
type account struct {
	deleted bool
	expires int64
	// revoked revokes the JWTs of a user that were issued until then, and allRevoked those of all users.
	revoked    [users]int64
	allRevoked int64

	signingKeyRemoved bool
	role              role
	// connections is the limit; 0 means none.
	connections int

	exports [channels]export
	imports [channels]imported
}

// role is the scoped signing key. A mute user may not publish to the shared subjects, and a deaf one may not subscribe to them.
type role struct{ removed, mute, deaf bool }

type export struct {
	removed, public bool
	// revoked revokes the activations that were issued until then.
	revoked int64
}

type imported struct {
	removed bool
	token   activation
}

type activation struct {
	issued, expires int64
	bySigningKey    bool
}

// credentials are the content of a user's JWT.
type credentials struct {
	account, user   int
	issued, expires int64
}

// changed returns the account with one more change. It often begins afresh, so that most access lasts for a while.
func (a account) changed(r *keyed.Rand, now int64) account {
	a.deleted = false
	if r.Chance(350) {
		a = account{}
	}

	channel := r.Below(channels)
	soon := now + int64(r.Between(1, 2))
	keyed.Pick(r,
		func() { a.revoked[r.Below(users)] = now },
		func() { a.allRevoked = now },
		func() { a.signingKeyRemoved = true },
		func() { a.role = role{removed: r.Chance(200), mute: r.Chance(500), deaf: r.Chance(500)} },
		func() { a.expires = soon },
		func() { a.deleted = true },
		func() { a.connections = r.Between(1, users-1) },
		func() { a.exports[channel].removed = true },
		func() { a.exports[channel].public = true },
		func() { a.exports[channel].revoked = now },
		func() { a.imports[channel].removed = true },
		func() {
			a.imports[channel].token = activation{issued: now, expires: keyed.Pick(r, 0, soon), bySigningKey: r.Chance(500)}
		},
	)()
	return a
}

func expired(expires, now int64) bool { return expires != 0 && now >= expires }

func revokes(revoked, issued int64) bool { return revoked != 0 && revoked >= issued }

// admits reports whether a user may be connected, the limit on connections aside.
func (a *account) admits(c *credentials, now int64) bool {
	switch {
	case a.deleted, expired(a.expires, now), expired(c.expires, now):
		return false
	case revokes(a.revoked[c.user], c.issued), revokes(a.allRevoked, c.issued):
		return false
	case c.user == signingKeyUser:
		return !a.signingKeyRemoved
	}
	return !a.roleOf(c).removed
}

// roleOf returns the role that restricts a user.
func (a *account) roleOf(c *credentials) role {
	if c.user != scopedUser {
		return role{}
	}
	return a.role
}

// importsFrom reports whether the account's import of a channel is in force.
func (a *account) importsFrom(exporter *account, channel int, now int64) bool {
	e, i := exporter.exports[channel], a.imports[channel]
	ended := a.deleted || exporter.deleted || expired(a.expires, now) || expired(exporter.expires, now)
	if ended || e.removed || i.removed {
		return false
	}

	signerRemoved := i.token.bySigningKey && exporter.signingKeyRemoved
	activated := !signerRemoved && !expired(i.token.expires, now) && !revokes(e.revoked, i.token.issued)
	return e.public || activated
}
