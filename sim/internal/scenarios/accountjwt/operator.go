package accountjwt

import (
	"crypto/ed25519"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"weir/node/auth"
	"weir/node/auth/keypair"
	"weir/sim/internal/keyed"
	"weir/sim/world"
	"weir/spec/assert"
)

// operator has all keys, and signs all JWTs.
type operator struct {
	key  key
	keys [accounts]accountKeys
	// latest is the last version of each account. versions has all of them, by the body of their push.
	latest   [accounts]*version
	versions map[string]*version
}

type accountKeys struct {
	own, signing, scoped key
	users                [users]key
}

// version is an account as it was signed once, or its deletion.
type version struct {
	account
	// index is that of the account. serial orders all versions.
	index, serial int
	// signed is nil for a deletion. All servers share it, which saves them the check of its signature.
	signed        *auth.Account
	subject, body string // of the push
}

// login is a user's JWT, and the key that proves it.
type login struct {
	credentials
	jwt string
	key key
}

func newOperator(seed keyed.Key) *operator {
	r := seed.Rand("keys of the operator")
	o := &operator{key: newKey(r, nkeys.PrefixByteOperator), versions: map[string]*version{}}
	for index := range o.keys {
		k := &o.keys[index]
		k.own = newKey(r, nkeys.PrefixByteAccount)
		k.signing = newKey(r, nkeys.PrefixByteAccount)
		k.scoped = newKey(r, nkeys.PrefixByteAccount)
		for user := range k.users {
			k.users[user] = newKey(r, nkeys.PrefixByteUser)
		}
	}

	for index := range accounts {
		o.issue(index, account{}, 0)
	}
	return o
}

// name returns the name by which servers know an account.
func (o *operator) name(account int) string { return o.keys[account].own.public }

// issue makes the next version of an account, at a virtual time in nanoseconds.
func (o *operator) issue(index int, a account, now int64) {
	v := &version{account: a, index: index, serial: len(o.versions)}
	if a.deleted {
		v.subject = "$SYS.REQ.CLAIMS.DELETE"
		v.body = fmt.Sprint("deletion ", v.serial) // only the real resolver would read a signed request
	} else {
		claims := o.claimsOf(index, &a)
		claims.ID = fmt.Sprint(v.serial)
		v.subject = "$SYS.REQ.CLAIMS.UPDATE"
		v.body = o.key.encode(claims, now/second, a.expires)

		var err error
		v.signed, err = auth.DecodeAccount(v.body)
		assert.True(err == nil, "the operator signs valid accounts")
	}

	o.latest[index] = v
	o.versions[v.body] = v
}

func (o *operator) claimsOf(index int, a *account) *jwt.AccountClaims {
	k := &o.keys[index]
	c := jwt.NewAccountClaims(k.own.public)
	c.Type = jwt.AccountClaim
	c.Version = jwtVersion
	if index == system {
		return c
	}

	c.Revocations = revocation(jwt.All, a.allRevoked)
	for user, at := range a.revoked {
		if at != 0 {
			c.Revocations[k.users[user].public] = unix(at)
		}
	}
	if !a.signingKeyRemoved {
		c.SigningKeys.Add(k.signing.public)
	}
	if !a.role.removed {
		c.SigningKeys.AddScopedSigner(a.role.scope(k.scoped.public))
	}
	if a.connections > 0 {
		c.Limits.Conn = int64(a.connections)
	}

	for channel := range channels {
		if e := a.exports[channel]; !e.removed {
			c.Exports.Add(o.exportOf(index, channel, e))
		}
		if i := a.imports[channel]; !i.removed {
			c.Imports.Add(o.importOf(index, channel, i.token))
		}
	}
	return c
}

func revocation(key string, at int64) jwt.RevocationList {
	if at == 0 {
		return jwt.RevocationList{}
	}
	return jwt.RevocationList{key: unix(at)}
}

