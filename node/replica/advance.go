package replica

import (
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/wal"
	"weir/node/event"
	"weir/node/replica/internal/raftlog"
	"weir/spec/assert"
)

// Dirty reports whether Flush has work: commands to propose, or reads that need a round.
func (r *Replica) Dirty() bool { return r.Proposals.unproposed() || r.Reads.needRound() }

// Flush starts a round for pending reads, and proposes pending commands unless group commit holds them back. It reports whether it
// did either. Commands wait on a replica that is about to lead, and are dropped if another replica may be the leader.
func (r *Replica) Flush(now event.Time, sink Sink) bool {
	if r.broken != nil || !r.Dirty() {
		return false
	}
	if now.Mono >= r.Proposals.pausedUntil {
		r.Proposals.pausedUntil = 0
	}
	reading := r.FlushReads(now, sink)
	if !r.leader && !r.members.soleVoter {
		r.Proposals.stepDown(r.ledTerm, func(b *Batch) { sink.ProposalDropped(r, b) })
	}
	// A leader that leaves because of its disk does not wait for that disk: the successor commits what it proposes now.
	slowDisk := r.transfer.hurried || r.writer.stalled(r.config.ElectionTicks)
	leaving := r.Transferring() && slowDisk && r.Proposals.unproposed()
	if !r.serving || !leaving && (r.writer.saturated() || !r.Proposals.due(r.writer.newest(), now.Mono)) {
		return reading
	}
	r.Wake(sink)
	now.Wall = max(now.Wall, r.applier.machine.LastTime()+1) // an earlier leader's clock may have been ahead
	r.Proposals.announce()
	r.beginBypass()
	proposed := r.Proposals.submit(now, leaving, r.propose)
	r.Advance(sink)
	return reading || proposed
}

// Syncing returns the token of the batch that the disk of a sole voter is syncing, if no other batch is closed, and otherwise 0. A small
// command is then durable no sooner than one that is proposed in the step in which that batch is applied.
func (r *Replica) Syncing() uint64 {
	p := &r.Proposals
	alone := len(p.closed) == 1 && p.proposed == 1
	if !r.members.soleVoter || !alone || !p.commitDelay.Begun(r.writer.newest()) {
		return 0
	}
	return p.closed[0].token
}

// FlushReads is the part of Flush that starts a round for pending reads. It reports whether there were any.
func (r *Replica) FlushReads(now event.Time, sink Sink) bool {
	if r.broken != nil || !r.Reads.needRound() {
		return false
	}

	r.Wake(sink)
	if !r.Reads.answerByLease(now) {
		r.startReadRound(now, sink)
	}
	return true
}

// GatherUntil returns the monotonic time at which Flush must be called for messages that group commit or MarkSlow holds back, or 0.
func (r *Replica) GatherUntil() int64 {
	if until := r.Proposals.pausedUntil; until != 0 {
		return until
	}
	if open := r.Proposals.open; open == nil || open.messages == 0 || !r.serving || r.writer.saturated() {
		return 0
	}
	if r.Proposals.WaitsForRoom() {
		return 0
	}
	return r.Proposals.commitDelay.Deadline()
}

// startReadRound asks Raft for a read index. now may lie in the past, which only shortens the resulting lease.
func (r *Replica) startReadRound(now event.Time, sink Sink) {
	context := r.Reads.nextRound(now)
	r.node.ReadIndex(context)
	r.Advance(sink)
}

