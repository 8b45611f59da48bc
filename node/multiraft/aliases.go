package multiraft

import (
	"weir/node/multiraft/internal/journal"
	"weir/node/multiraft/internal/quota"
)

// Journal is the write-ahead log that all groups share.
type Journal = journal.Journal

// Oversized is the error for a command that does not fit into a log entry.
var Oversized = quota.Oversized