func (r role) scope(key string) *jwt.UserScope {
	scope := jwt.NewUserScope()
	scope.Key = key
	for _, prefix := range prefixes {
		if r.mute {
			scope.Template.Pub.Deny.Add(prefix + "*")
		}
		if r.deaf {
			scope.Template.Sub.Deny.Add(prefix + "*")
		}
	}
	return scope
}

var exportTypes = [channels]jwt.ExportType{stream: jwt.Stream, service: jwt.Service}

func (o *operator) exportOf(exporter, channel int, e export) *jwt.Export {
	made := &jwt.Export{
		Subject: jwt.Subject(subjectOf(channel, exporter)), Type: exportTypes[channel],
		TokenReq: !e.public, Revocations: revocation(o.name(other(exporter)), e.revoked),
	}
	if channel == service {
		made.ResponseType = jwt.ResponseTypeStream // several users may respond, and each response has to arrive
	}
	return made
}

func (o *operator) importOf(importer, channel int, token activation) *jwt.Import {
	exporter := other(importer)
	c := jwt.NewActivationClaims(o.name(importer))
	c.Type = jwt.ActivationClaim
	c.Version = jwtVersion
	c.ImportSubject = jwt.Subject(subjectOf(channel, exporter))
	c.ImportType = exportTypes[channel]

	signer := o.keys[exporter].own
	if token.bySigningKey {
		signer = o.keys[exporter].signing
		c.IssuerAccount = o.name(exporter)
	}
	text := signer.encode(c, token.issued, token.expires)
	return &jwt.Import{Account: o.name(exporter), Subject: c.ImportSubject, Type: c.ImportType, Token: text}
}

func (o *operator) loginOf(c credentials) *login {
	k := &o.keys[c.account]
	claims := jwt.NewUserClaims(k.users[c.user].public)
	claims.Type = jwt.UserClaim
	claims.Version = jwtVersion
	claims.IssuerAccount = k.own.public

	signer := k.own
	switch c.user {
	case bearerUser:
		claims.BearerToken = true
	case signingKeyUser:
		signer = k.signing
	case scopedUser:
		signer = k.scoped
		claims.SetScoped(true)
	}
	return &login{credentials: c, jwt: signer.encode(claims, c.issued, c.expires), key: k.users[c.user]}
}

// key is an nkey. Those of package nkeys derive their private key again for each signature.
type key struct {
	public  string
	private ed25519.PrivateKey
}

func newKey(r *keyed.Rand, kind nkeys.PrefixByte) key {
	seed := make([]byte, ed25519.SeedSize)
	binary.LittleEndian.PutUint64(seed, r.Uint64())

	pair, err := keypair.FromRawSeed(kind, seed)
	assert.True(err == nil, "the kind of a key is known")
	public, err := pair.PublicKey()
	assert.True(err == nil, "a pair of keys has a public key")
	return key{public: public, private: ed25519.NewKeyFromSeed(seed)}
}

func (k key) sign(text string) string { return toBase64(ed25519.Sign(k.private, []byte(text))) }

const (
	jwtVersion = 2
	jwtHeader  = `{"typ":"JWT","alg":"ed25519-nkey"}`
)

// encode returns a signed JWT. The method Encode of the claims would take the time of issue from the real clock.
func (k key) encode(claims jwt.Claims, issued, expires int64) string {
	common := claims.Claims()
	common.Issuer = k.public
	common.IssuedAt = unix(issued)
	if expires != 0 {
		common.Expires = unix(expires)
	}

	payload, err := json.Marshal(claims)
	assert.True(err == nil, "claims can be written as JSON")
	text := toBase64([]byte(jwtHeader)) + "." + toBase64(payload)
	return text + "." + k.sign(text)
}

func toBase64(data []byte) string { return base64.RawURLEncoding.EncodeToString(data) }

// unix converts seconds of virtual time.
func unix(seconds int64) int64 { return world.Epoch/second + seconds }
