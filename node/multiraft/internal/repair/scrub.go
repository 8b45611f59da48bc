package repair

import (
	"errors"
	"time"

	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/node/event"
	"weir/spec/ident"
)

// ScrubNanos is the interval between calls of Scrub, which finds damage in cold data while other replicas still have it.
const ScrubNanos = int64(5e9)

// Each call of Scrub begins a turn, which goes on until it has read as much as a block of the default size. Smaller blocks therefore do not
// make a pass longer. A block counts as at least blockCostMin, because opening a file is work too.
const (
	turnBytes    = msgstore.BlockBytesDefault
	blockCostMin = 64 << 10
)

// After a pass without damage the scrub rests, in proportion to what it has read: an idle server then leaves its disk alone, and a store
// that costs nothing to verify is still verified often.
const (
	restPerMiB  = time.Minute
	longestRest = 6 * time.Hour
)

// scrub is the position of the background scan. It visits groups by id, and in each the blocks and then the checkpoint.
type scrub struct {
	group  ident.Group      // whose files are next
	after  msgstore.BlockID // the block of it that was verified last; 0: none
	doubt  bool             // this pass over the group has found damage, or has skipped blocks
	ticket event.Ticket     // of the verification under way; 0: there is none
	last   bool             // that verification is the last of its group
	of     ident.Group      // that group
	block  msgstore.BlockID // what it verifies, unless it is the last
	// suspect is a group that is scanned without pauses because a peer reported damage; 0: none.
	suspect ident.Group

	turnCost int // of the blocks in this turn

	bytes     int64 // of the blocks in this pass over all groups
	alerted   bool  // there was a sign of damage during this pass, or it has skipped blocks
	restUntil int64 // monotonic
}

// alert ends a rest, and has the next pass follow this one at once. Damage seldom comes alone, and a clean pass shows that it is gone.
func (s *scrub) alert() { s.alerted, s.restUntil = true, 0 }

// skip notes that blocks of the current group have not been verified. The pass then proves nothing about the group, and earns no rest.
func (s *scrub) skip() {
	s.doubt = true
	s.alert()
}

// endPass returns to the first group.
func (s *scrub) endPass(now int64) {
	if !s.alerted && s.bytes > 0 {
		s.restUntil = now + min(s.bytes>>20, int64(longestRest/restPerMiB))*int64(restPerMiB)
	}
	s.group, s.after, s.bytes, s.alerted = 0, 0, 0, false
}

// Suspect verifies a group at once, from its first block on.
func (r *Repairer) Suspect(group ident.Group) {
	if s := &r.scrub; s.suspect == 0 && r.env.NextOnDisk(group) == group {
		s.suspect, s.group, s.after = group, group, 0
		s.alert()
		r.Scrub()
	}
}

// Scrub begins a turn with the next block or checkpoint, unless a verification is in flight or the scrub rests.
func (r *Repairer) Scrub() {
	s := &r.scrub
	if s.ticket != 0 {
		return
	}
	next := r.env.NextOnDisk(s.group)
	if next == 0 {
		s.endPass(r.step.Mono)
		next = r.env.NextOnDisk(0)
	}
	if next == 0 {
		return
	}

	// A pass can take hours, so a catalog mismatch that no majority has decided is compared again at every step.
	h := r.groups[catalog]
	if r.config.DigestEvery != 0 && (next == catalog || h != nil && h.mismatch && r.env.Replica(catalog) != nil) {
		r.exchangeDigests(catalog) // memory can be corrupted too, also while the disk rests
	}
	if r.step.Mono < s.restUntil {
		return
	}

	s.turnCost = 0
	r.verifyNext(next)
}

// verifyNext submits the verification of the next block of a group, or else of its checkpoint.
func (r *Repairer) verifyNext(next ident.Group) {
	s := &r.scrub
	if next != s.group {
		s.group, s.after = next, 0
	}
	if s.after == 0 {
		s.doubt = false
	}
	var order msgstore.Scrub
	more := false
	if r.env.Verifiable(next) {
		order, more = r.env.NextBlock(next, s.after)
	} else {
		s.skip()
	}
	s.of, s.block, s.last = next, order.Block, !more
	if more {
		s.after = order.Block
		s.bytes += int64(order.Size)
		s.turnCost += max(order.Size, blockCostMin)
	} else {
		s.group, s.after = next+1, 0
	}
	s.ticket = r.env.Submit(event.Op{Kind: event.Scrub, Group: next, Snapshot: event.Snapshot{Scrub: order}})
}

// Scrubbed handles the result of a verification.
func (r *Repairer) Scrubbed(c *event.Completion) {
	s := &r.scrub
	s.ticket = 0
	switch {
	case c.Err == nil:
	case !s.last && r.env.Replica(s.of) != nil && !r.env.Verifiable(s.of):
		s.skip() // the block may have changed under the read
	case errors.Is(c.Err, msgstore.ErrUnwritten) && r.env.Replica(s.of) != nil:
		s.skip()
		r.env.Checkpoint(s.of) // it writes the block again while the cache still has it, or reports why it cannot
	case s.last || r.hasBlock(s.of, s.block): // a checkpoint may have removed the file of a block that left the index before it was read
		s.doubt = true
		r.Failed(s.of, c.Err)
	}
	if s.last && errors.Is(c.Err, wal.ErrCorrupt) && r.needsOwnCheckpoint(s.of) {
		r.env.ForceCheckpoint(s.of) // the state is whole in memory
	}
	if h := r.groups[s.of]; h != nil && s.last && !s.doubt {
		h.note(verified, nil) // the unreadable data was deleted, or the disk has recovered
	}
	switch s.suspect {
	case 0:
		// A checkpoint ends the turn, since its size is not known. So does a failure, which the next read might only repeat.
		if c.Err == nil && !s.last && s.turnCost < turnBytes && r.env.NextOnDisk(s.of) == s.of {
			r.verifyNext(s.of)
		}
	case s.group:
		r.Scrub()
	default:
		s.suspect = 0
	}
}

// needsOwnCheckpoint reports whether a corrupt checkpoint has to be replaced before a repair can bring the leader's.
func (r *Repairer) needsOwnCheckpoint(group ident.Group) bool {
	if r.env.Leads(group) {
		return true // perhaps no other replica has the state
	}

	// Under a memory limit the follower of a stream drops its state for the repair, and falls back on its checkpoint if that fails.
	return r.step.Budget > 0 && group != catalog && r.env.Replica(group) != nil
}

// hasBlock reports whether the replica of a group still uses a block.
func (r *Repairer) hasBlock(group ident.Group, block msgstore.BlockID) bool {
	if r.env.Replica(group) == nil {
		return false
	}
	next, ok := r.env.NextBlock(group, block-1)
	return ok && next.Block == block
}
