package event

import (
	"weir/disk/checkpoint"
	"weir/disk/msgstore"
	"weir/disk/snapshot"
)

// PieceBytesMax bounds the bytes of a ReadPart or StagePart.
const PieceBytesMax = 1 << 20

// SectionsPart is the part of a snapshot that holds the sections of the checkpoint; every other part is the message
// block with that id.
const SectionsPart = uint64(0)

// PinID identifies a pinned checkpoint while the node runs; 0 is none.
type PinID uint64

// Snapshot holds the arguments of snapshot operations. Each OpKind lists the fields that it uses.
type Snapshot struct {
	// Pin is the pinned checkpoint.
	Pin PinID
	// Manifest describes the snapshot that is staged or installed.
	Manifest snapshot.Manifest
	// Verify reads local blocks in full before reusing them as parts of the snapshot, unless an earlier Stage has. Otherwise damaged messages
	// go unnoticed. A ReadPart with Verify and without Max verifies the block at position Offset among those of the snapshot.
	Verify bool
	// Outdated tells a Stage that the snapshot will not be installed. Its blocks are fetched for a later one, and stay as they have come.
	Outdated bool
	// FreeRemoved makes a Stage free the blocks that an earlier Stage has counted in Staged.Removed, as Hollow does. The replica's state
	// still has their messages, so nothing may read or verify these until it has reached the index of the snapshot, not even after a restart.
	FreeRemoved bool
	// Question, if not nil, makes a ReadPart answer a Staged.Question instead of reading a range.
	Question []byte
	// Discard makes an Unstage remove the staged data instead of keeping it for a later attempt.
	Discard bool
	// Part, Offset and Max select a byte range of a part; Max is in [1, PieceBytesMax].
	Part   uint64
	Offset uint64
	Max    int
	// Data are the bytes of a StagePart, or for a Stage the answer to the last Staged.Question. They are not changed until the completion.
	Data []byte
	// Loader, if not nil, is given the state that an Install brings. The engine does not touch it until the completion.
	Loader Loader
	// Reloader, if not nil, is given the group's own checkpoint if an Install fails before its switch. The engine does not touch it until
	// the completion.
	Reloader Reloader
	// Scrub holds the arguments of a Scrub.
	Scrub msgstore.Scrub
}

// Loader builds the in-memory state of a group from its files. Storage runs it, because that takes too long for a step of the engine.
type Loader interface {
	// LoadState is called first. After an error the group keeps its files.
	LoadState(state *checkpoint.State) error
	// LoadBlocks is called once the files are installed.
	LoadBlocks(found *Group)
}

// Reloader rebuilds the state that the engine has dropped from memory to make room for a snapshot.
type Reloader interface {
	// ReloadState is called with the newest checkpoint, or with the error of reading it.
	ReloadState(state *checkpoint.State, err error)
}

// Pinned is the outcome of a Pin.
type Pinned struct {
	// Pin must be released with Unpin.
	Pin PinID
	// Manifest describes the snapshot for the receiver.
	Manifest snapshot.Manifest
}

// Staged is the outcome of a Stage or StagePart.
type Staged struct {
	// Missing lists the incomplete parts in ascending order. After a StagePart it lists only that part, unless it is now complete. Each
	// part must be continued at its offset, without gaps.
	Missing []MissingPart
	// More means that Stage has done a bounded amount of work and must be repeated before Missing is valid.
	More bool
	// Question, if not nil, comes with More. It is for a ReadPart of the sender, whose Data the next Stage needs.
	Question []byte
	// Mended means that a StagePart has completed a damaged block with messages of the replica. That is tried only after a Stage with Verify.
	Mended bool
	// ExceedsFree means that the blocks that a Stage has found missing are larger than the free space of the disk.
	ExceedsFree bool
	// Removed counts the blocks of the replica that take space, although the snapshot has removed all their messages.
	Removed int
	// FitsAlone means that the disk has too little room for the missing blocks, but enough for the whole snapshot without the replica.
	FitsAlone bool
}

// MissingBytes returns how much of the missing parts is still to come.
func (s *Staged) MissingBytes() (bytes uint64) {
	for _, part := range s.Missing {
		bytes += part.Bytes - part.Offset
	}
	return bytes
}

// MissingPart is a part of a snapshot that is not staged.
type MissingPart struct {
	// Part is the part, Bytes its length.
	Part, Bytes uint64
	// Offset is how many of its bytes are there already.
	Offset uint64
}
