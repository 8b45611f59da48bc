package auth

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/nats-io/jwt/v2"

	"weir/transport/wire"
)

// CalloutSubject is the subject of auth callout requests. Clients of the callout account may not publish to it.
const CalloutSubject = "$SYS.REQ.USER.AUTH"

// Callout delegates authentication to a NATS service (ADR-26).
type Callout struct {
	// Account is where the service is, Issuer the public key of the account that signs its answers.
	Account, Issuer string
	// Key is the public curve key of the service; without one requests are not encrypted.
	Key string
	// Users bypass the callout. The service itself connects as one of them.
	Users []string
	// Delegated, if not empty, limits the callout to users of these accounts. Unknown clients always go to the service.
	Delegated []string
	// Accounts are all accounts of the server, in which the service may place clients, with the limits of their clients or nil.
	Accounts map[string]*Limits
	// Defaults are the permissions, by account, of the clients to which the service gives none.
	Defaults map[string]*Permissions
}

// CalloutRequest is a pending auth callout request.
type CalloutRequest struct {
	// Callout identifies the service.
	Callout
	// Connect and Proof describe the client.
	Connect wire.Connect
	Proof   Proof
	// Operators says that accounts are signed by operators: the account of the service may sign with other keys of its own.
	Operators bool

	account *Account // with Operators
}

// Signs reports whether the key may sign responses to the request.
func (q *CalloutRequest) Signs(key string) bool {
	return key == q.Issuer || q.Operators && q.account.Claims.SigningKeys.Contains(key)
}

var errUnanswered = errors.New("authorization callout: no answer")

// CalloutRequest returns the callout request that Decide produced, or nil.
func (r *AuthResult) CalloutRequest() *CalloutRequest { return r.request }

// CalloutAccount returns the account of the service that the decision was delegated to, or "".
func (r *AuthResult) CalloutAccount() string {
	if r.request != nil {
		return r.request.Account
	}
	return r.calloutAccount
}

// Respond records the service's response: a user, or the reason for rejection.
func (r *AuthResult) Respond(user *jwt.UserClaims, err error) {
	q := r.request
	if q == nil {
		return
	}
	r.request, r.calloutAccount = nil, q.Account
	if err == nil {
		r.identity, err = r.by.place(q, user)
	}
	r.ok, r.proof.Refusal = err == nil, err
}

// delegate turns a decision into a callout request when a service has to be asked about the client.
func (a *Authenticator) delegate(result *AuthResult, identity Identity, ok bool) (Identity, bool) {
	c := a.callout
	switch {
	case ok && slices.Contains(c.Users, identity.User):
		return denyCallout(identity, c.Account), true
	case ok && identity.Account != GlobalAccount && !result.proof.ConnType.Leaf() && len(c.Delegated) > 0 && !slices.Contains(c.Delegated, identity.Account):
		return identity, true
	}
	result.request = &CalloutRequest{Callout: *c, Connect: result.connect, Proof: result.proof}
	return Identity{}, false
}

// delegate does the same in operator mode, for accounts with external authorization. The account has already accepted the user JWT.
func (t *trust) delegate(result *AuthResult, identity Identity) (Identity, bool) {
	a := t.accounts[identity.Account]
	external := &a.Claims.Authorization
	if !external.IsEnabled() {
		return identity, true
	}
	if external.AuthUsers.Contains(identity.User) {
		return denyCallout(identity, identity.Account), true
	}
	result.request = &CalloutRequest{
		Callout: Callout{Account: a.Claims.Subject, Issuer: a.Claims.Subject, Key: external.XKey, Delegated: external.AllowedAccounts},
		Connect: result.connect, Proof: result.proof, Operators: true, account: a,
	}
	return Identity{}, false
}

// denyCallout denies CalloutSubject to users of the callout account, so that they cannot impersonate the server.
func denyCallout(identity Identity, account string) Identity {
	if identity.Account != account {
		return identity
	}
	config := PermissionsConfig{}
	if identity.Permissions != nil {
		config = identity.Permissions.Config()
	}
	config.Publish.Deny = append(slices.Clip(config.Publish.Deny), CalloutSubject)
	made, err := NewPermissions(config)
	if err != nil {
		return Identity{} // cannot happen: the rules were validated before
	}
	identity.Permissions = made
	return identity
}

