package event

import (
	"weir/disk/checkpoint"
	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/spec/ident"
)

// IndexSections is the first section id of a checkpoint that belongs to the index of a stream's messages
// (msgstore.StateSection, with this added to its id); for the ids below it, see MembersSection and TermsSection.
const IndexSections = uint64(1) << 62

// IndexState returns the sections of the message index in a checkpoint.
func IndexState(state *checkpoint.State) (sections []msgstore.StateSection) {
	for _, section := range state.Sections {
		if section.ID >= IndexSections {
			sections = append(sections, msgstore.StateSection{ID: section.ID - IndexSections, Data: section.Data})
		}
	}
	return sections
}

// Group is the recovered state of one Raft group.
type Group struct {
	// ID is the group.
	ID ident.Group
	// Log is the group's part of the write-ahead log: hard state, metadata and the entries after the compaction mark.
	Log wal.Group
	// Checkpoint is the newest durable checkpoint; its Index is 0 without one.
	Checkpoint checkpoint.State
	// NextBlock and Blocks are the message blocks that the checkpoint refers to, for msgstore.Index.Restore.
	NextBlock msgstore.BlockID
	Blocks    []msgstore.BlockInfo
	// Unremoved says that an earlier process has left files of blocks that the checkpoint no longer has. The next Save removes them.
	Unremoved bool
	// AtStop is the state at the last orderly stop that recorded one, or zero.
	AtStop StateDigest
	// Damage is set if durable data is corrupt or missing, which makes the group unusable. The other fields hold what could be read.
	Damage error
	// Incomplete says that the Damage is a missing log or missing files, which a crash during the group's removal leaves too.
	Incomplete bool
	// Repairable says that the Damage is confined to the messages in some blocks. The other fields are complete, so a replica that can
	// get those messages from others may run.
	Repairable bool
}

// Replayer is the storage of an engine that is being created, for groups with Log.Unread. Nothing else runs yet, so its calls may block.
type Replayer interface {
	// Read returns one or more entries from an index on. They belong to the caller.
	Read(g *Group, index uint64) ([]wal.Entry, error)
	// OnlyCommands reports whether it is certain that no entry changes the membership.
	OnlyCommands(g *Group) bool
	// Keep executes an operation of that kind.
	Keep(op *Op)
}

// StateDigest is the digest of a replica's state machine after one log entry.
type StateDigest struct {
	// Replica is the Raft id of the replica.
	Replica uint64 `json:"replica"`
	// Index and Term identify the entry.
	Index  uint64 `json:"index"`
	Term   uint64 `json:"term"`
	Digest uint64 `json:"digest"`
}
