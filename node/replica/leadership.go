package replica

import (
	"go.etcd.io/raft/v3"

	"weir/spec/assert"
)

// Tick advances the replica's clock by one heartbeat interval. It does nothing while the replica is quiesced or leads alone.
func (r *Replica) Tick(sink Sink) {
	if r.members.soleVoter && !r.leader && r.node.BasicStatus().RaftState == raft.StateFollower {
		r.Campaign(sink)
		return
	}
	if r.broken != nil || r.quiesced || r.members.sole {
		return
	}
	r.tickRaft()
	if r.Reads.tick() {
		// The current time is unknown here, so the lease must not be used: after a long pause it would still look valid.
		r.startReadRound(r.Reads.roundStart, sink)
	}
	r.Proposals.tick()
	r.renewTransfer()
	r.transfer.tick(r.node, r.config.ElectionTicks)
	r.Advance(sink)
	r.writer.tick()
	if r.leader {
		r.retrySnapshots()
		r.tickReturning()
		r.compactLog()
	}
}

// Stalled reports whether writes have been pending for StalledElections, and none has completed. The owner should then Transfer the
// leadership: a leader applies only what it has synced itself, and its heartbeats keep the others from electing one that can.
func (r *Replica) Stalled() bool { return r.writer.stalled(r.config.ElectionTicks) }

// futileTermsMax is the number of terms without a commit after which a leaderless replica backs off.
const futileTermsMax = 3

// backsOff reports whether this tick is withheld from Raft. Votes are synced before they count, so if a sync outlasts the timeout, each
// election is overtaken by the next. After futile terms the timeout is therefore twice as long, and does not run during a sync.
func (r *Replica) backsOff() bool {
	futile := r.leaderID == 0 && r.term > r.Applied().Term+futileTermsMax
	r.skippedTick = futile && (!r.skippedTick || len(r.writer.pending) > 0)
	return r.skippedTick
}

func (r *Replica) tickRaft() {
	r.Reads.lease.tick(r.config.ElectionTicks)
	if r.backsOff() {
		return
	}
	if r.electionTimeout != nil {
		role := Follower
		switch {
		case r.leader:
			role = Leader
		case r.leaderID == 0:
			role = Candidate
		}
		*r.electionTimeout = r.config.Pin(r.term, role)
	}
	r.node.Tick()
}

// Campaign starts an election without waiting for the election timeout. It does nothing if that could violate a leader's lease.
func (r *Replica) Campaign(sink Sink) {
	if r.broken != nil || r.leader || r.Reads.mayHavePromised() || r.Reads.grantsLeases() && r.leaderID != 0 {
		return
	}
	r.Wake(sink)
	if r.members.soleVoter {
		r.campaignIfSoleVoter()
		r.Advance(sink)
		return
	}

	if r.Rescue.Active() {
		r.skipForgottenTerms() // it may need no other vote
	}
	if err := r.node.Campaign(); err == nil {
		r.Advance(sink)
	}
}

// campaignIfSoleVoter starts an election if this follower is the only voter: at startup, or after the leader has removed itself.
func (r *Replica) campaignIfSoleVoter() {
	if !r.started || !r.members.soleVoter || r.leader || r.broken != nil || r.node.HasReady() {
		return
	}
	if r.node.BasicStatus().RaftState != raft.StateFollower {
		return
	}
	if !r.electable(r.Last()) {
		return
	}
	r.skipForgottenTerms()
	if err := r.node.Campaign(); err != nil {
		assert.Unreachable("a single voter cannot campaign: " + err.Error())
	}
}

// ForgetLeader tells a follower that its leader is down, so that it grants votes without waiting for the election timeout. It does
// nothing if leases are enabled.
func (r *Replica) ForgetLeader(sink Sink) {
	if r.broken != nil || r.leader || r.leaderID == 0 || r.config.LeaseNanos > 0 {
		return
	}
	r.Wake(sink)
	if err := r.node.ForgetLeader(); err == nil {
		r.Advance(sink)
	}
}