// place builds an identity from the user JWT that the service returned.
func (a *Authenticator) place(q *CalloutRequest, user *jwt.UserClaims) (identity Identity, err error) {
	if q.Operators {
		identity, err = a.trust.place(q, user)
	} else {
		identity, err = a.placeHere(q, user)
	}
	if err != nil {
		return Identity{}, fmt.Errorf("authorization callout: %w", err)
	}
	if user.Name != "" {
		identity.User = user.Name
	}
	identity.Delegated = true
	return denyCallout(identity, q.Account), nil
}

func (a *Authenticator) placeHere(q *CalloutRequest, user *jwt.UserClaims) (Identity, error) {
	account, there := q.Accounts[user.Audience]
	switch {
	case user.IssuerAccount != "":
		return Identity{}, errors.New("only operators allow an issuer account")
	case user.Issuer != q.Issuer:
		return Identity{}, errIssuer
	case !there:
		return Identity{}, fmt.Errorf("there is no account %q", user.Audience)
	}
	zones := trust{TrustConfig: TrustConfig{Zone: a.zone}}
	end, err := zones.span(user, &q.Proof)
	if err != nil {
		return Identity{}, err
	}
	permissions, err := permissionsOf(&user.Permissions)
	if err != nil {
		return Identity{}, errJWT
	}
	if permissions == nil {
		permissions = q.Defaults[user.Audience]
	}
	limits := Limits{Subscriptions: user.Subs, PayloadBytes: user.Limits.Payload, Connections: -1}
	if account != nil {
		limits = Limits{lower(limits.Subscriptions, account.Subscriptions), lower(limits.PayloadBytes, account.PayloadBytes), account.Connections}
	}
	return Identity{
		User: user.Subject, Name: user.Name, Account: user.Audience, Permissions: permissions, Issuer: user.Issuer, Tags: user.Tags, EndNanos: end,
		Limits: &limits,
	}, nil
}

// place checks the user's issuer and account, which must be the service's own or one that it may place clients in.
func (t *trust) place(q *CalloutRequest, user *jwt.UserClaims) (Identity, error) {
	a, err := t.accountOf(user, q.Proof.Wall)
	if err != nil {
		return Identity{}, err
	}
	if name := a.Claims.Subject; name != q.Account && !slices.Contains(q.Delegated, name) && !slices.Contains(q.Delegated, jwt.AnyAccount) {
		return Identity{}, fmt.Errorf("the service of account %s may not place clients in account %s", q.Account, name)
	}
	if err := applyScope(user, a); err != nil {
		return Identity{}, err
	}
	end, err := t.span(user, &q.Proof)
	if err != nil {
		return Identity{}, err
	}
	return identityOf(user, a, q.Proof.ConnType, end)
}

// Keeps reports whether an identity assigned by callout survives a reload. The service is not asked again.
func (a *Authenticator) Keeps(identity *Identity) bool {
	switch {
	case !identity.Delegated:
		return false
	case a.trust != nil:
		return a.trust.keeps(identity)
	}
	if a.callout == nil {
		return false
	}
	_, there := a.callout.Accounts[identity.Account]
	return there
}

// keeps reports whether the account still stands behind an identity: it has not withdrawn or changed the key that signed the user, has the
// same default permissions, and does not end earlier.
func (t *trust) keeps(identity *Identity) bool {
	was, a := identity.signed, t.accounts[identity.Account]
	if was == nil || a == nil || len(t.Pinned) > 0 && !slices.Contains(t.Pinned, identity.Account) {
		return false
	}
	if end := endNanos(a.Claims.Expires); end != 0 && (identity.AccountEndNanos == 0 || end < identity.AccountEndNanos) {
		return false
	}
	before, _ := was.Claims.SigningKeys.GetScope(identity.Issuer)
	scope, known := a.Claims.SigningKeys.GetScope(identity.Issuer)
	return (known || identity.Issuer == identity.Account) && reflect.DeepEqual(before, scope) && was.permissions.SameRules(a.permissions)
}
