package jsapi

import "time"

// ClusterInfo describes the Raft group of a stream, a consumer or the catalog. RaftGroup, LeaderSince, SystemAcc and TrafficAcc are omitted
// for a group with one member.
type ClusterInfo struct {
	Name        string          `json:"name,omitempty"`
	RaftGroup   string          `json:"raft_group,omitempty"`
	Leader      string          `json:"leader,omitempty"`
	LeaderSince *Time           `json:"leader_since,omitempty"`
	SystemAcc   bool            `json:"system_account,omitempty"`
	TrafficAcc  string          `json:"traffic_account,omitempty"`
	Replicas    []*PeerInfo     `json:"replicas,omitempty"`
	Desired     *DesiredCluster `json:"desired,omitempty"`
}

// PeerInfo describes a follower. Active is the time since the last contact. Pending is set while it is joining or leaving.
type PeerInfo struct {
	Name    string        `json:"name"`
	Current bool          `json:"current"`
	Offline bool          `json:"offline,omitempty"`
	Active  time.Duration `json:"active"`
	Lag     uint64        `json:"lag,omitempty"`
	Peer    string        `json:"peer"`
	Pending bool          `json:"pending,omitempty"`
}

// DesiredCluster describes the target membership of a group during a migration.
type DesiredCluster struct {
	Created  Time           `json:"created"`
	Name     string         `json:"name,omitempty"`
	Replicas []*DesiredPeer `json:"replicas,omitempty"`
	Origin   *DesiredOrigin `json:"origin,omitempty"`
	Status   *DesiredStatus `json:"status,omitempty"`
}

// DesiredPeer is one server of a DesiredCluster.
type DesiredPeer struct {
	Name    string `json:"name"`
	Offline bool   `json:"offline,omitempty"`
	Peer    string `json:"peer"`
}

// DesiredOrigin is the stream's configuration before the migration.
type DesiredOrigin struct {
	Replicas  int              `json:"replicas"`
	Placement *Placement       `json:"placement,omitempty"`
	Retention *RetentionPolicy `json:"retention,omitempty"`
}

// DesiredStatus describes what a migration is waiting for. Type is one of the Migration constants.
type DesiredStatus struct {
	Description string `json:"description"`
	Type        string `json:"type"`
	Err         string `json:"err,omitempty"`
}

// The values of DesiredStatus.Type.
const (
	MigrationMeta        = "meta"
	MigrationMembership  = "membership"
	MigrationSnapshot    = "snapshot"
	MigrationCatchup     = "catchup"
	MigrationQuorum      = "quorum"
	MigrationBlocked     = "blocked"
	MigrationUnavailable = "unavailable"
)
