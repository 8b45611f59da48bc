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
