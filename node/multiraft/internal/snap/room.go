package snap

import (
	"errors"
	"fmt"
	"slices"

	"weir/disk/vfs"
	"weir/node/event"
	"weir/spec/ident"
)

// A snapshot that does not fit fills the disk, which all streams of the server share. So it is discarded, and a later fetch goes on only if
// the free space can hold what is missing. That figure alone never stops a fetch for good: a file system that compresses holds more.
//
// Often it is the replica itself that takes the room. A later fetch therefore makes room in up to two steps:
//
//  1. It frees the blocks whose messages the leader has all removed. The stream loses no copy of a message by that.
//  2. If that is not enough, as with a bucket that has old keys in every block, it gives up the whole replica (giveup.go).

// shortageNanos is how long after a failed write the free space decides.
const shortageNanos = int64(300e9)

// shortage records that a snapshot did not fit on the disk.
type shortage struct {
	index uint64 // of the snapshot
	bytes uint64 // that had to be fetched
	until int64  // when it is tried whatever the free space
	// repeated says that a fetch has failed again, although the free space seemed to be enough.
	repeated bool
}

// reliefState is how far a fetch has got with making room. It passes through the states in this order.
type reliefState uint8

const (
	unrelieved reliefState = iota
	marking                // it waits for Env.MarkHollow
	freeing                // its Stage frees the removed blocks
	polling                // it has asked the leader whether the others are a majority
	verifying              // the leader reads its blocks
	verified               // its Stage measures the room again
	confirming             // it has asked about the majority again
)

// relief is the progress of one fetch with making room, for one manifest.
type relief struct {
	state  reliefState
	blocks uint64 // that the leader has verified
}

// RoomNeeded returns how many bytes the replica has to fetch, if it waits for a snapshot that did not fit on the disk, or else 0.
func (t *Transfers) RoomNeeded(group ident.Group) uint64 {
	s, short := t.shortages[group]
	if !short {
		return 0
	}
	if own := t.env.Replica(group); own == nil || !own.NeedsSnapshot(s.index) {
		return 0 // the log of another leader has brought it that far
	}
	return s.bytes
}

// noteFailure records whether a fetch has failed for lack of space. A replica under repair is reported as damaged instead.
func (t *Transfers) noteFailure(r *receiving, err error) {
	if r.repair || !errors.Is(err, vfs.ErrNoSpace) {
		delete(t.shortages, r.group)
		return
	}
	r.tooLarge = true
	t.shortages[r.group] = shortage{
		index: r.manifest.Index, bytes: max(r.bytes, r.manifest.Bytes), until: t.step.Mono + shortageNanos, repeated: t.RoomNeeded(r.group) > 0,
	}
}

// fetchIfRoom requests the missing parts, unless they would fill the disk again. It then makes room, or waits for it.
func (t *Transfers) fetchIfRoom(r *receiving, staged *event.Staged) {
	r.bytes = max(r.bytes, staged.MissingBytes())

	s, short := t.shortages[r.group]
	// The leader may take longer to verify a large stream than a shortage lasts, and would take as long after the next failed fetch.
	short = short && (t.step.Mono < s.until || r.relief.state == verified)
	needed := t.RoomNeeded(r.group) > 0 && t.env.Replica(r.group).NeedsSnapshot(r.manifest.Index)
	mayMakeRoom := short && needed && !r.repair
	switch {
	case mayMakeRoom && staged.Removed > 0 && r.relief.state == unrelieved:
		t.freeRemoved(r, staged.Removed)
	case short && t.reserved.excludes(r.group, t.step.Mono):
		t.awaitRoom(r)
	case mayMakeRoom && staged.FitsAlone && (staged.ExceedsFree || s.repeated) && !t.othersFill(r) && t.env.MayGiveUp(r.group):
		t.poll(r)
	case short && staged.ExceedsFree:
		t.awaitRoom(r)
	default:
		r.missing, r.next, r.offset = staged.Missing, 0, staged.Missing[0].Offset
		t.askParts(r)
	}
}

// freeRemoved takes the first step. The mark comes first, or a restart would take the freed blocks for damage.
func (t *Transfers) freeRemoved(r *receiving, blocks int) {
	r.relief.state = marking
	pin, from := r.pin, r.from
	t.env.MarkHollow(r.group, r.manifest.Index, func() {
		// Another manifest may have removed more than the mark covers.
		if slices.Contains(t.receivings, r) && r.relief.state == marking && r.pin == pin && r.from == from {
			t.step.Log(event.Info, fmt.Sprintf("To make room for a snapshot of %s, freeing %d blocks whose messages the leader has removed",
				t.env.Name(r.group), blocks))
			r.relief.state = freeing
			t.stage(r)
		}
	})
}

// othersFill reports whether another fetch is taking free space that has just been measured.
func (t *Transfers) othersFill(r *receiving) bool {
	return slices.ContainsFunc(t.receivings, func(o *receiving) bool {
		return o != r && len(o.missing) > 0 && o.missing[0].Part != event.SectionsPart
	})
}

// awaitRoom ends a fetch, and lets a later one look at the free space again.
func (t *Transfers) awaitRoom(r *receiving) {
	if s, short := t.shortages[r.group]; short {
		s.index, s.bytes = r.manifest.Index, r.bytes
		t.shortages[r.group] = s
	}
	r.tooLarge = r.failures > 0 // it has filled the disk once more
	t.Suspend(r.group, diskBackoff*t.electionNanos)
	t.endReceiving(r, nil)
}