// leaderTransfer is a leadership transfer in progress. Raft drops proposals during a transfer, so the leader first proposes the
// commands that it has accepted. The successor then commits them.
type leaderTransfer struct {
	successor uint64 // 0 if there is no transfer
	started   bool   // Raft has been told
	hurried   bool   // see HurryTransfer
	ticks     int
	// grace is the number of ticks for which the last MsgTimeoutNow may still depose this leader. Raft's own timeout began earlier, and
	// commands that were accepted in between would be dropped.
	grace int

	attempts uint64 // how often Raft has been told
	match    uint64 // of the successor, when the last attempt began
}

// transferAttemptsMax bounds the election timeouts that a successor gets to catch up. Publishes wait meanwhile, and must not expire.
const transferAttemptsMax = 3

// tick ends a transfer that Raft has aborted, or that could not start within an election timeout.
func (t *leaderTransfer) tick(node *raft.RawNode, electionTicks int) {
	if t.successor == 0 {
		return
	}
	t.ticks++
	if t.grace--; t.grace > 0 {
		return
	}
	if t.started && node.BasicStatus().LeadTransferee == raft.None || !t.started && t.ticks > electionTicks {
		*t = leaderTransfer{}
	}
}

// Transferring reports whether a leadership transfer is in progress. Commands that are added now are dropped if it succeeds.
func (r *Replica) Transferring() bool { return r.transfer.successor != 0 }

// Transfer starts a leadership transfer, which takes at most five election timeouts. It returns false unless this replica is the
// leader and the target is another voter.
func (r *Replica) Transfer(to uint64, sink Sink) bool {
	m, ok := r.Member(to)
	if !r.IsLeader() || !ok || m.Learner || to == r.config.ID {
		return false
	}
	r.Wake(sink)
	r.Reads.lease.revoke(r.term) // even if the transfer fails, its MsgTimeoutNow may still arrive
	r.transfer = leaderTransfer{successor: to}
	r.continueTransfer(sink)
	return true
}

// HurryTransfer keeps the transfer in progress from waiting for this replica's disk before it proposes the remaining commands.
func (r *Replica) HurryTransfer() { r.transfer.hurried = r.Transferring() }

// continueTransfer passes a requested transfer to Raft once all commands are proposed. A leader whose disk stalled before it
// could serve cannot propose any, and does not wait.
func (r *Replica) continueTransfer(sink Sink) {
	if !r.Transferring() || r.transfer.started || r.Proposals.unproposed() && (r.serving || !r.writer.stalled(r.config.ElectionTicks)) {
		return
	}

	// Only this leader has the requests for its deliveries. If the successor committed them, their messages would wait out the ack wait.
	patient := !r.transfer.hurried && !r.writer.stalled(r.config.ElectionTicks) && r.transfer.ticks < r.config.ElectionTicks/2
	if r.broken != nil || patient && r.Proposals.delivering() {
		return
	}

	r.transfer.started = true
	r.attemptTransfer()
	r.Advance(sink)
}

func (r *Replica) attemptTransfer() {
	t := &r.transfer
	progress, _ := r.Progress(t.successor)
	t.match = progress.Match
	t.attempts++
	r.node.TransferLeader(t.successor)
}

// renewTransfer repeats a transfer that Raft has aborted, if the successor at its pace catches up within the remaining attempts. Raft
// allows one election timeout, and the backlog of a busy leader takes longer to cross a thin route.
func (r *Replica) renewTransfer() {
	t := &r.transfer
	if aborted := t.started && r.node.BasicStatus().LeadTransferee == raft.None; !aborted {
		return
	}

	progress, _ := r.Progress(t.successor)
	if catchingUp := t.match < progress.Match && progress.Match < r.last; !catchingUp {
		return
	}

	gained, missing := progress.Match-t.match, r.last-progress.Match
	if missing <= gained*(transferAttemptsMax-t.attempts) {
		r.attemptTransfer()
	}
}
