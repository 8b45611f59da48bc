package multiraft

import (
	"weir/node/multiraft/internal/fetch"
	"weir/node/multiraft/internal/journal"
	"weir/node/multiraft/internal/quota"
)

// The bounds of the private parts, for the documentation of options and for tests of a whole server. Each is explained where it is defined.
const (
	FetchesMax       = fetch.Max
	StepBytesMax     = journal.StepBytesMax
	StalledBytesMax  = journal.StalledBytesMax
	ProposalBytesMax = quota.ProposalBytesMax
)
