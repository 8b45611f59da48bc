// Package exports keeps the names that offered packages had in their signatures.
//
// Deprecated: use weir/node/broker/exports.
package exports

import "weir/node/broker/exports"

type (
	// Account is what an account exports, imports and maps.
	Account = exports.Account
	// Export is a stream or a service that other accounts may import.
	Export = exports.Export
	// Import is the use of another account's export.
	Import = exports.Import
	// Kind tells streams from services.
	Kind = exports.Kind
	// Responses says how many responses a service sends to a request.
	Responses = exports.Responses
	// Latency asks for the latency of a service to be published.
	Latency = exports.Latency
	// Mapping rewrites the subjects of published messages.
	Mapping = exports.Mapping
	// Destination is one weighted result of a Mapping.
	Destination = exports.Destination
)

// The values of Kind and Responses.
const (
	Stream   = exports.Stream
	Service  = exports.Service
	Single   = exports.Single
	Streamed = exports.Streamed
	Chunked  = exports.Chunked
)