// Advance processes everything that Raft has ready: it sends messages, submits writes and applies committed entries.
func (r *Replica) Advance(sink Sink) {
	if r.advancing {
		return // called from the sink: the outer call must finish its Ready first, and then continues
	}
	r.advancing = true
	if len(r.applier.queue) > 0 {
		r.apply(sink)
		r.campaignIfSoleVoter()
	}
	for r.broken == nil && r.hasReady() {
		if r.bypass.active {
			r.advanceBypass(sink)
			continue
		}

		ready := r.node.Ready()
		r.Proposals.restoreWithheld(ready.Entries)
		if ready.HardState != nil {
			assert.True(ready.HardState.GetCommit() >= r.commit, "the commit index does not go back", ready.HardState.GetCommit(), r.commit)
			r.term, r.commit = ready.HardState.GetTerm(), ready.HardState.GetCommit()
		}
		if ready.SoftState != nil {
			r.changeRole(ready.SoftState, sink)
		}
		for i := range ready.ReadStates {
			r.Reads.confirm(&ready.ReadStates[i])
		}
		for _, m := range ready.Messages {
			switch m.GetTo() {
			case raft.LocalAppendThread:
				r.persist(m, sink)
			case raft.LocalApplyThread:
				r.applier.enqueue(committed{m.Entries, m.Responses})
				r.apply(sink)
			default:
				if m.GetType() != pb.MsgVote || !r.writer.deferElection(m) {
					r.send(m, sink)
				}
			}
		}
		r.Reads.answerReady()
		r.campaignIfSoleVoter()
	}
	r.advancing = false
	r.continueTransfer(sink)
}

// changeRole handles a change of this replica's role or of the known leader.
func (r *Replica) changeRole(state *raft.SoftState, sink Sink) {
	was, known := r.leader, r.leaderID
	r.leader, r.leaderID = state.RaftState == raft.StateLeader, state.Lead
	if !was && r.leader {
		r.members.settledBy = r.last + 1 // the empty entry that starts the term
		r.ledTerm = r.term
		r.leaderCommit = 0
		r.Proposals.pace = pace{}
	}
	if was && !r.leader {
		if r.transfer.grace > 0 {
			r.Proposals.handOver()
		}
		r.serving, r.transfer = false, leaderTransfer{}
		r.Proposals.stepDown(r.ledTerm, func(b *Batch) { sink.ProposalDropped(r, b) })
		r.Reads.stepDown()
	}
	if r.leaderID != known {
		r.Reads.retry()
	}
	if was != r.leader || r.leaderID != known {
		sink.Role(r)
	}
}

// persist handles a MsgStorageAppend. Raft requires that its responses are delivered in order, after the write is durable.
func (r *Replica) persist(m *pb.Message, sink Sink) {
	r.Proposals.noteEntries(m.Entries)
	mustSync := r.writer.updateHardState(m) || len(m.Entries) > 0 || m.Snapshot != nil
	if n := len(m.Entries); n > 0 {
		r.last = m.Entries[n-1].GetIndex()
		r.members.noteAppended(m.Entries)
	}
	if !mustSync || r.config.Volatile {
		// A new commit index needs no write of its own, but its responses must not overtake earlier ones.
		if !r.writer.deferResponses(m.Responses) {
			r.log.Append(m.Entries)
			r.respond(m.Responses, sink)
		}
		return
	}
	var w wal.Write
	if m.Snapshot != nil {
		w = r.restartLog(m, sink)
	} else {
		w = r.writer.write()
	}
	w.Entries = make([]wal.Entry, len(m.Entries))
	for i, e := range m.Entries {
		w.Entries[i] = raftlog.ToWAL(e)
	}
	r.writer.submit(w, pendingAppend{entries: m.Entries, snapshot: m.Snapshot, responses: m.Responses})
	r.releaseWrites(sink)
}

// Persisted reports that all writes up to and including the one with the given ticket are durable.
func (r *Replica) Persisted(ticket event.Ticket, sink Sink) {
	r.Proposals.commitDelay.Synced()
	done := 0
	for ; done < len(r.writer.pending) && r.writer.pending[done].ticket <= ticket; done++ {
		f := &r.writer.pending[done]
		if f.snapshot != nil {
			r.log.Reset(markOf(f.snapshot))
		}
		r.log.Append(f.entries)
		if f.commitsMembers {
			r.members.unsynced--
		}
		r.respond(f.responses, sink)
	}
	r.writer.stalledTicks = 0
	r.writer.released.noteDurable(r.writer.pending[:done])
	r.writer.pending = slices.Delete(r.writer.pending, 0, done)
	r.releaseWrites(sink)
	r.Advance(sink)
}

// respond delivers messages that had to wait until entries were durable or applied.
func (r *Replica) respond(responses []*pb.Message, sink Sink) {
	for _, m := range responses {
		if m.GetTo() == r.config.ID {
			_ = r.node.Step(m) // fails only if this replica has been removed since
		} else {
			r.send(m, sink)
		}
	}
}
