package replica

import pb "go.etcd.io/raft/v3/raftpb"

// An entry that the log cannot take holds up all later ones, even a purge. So messages are proposed only while the log has room for them.

// hasRoom reports whether b may be proposed after batches of that many bytes.
func (p *Proposals) hasRoom(b *Batch, proposed int) bool {
	return b.storing == 0 || p.config.Volatile || p.config.HasRoom == nil || p.config.HasRoom(proposed, p.bytes)
}

// WaitsForRoom reports whether Config.HasRoom holds back the next batch.
func (p *Proposals) WaitsForRoom() bool {
	next := p.open
	if p.proposed < len(p.closed) {
		next = p.closed[p.proposed]
	}
	return next != nil && !p.hasRoom(next, 0)
}

// DropWaiting drops the batches that are not proposed yet, once the leader's writes are durable; until then it does nothing. It ends the
// term, because the owner may count on every command of a term being applied. A sole voter is elected again at once.
func (r *Replica) DropWaiting(sink Sink) {
	if r.broken != nil || !r.leader || len(r.writer.pending) > 0 {
		return
	}
	r.Wake(sink)
	self := r.config.ID
	// Raft refuses the message only if this replica has been removed, and is about to step down anyway.
	_ = r.node.Step(&pb.Message{Type: pb.MsgHeartbeatResp.Enum(), From: &self, To: &self, Term: new(r.term + 1)})
	r.Advance(sink)
}
