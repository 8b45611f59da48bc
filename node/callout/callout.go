// Package callout keeps the names that offered packages had in their signatures.
//
// Deprecated: use weir/node/auth/callout.
package callout

import "weir/node/auth/callout"

type (
	// Server is the server's side of the authorization callout.
	Server = callout.Server
	// Request is one request to the authorization service.
	Request = callout.Request
)
