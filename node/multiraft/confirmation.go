package multiraft

import (
	"encoding/binary"

	"weir/model/fields"
	"weir/node/replica"
	"weir/spec/ident"
)

// A follower can confirm the read that it forwards; node/replica/confirmation.go says why that is safe. This file carries confirmations
// between servers. On the wire, a confirmation is the follower's Raft id and its term, as uvarints.

// ForwardedReads lets the simulator follow a read with a confirmation from the follower to the leader. The reply subject identifies the
// request.
type ForwardedReads interface {
	// ReadForwarded is called when a follower confirms a read.
	ReadForwarded(follower *replica.Replica, reply string)
	// ReadArrived is called on the leader, directly before Config.Reads is called for that read.
	ReadArrived(leader *replica.Replica, reply string)
}

// ClientRead describes a request that waits at a ClientReadBarrier.
type ClientRead struct {
	Scope replica.Scope
	// Confirmation has come with this very request, or is zero. Reply is the request's reply subject.
	Confirmation replica.Confirmation
	Reply        []byte
}

// AppendConfirmation appends the local replica's confirmation for a read that now leaves for the leader. It appends nothing if there is no
// replica that can give one.
func (gs *Groups) AppendConfirmation(dst []byte, id ident.Group, leader ident.Server, reply []byte) []byte {
	r := gs.replicaInTouch(id, leader)
	if r == nil {
		return dst
	}
	c, ok := r.Confirm()
	if !ok {
		return dst
	}

	gs.confirmations++
	if observer := gs.config.ForwardedReads; observer != nil {
		observer.ReadForwarded(r, string(reply))
	}
	dst = binary.AppendUvarint(dst, c.Replica)
	return binary.AppendUvarint(dst, c.Term)
}

// ParseConfirmation decodes what another server has sent with a request for a group. It returns zero, so that the read takes a round,
// unless data is a confirmation by that server's member of the group.
func (gs *Groups) ParseConfirmation(data []byte, id ident.Group, from ident.Server) replica.Confirmation {
	if len(data) == 0 {
		return replica.Confirmation{}
	}

	in := fields.NewReader(data)
	c := replica.Confirmation{Group: id, Replica: in.Uvarint(), Term: in.Uvarint()}
	r := gs.replicaInTouch(id, from)
	if in.Failed() || r == nil {
		return replica.Confirmation{}
	}
	if member, known := r.Member(c.Replica); !known || member.Server != from {
		return replica.Confirmation{}
	}
	gs.confirmations++
	return c
}

// Confirmations counts the confirmations that this server has sent or received.
func (gs *Groups) Confirmations() uint64 { return gs.confirmations }

// replicaInTouch returns the local replica of a group if it exchanges heartbeats with a server, and nil otherwise. A confirmation stands in
// for a heartbeat and its response, so it must not count where receiveHeartbeats would drop those.
func (gs *Groups) replicaInTouch(id ident.Group, with ident.Server) *replica.Replica {
	g := gs.withReplica(id)
	if g == nil || g.Health.Stopped() || gs.volumes.Ignores(g.onVolume(), with) || gs.snapshots.Holds(id) {
		return nil
	}
	return g.Replica
}
