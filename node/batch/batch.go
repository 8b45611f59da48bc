// Package batch keeps the names that offered packages had in their signatures.
//
// Deprecated: use weir/node/jetstream.
package batch

import "weir/node/jetstream"

// Limits bound the batches of a server. Zero fields mean the defaults.
type Limits = jetstream.BatchLimits
