package meta

import (
	"slices"

	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/ident"
)

// Replica is one member of a stream's Raft group.
type Replica struct {
	// ID is its Raft ID, which is never reused.
	ID uint64
	// Server is the id of the server.
	Server ident.Server
}

// Stream is a catalog entry. Values are immutable; a change replaces the whole entry.
type Stream struct {
	// Account and Name identify the stream; Name is unique in the account.
	Account, Name string
	// Group is the stream's Raft group. It also serves as the incarnation, since a recreated stream gets a new group.
	Group ident.Group
	// Created is the time of creation in Unix nanoseconds.
	Created int64
	// Version counts configurations, from 1.
	Version uint64
	// Config is the normalized configuration.
	Config *jsapi.StreamConfig
	// JSON is the canonical form of Config.
	JSON []byte

	// InitialJSON is the stream's initial configuration. A replica that replays the log from its start begins with it.
	InitialJSON []byte
	// InitialRules is the version of the rules that is in force before the first entry of the stream's log; 0 means rules.Base.
	InitialRules rules.Version
	// InitialReplicas are the group's initial voters.
	InitialReplicas []Replica
	// Replicas are the desired members, on distinct servers; the first is the preferred leader. There are fewer than configured if servers
	// are lacking, and none on a standalone server.
	Replicas []Replica
	// Former are the replicas that are leaving. Their servers keep them until the placement has converged.
	Former []Replica
	// Placement is the version of Replicas, from 1. Converged is the latest version that the group has reached.
	Placement, Converged uint64
	// Moving is set while a change of the configured placement has not converged.
	Moving bool
	// Undo is set while the latest change of Replicas is a move that can be cancelled.
	Undo *Undo
	// Arrival is set from the placement of new replicas until it has converged.
	Arrival *Arrival
}

// IsConverged reports whether the group has reached its desired membership.
func (s *Stream) IsConverged() bool { return s.Placement == s.Converged }

// Member returns the desired replica on a server.
func (s *Stream) Member(server ident.Server) (Replica, bool) { return replicaOn(s.Replicas, server) }

// FormerOn returns the leaving replica on a server.
func (s *Stream) FormerOn(server ident.Server) (Replica, bool) { return replicaOn(s.Former, server) }

// On returns the desired or leaving replica on a server.
func (s *Stream) On(server ident.Server) (Replica, bool) {
	if r, ok := s.Member(server); ok {
		return r, true
	}
	return s.FormerOn(server)
}

func replicaOn(replicas []Replica, server ident.Server) (Replica, bool) {
	for _, r := range replicas {
		if r.Server == server {
			return r, true
		}
	}
	return Replica{}, false
}

// without returns a copy of replicas that lacks the one on the server.
func without(replicas []Replica, server ident.Server) []Replica {
	return slices.DeleteFunc(slices.Clone(replicas), func(r Replica) bool { return r.Server == server })
}
