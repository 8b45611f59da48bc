// Package view keeps the names that offered packages had in their signatures.
//
// Deprecated: use weir/node/monitor/collector.
package view

import "weir/node/monitor/collector"

type (
	// Query is a monitoring request on $SYS with the address of its answer.
	Query = collector.Query
	// View observes a running server.
	View = collector.Collector
)
