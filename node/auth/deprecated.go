package auth

import "github.com/nats-io/jwt/v2"

// Judgement is the former name of AuthResult.
//
// Deprecated: Use AuthResult.
type Judgement = AuthResult

// Question is the former name of CalloutRequest.
//
// Deprecated: Use CalloutRequest.
type Question = CalloutRequest

// Question returns the pending callout request, or nil.
//
// Deprecated: Use CalloutRequest.
func (r *AuthResult) Question() *CalloutRequest { return r.CalloutRequest() }

// Answer records the response of the callout service.
//
// Deprecated: Use Respond.
func (r *AuthResult) Answer(user *jwt.UserClaims, err error) { r.Respond(user, err) }

// Keeps reports whether an identity assigned by callout survives a reload with the same permissions and for at least as long.
//
// Deprecated: Use Renew, which also returns the new limits.
func (a *Authenticator) Keeps(identity *Identity) bool {
	if identity.grant == nil {
		return false
	}
	renewed, err := a.Renew(identity, identity.grant.proof.Wall)
	endsEarlier := renewed.AccountEndNanos != 0 && (identity.AccountEndNanos == 0 || renewed.AccountEndNanos < identity.AccountEndNanos)
	return err == nil && !endsEarlier && renewed.Permissions.SameRules(identity.Permissions)
}
