package replica

import (
	"slices"

	"weir/node/replica/internal/groupcommit"
	"weir/spec/assert"
)

// Audit asserts the invariants of the replica, and recounts what its parts keep count of. Simulations and tests call it between two steps.
// A production server does not, because a failed assertion would end it.
func (r *Replica) Audit() {
	if r.Dirty() && r.AwaitsDisk() && !r.writer.saturated() {
		// This case of group commit neither reads the time nor begins a wait.
		assert.True(r.Proposals.decide(r.writer.newest(), 0) == groupcommit.Hold, "a replica that awaits the disk would propose nothing")
	}
	if r.broken != nil {
		return // it may have stopped in the middle of a Ready
	}

	assert.True(r.applier.raftIndex <= r.commit, "only committed entries are applied", r.applier.raftIndex, r.commit)
	assert.True(r.commit <= r.last, "the log has the committed entries", r.commit, r.last)
	if r.serving {
		assert.True(r.leader, "a serving replica leads", r.term)
		assert.True(r.applier.term == r.term, "a serving replica has applied an entry of its term", r.applier.term, r.term)
	}

	unsynced := 0
	for _, write := range r.writer.pending {
		if write.commitsMembers {
			unsynced++
		}
	}
	assert.True(r.members.unsynced == unsynced, "the pending commits of members are counted", uint64(r.members.unsynced), uint64(unsynced))

	r.auditBypass()
	r.Proposals.audit()
	r.Reads.audit()
	r.Checkpoints.audit()
}

func (r *Replica) auditBypass() {
	if !r.node.bypassed() {
		return
	}

	assert.True(r.serving && r.members.sole, "only the leader of a group of one bypasses Raft", r.term)
	// Nobody collects a Ready during the bypass, so the work that a message has caused is still there.
	assert.True(!r.node.raw.HasReady(), "Raft stands still during the bypass", r.term)
}

func (p *Proposals) audit() {
	bytes, storing := 0, uint64(0)
	if p.open != nil {
		bytes, storing = p.open.bytes(), p.open.storing
	}
	for _, b := range p.closed {
		bytes += b.bytes()
		storing += b.storing
	}
	for _, b := range p.late {
		bytes += b.bytes()
	}

	assert.True(p.bytes == bytes, "the memory of all batches is counted", uint64(p.bytes), uint64(bytes))
	assert.True(p.storing == storing, "the messages of open and closed batches are counted", p.storing, storing)
}

func (q *Reads) audit() {
	unassigned := 0
	for _, rd := range q.queue {
		if !rd.confirmed && rd.round == 0 {
			unassigned++
		}
	}
	assert.True(q.unassigned == unassigned, "the reads without a round are counted", uint64(q.unassigned), uint64(unassigned))

	// After other progress than the examined one, the next Ready leads to a search.
	if now := q.progress(); now == q.examined && !q.awaitsOwnTerm() {
		overlooked := slices.ContainsFunc(q.queue, func(rd read) bool { return q.isReady(&rd, now) })
		assert.True(!overlooked, "no ready read counts as examined", now.resolved, now.applied)
	}
}

func (c *Checkpoints) audit() {
	assert.True(c.unanswered == 0 || c.unanswered == 1, "Take alternates with Saved or Failed", uint64(c.unanswered))
	assert.True(!c.whole || c.unsavedBytes > 0, "a full checkpoint stays due until it is taken")

	// The owner skips a checkpoint if nothing is unsaved. A leader could then never offer a snapshot from which its log continues.
	if noneToCome := c.unsavedBytes == 0 && c.unanswered == 0; noneToCome && !c.config.Volatile {
		assert.True(c.saved.mark.Index == c.applier.index(), "a state with nothing unsaved can be offered", c.saved.mark.Index, c.applier.index())
	}

	if omitsMembers := c.taken.mark.Index > 0 && !c.takenMembers && !c.takenWhole; omitsMembers && c.saved.mark.Index > 0 {
		assert.True(slices.Equal(c.taken.members, c.saved.members), "a checkpoint omits only members that are saved", c.taken.mark.Index)
	}
}
