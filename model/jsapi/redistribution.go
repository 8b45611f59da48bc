package jsapi

// The requests of this file are Weir's own: SERVER.DRAIN, SERVER.UNDRAIN, META.REBALANCE.START, META.REBALANCE.CANCEL and META.PLACEMENT.

// TypePlacement is the type of a PlacementResponse.
const TypePlacement = "io.weir.api.v1.placement_response"

// DrainRequest is the body of SERVER.DRAIN.
type DrainRequest struct {
	ServerRequest
	Throttle
}

// Throttle is the optional body of META.REBALANCE.START.
type Throttle struct {
	// MaxMoves, unless 0, sets how many replicas drains and a rebalance move at the same time.
	MaxMoves int `json:"max_moves,omitempty"`
}

// PlacementResponse answers all these requests.
type PlacementResponse struct {
	Response
	*PlacementReport
}

// PlacementReport says where the replicas of a cluster are, and which of them move.
type PlacementReport struct {
	// Servers are the members in the order in which they joined.
	Servers []ServerPlacement `json:"servers"`
	// MaxMoves is the throttle of drains and rebalances.
	MaxMoves int `json:"max_moves"`
	// Rebalance is the latest one; nil if there has been none.
	Rebalance *RebalanceInfo `json:"rebalance,omitempty"`
	// Moving counts the streams whose replicas are changing for any reason, and Moves lists the first of them.
	Moving int          `json:"moving"`
	Moves  []StreamMove `json:"moves,omitempty"`
	// Stuck lists those of the first replicas on draining or evacuated servers that cannot move now.
	Stuck []StuckReplica `json:"stuck,omitempty"`
	// Abandoned lists the latest moves that were given up, the newest first. The next request for a drain or a rebalance empties it.
	Abandoned []AbandonedMove `json:"abandoned,omitempty"`
}

// ServerPlacement is one server of a PlacementReport. It is empty when Replicas and Leaving are both 0.
type ServerPlacement struct {
	Name    string `json:"name"`
	Peer    string `json:"peer"`
	Offline bool   `json:"offline,omitempty"`
	// Drain is "draining", "evacuated" or empty.
	Drain string `json:"drain,omitempty"`
	// Replicas counts those that are placed on it, and Leaving those that it keeps until their streams have arrived elsewhere.
	Replicas int `json:"replicas"`
	Leaving  int `json:"leaving"`
	// NearlyFull says that its streams take most of a storage limit, or of what its disk can hold.
	NearlyFull bool `json:"nearly_full,omitempty"`
}

// RebalanceInfo is the progress of a rebalance.
type RebalanceInfo struct {
	// State is one of the Rebalance constants.
	State   string `json:"state"`
	Started Time   `json:"started"`
	Ended   *Time  `json:"ended,omitempty"`
	// Moved counts the replicas that have arrived. Remaining estimates those that have yet to begin their move.
	Moved     int `json:"moved"`
	Remaining int `json:"remaining"`
	// WaitsFor names the offline servers without which it does not finish.
	WaitsFor []string `json:"waits_for,omitempty"`
}

// The values of RebalanceInfo.State.
const (
	RebalanceRunning   = "running"
	RebalanceFinished  = "finished"
	RebalanceCancelled = "cancelled"
)

// StreamMove is a stream whose replicas are changing.
type StreamMove struct {
	Account string `json:"account"`
	Stream  string `json:"stream"`
	// From names the servers that it leaves. To names those that it moves to, or all that it will have if the change is not a move.
	From []string `json:"from,omitempty"`
	To   []string `json:"to,omitempty"`
	// Reason is MoveForDrain, MoveForRebalance or empty.
	Reason string `json:"reason,omitempty"`
}

// The values of StreamMove.Reason.
const (
	MoveForDrain     = "drain"
	MoveForRebalance = "rebalance"
)

// StuckReplica is a replica that cannot leave a server.
type StuckReplica struct {
	Account string `json:"account"`
	Stream  string `json:"stream"`
	Server  string `json:"server"`
	Reason  string `json:"reason"`
}

// AbandonedMove is a move that was given up, because the stream did not fit on the server.
type AbandonedMove struct {
	Account string `json:"account"`
	Stream  string `json:"stream"`
	Server  string `json:"server"`
	Time    Time   `json:"time"`
}
