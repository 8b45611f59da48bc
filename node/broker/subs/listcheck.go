package subs

// ListCheck says whether the leader that has sent a consumer's delivery holds the clients of this account to their allow lists; see
// readrules.Listed. If it does not, it goes on delivering, and the client gets no error. A server that withheld those deliveries would only
// use up their attempts. The values are part of the protocol between servers.
type ListCheck uint8

const (
	// ListChecked is the zero value. For a consumer of this cluster and account, the cluster version decides.
	ListChecked ListCheck = iota
	// ListOnTrial is for another Weir cluster whose upgrade is not finalized, and for what has come over the link of a peer that runs 0.14.0.
	ListOnTrial
	// ListIgnored is for another account, for nats-server, and for an earlier release beyond a leaf connection.
	ListIgnored
)
