package jsapi

// META.RESCUE.PLAN tells what has lost its majority. Any server answers it, also without a leader, and nothing changes. nats-server does
// not have it.

// TypeRescuePlan is the type of a RescuePlanResponse.
const TypeRescuePlan = "io.weir.api.v1.rescue_plan_response"

// RescuePlanRequest is the body of META.RESCUE.PLAN.
type RescuePlanRequest struct {
	// Offset is the Next of the previous page.
	Offset int `json:"offset,omitempty"`
}

// RescuePlanResponse answers META.RESCUE.PLAN.
type RescuePlanResponse struct {
	Response
	RescuePlan
	// Next is the offset of the next page of Streams, or 0 on the last.
	Next int `json:"next,omitempty"`
}

// RescuePlan describes a cluster as one of its servers sees it.
type RescuePlan struct {
	// CatalogLeader is set if the catalog has a leader. Voters counts the catalog's voters, and Survivors names those that are reachable.
	CatalogLeader bool     `json:"catalog_leader"`
	Voters        int      `json:"voters"`
	Survivors     []string `json:"survivors"`
	// Standbys names the reachable servers that follow the catalog without a vote. They can rescue it too.
	Standbys []string `json:"standbys,omitempty"`
	// Majority says whether the Survivors can elect a leader. While votes change, their number does not tell. Releases before 0.15.0 omit it.
	Majority *bool `json:"majority,omitempty"`
	// Missing are the servers that cannot be reached, including former members.
	Missing []MissingServer `json:"missing,omitempty"`
	// Disagreeing names the reachable servers that reach a different set of servers, or that do not answer. If there are any, a missing
	// server may be running. They are asked only for the last page, and only if the catalog has a leader and servers are missing.
	Disagreeing []string `json:"disagreeing,omitempty"`
	// Streams are those that are not healthy.
	Streams []ImpairedStream `json:"streams,omitempty"`
}

// MissingServer is a server that cannot be reached.
type MissingServer struct {
	Name string `json:"name"`
	// ID is the short id, which tells the server from a successor of the same name.
	ID string `json:"id"`
	// Removed is set if it is no longer a member. Gone is set if, besides, a rescue has given it up or another server has taken its name.
	Removed bool `json:"removed,omitempty"`
	Gone    bool `json:"gone,omitempty"`
}

// ImpairedStream is a stream that is unavailable, or has too few replicas.
type ImpairedStream struct {
	Account string     `json:"account"`
	Stream  string     `json:"stream"`
	State   Impairment `json:"state"`
	// Missing has the ids of the missing servers that hold a replica.
	Missing []string `json:"missing,omitempty"`
	// Replicas is how many the stream asks for, and Reachable how many are placed on reachable servers.
	Replicas  int `json:"replicas"`
	Reachable int `json:"reachable"`
	// Survivors describes the reachable replicas of a stream in the state NoMajority, as far as their servers can tell.
	Survivors []SurvivingReplica `json:"survivors,omitempty"`
}

// SurvivingReplica says how far a replica has applied its log.
type SurvivingReplica struct {
	Server   string `json:"server"`
	LastSeq  uint64 `json:"last_seq"`
	LastTime Time   `json:"last_ts"`
	// Unapplied counts the later entries of the log, which the replica does not know to be committed. A rescue from it keeps them too.
	Unapplied uint64 `json:"unapplied,omitempty"`
}

// Impairment is what is wrong with a stream.
type Impairment string

// The impairments, the worst first.
const (
	// NoReplica means that no reachable server has the stream's data.
	NoReplica Impairment = "no_replica"
	// NoMajority means that the stream needs a rescue to continue without the missing servers.
	NoMajority Impairment = "no_majority"
	// FewReplicas means that the stream works.
	FewReplicas Impairment = "few_replicas"
)
