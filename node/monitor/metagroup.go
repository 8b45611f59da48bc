package monitor

import (
	"errors"

	"weir/model/jsapi"
)

// Cluster is a server's view of its cluster.
type Cluster struct {
	// Name is the cluster name.
	Name string
	// ActiveServers counts the reachable servers, including this one.
	ActiveServers int
	// Peers describes the sessions with the other servers, by server name.
	Peers map[string]Peer
	// ClientURLs are the client addresses that the cluster advertises.
	ClientURLs []string
	// WebURLs are the advertised WebSocket addresses.
	WebURLs []string
	// Clock describes how this server's clock deviates from the majority; "" if it does not.
	Clock string
	// Meta is the catalog's Raft group; nil without JetStream.
	Meta *MetaGroup
	// Placement is the spread of the replicas, with drains and rebalances; nil without JetStream or Want.Placement.
	Placement *jsapi.PlacementReport
}

// MetaGroup is the Raft group of the catalog as one of its members sees it. Sizes are bytes, times unix nanoseconds.
type MetaGroup struct {
	// Leader is the name of the server that leads it, Peer its short id; "" when none is known.
	Leader, Peer string
	// Leading reports that this server is the leader.
	Leading bool
	// Replicas are the other members. A follower calls only its leader current, since it does not know the progress of the rest.
	Replicas []*jsapi.PeerInfo
	// Size is the number of voters, and Quorum a majority of them.
	Size, Quorum int
	// Pending counts entries that are committed and not yet applied here.
	Pending uint64
	// UnsavedEntries and UnsavedBytes measure the log since the last checkpoint, which was written at SavedNanos and took SaveNanos.
	UnsavedEntries, UnsavedBytes uint64
	SavedNanos, SaveNanos        int64
	// Behind explains why this replica is not current; "" if it is. BehindKind classifies that.
	Behind     string
	BehindKind ProblemKind
	// Unsaved explains why checkpoints fail; "" if they succeed. DiskFull is set if they do for lack of space.
	Unsaved  string
	DiskFull bool
	// Removed reports that this server has been removed from the cluster.
	Removed bool
	// Split explains that the other servers have another catalog; "" if they do not.
	Split string
	// Awaited says what this server is waiting for while it has no catalog; "" otherwise.
	Awaited string
}

// metaCluster is the JSON form of MetaGroup.
type metaCluster struct {
	Name            string            `json:"name,omitempty"`
	Leader          string            `json:"leader,omitempty"`
	Peer            string            `json:"peer,omitempty"`
	Replicas        []*jsapi.PeerInfo `json:"replicas,omitempty"`
	Size            int               `json:"cluster_size"`
	Quorum          int               `json:"quorum_needed"`
	Pending         uint64            `json:"pending"`
	PendingRequests int               `json:"pending_requests"`
	PendingInfos    int               `json:"pending_infos"`
	Snapshot        *metaSnapshot     `json:"snapshot"`
}

type metaSnapshot struct {
	PendingEntries uint64     `json:"pending_entries"`
	PendingSize    uint64     `json:"pending_size"`
	LastTime       jsapi.Time `json:"last_time"`
	LastDuration   int64      `json:"last_duration"`
}

// meta describes the group of the catalog; nil outside of clusters.
func (s *Snapshot) meta() *metaCluster {
	if s.Cluster == nil || s.Cluster.Meta == nil {
		return nil
	}
	m := s.Cluster.Meta
	return &metaCluster{
		Name: s.Cluster.Name, Leader: m.Leader, Peer: m.Peer, Replicas: m.Replicas, Size: m.Size, Quorum: m.Quorum, Pending: m.Pending,
		Snapshot: &metaSnapshot{m.UnsavedEntries, m.UnsavedBytes, jsapi.Time(m.SavedNanos), m.SaveNanos},
	}
}

// leads reports whether the server leads the catalog. A standalone server always does.
func (s *Snapshot) leads() bool {
	return s.Cluster == nil || s.Cluster.Meta != nil && s.Cluster.Meta.Leading
}

// activeServers returns the number of servers that respond to a PING request.
func (s *Snapshot) activeServers() int {
	if s.Cluster == nil {
		return 1
	}
	return s.Cluster.ActiveServers
}

// webURLs returns the advertised WebSocket addresses.
func (s *Snapshot) webURLs() []string {
	if s.Cluster == nil {
		return nil
	}
	return s.Cluster.WebURLs
}

// connectURLs returns the advertised client addresses.
func (s *Snapshot) connectURLs() []string {
	if s.Cluster == nil {
		return nil
	}
	return s.Cluster.ClientURLs
}

// errNotLeader refuses a request that is meant for the leader of the catalog only.
var errNotLeader = errors.New("filtered response: not leader")
