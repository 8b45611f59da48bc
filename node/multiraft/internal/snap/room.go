package snap

import (
	"errors"

	"weir/disk/vfs"
	"weir/node/event"
	"weir/spec/ident"
)

// A snapshot that does not fit fills the disk, which all streams of the server share. So it is discarded, and a later fetch goes on only if
// the free space can hold what is missing. That figure alone never stops a fetch for good: a file system that compresses holds more.

// shortageNanos is how long after a failed write the free space decides.
const shortageNanos = int64(300e9)

// shortage records that a snapshot did not fit on the disk.
type shortage struct {
	index uint64 // of the snapshot
	bytes uint64 // that had to be fetched
	until int64  // when it is tried whatever the free space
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
	t.shortages[r.group] = shortage{index: r.manifest.Index, bytes: max(r.bytes, r.manifest.Bytes), until: t.step.Mono + shortageNanos}
}

// fetchIfRoom requests the missing parts, unless they would fill the disk again.
func (t *Transfers) fetchIfRoom(r *receiving, staged *event.Staged) {
	r.bytes = max(r.bytes, staged.MissingBytes())

	if s, short := t.shortages[r.group]; short && staged.ExceedsFree && t.step.Mono < s.until {
		t.shortages[r.group] = shortage{index: r.manifest.Index, bytes: r.bytes, until: s.until}
		t.Suspend(r.group, diskBackoff*t.electionNanos)
		t.endReceiving(r, nil)
		return
	}

	r.missing, r.next, r.offset = staged.Missing, 0, staged.Missing[0].Offset
	t.askParts(r)
}
