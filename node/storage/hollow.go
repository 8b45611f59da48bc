package storage

import (
	"errors"
	"maps"
	"slices"

	"weir/disk/checkpoint"
	"weir/disk/msgstore"
	"weir/node/event"
)

// A block is normally removed after a checkpoint that no longer has it. On a full disk that checkpoint may have to wait for the very space
// that it would free. The block is then hollowed: it loses its messages, but keeps what a restart needs to load the older checkpoint. The
// replay of the log removes the messages again before anything reads them.

// blockNeeds records what a restart may need of blocks although the newest durable checkpoint does not say so.
type blockNeeds struct {
	// doubtful has the sections of blocks in checkpoints that have failed since the last one that succeeded. A restart may find them.
	doubtful map[msgstore.BlockID]msgstore.Extent
	// rewritten has, for blocks that were copied, the copy that no checkpoint has yet. A replay does not repeat the rewrite.
	rewritten map[msgstore.BlockID]msgstore.BlockID
	// freed has the blocks that this process has hollowed for a snapshot (room.go).
	freed map[msgstore.BlockID]bool
}

func (n *blockNeeds) noteDoubtful(u *checkpoint.Update) {
	if n.doubtful == nil {
		n.doubtful = map[msgstore.BlockID]msgstore.Extent{}
	}
	for _, section := range u.Put {
		if section.ID > event.IndexSections {
			id := msgstore.BlockID(section.ID - event.IndexSections)
			n.doubtful[id] = n.doubtful[id].With(id, section.Data)
		}
	}
}

func (n *blockNeeds) noteRewritten(done *msgstore.Rewritten) {
	if n.rewritten == nil {
		n.rewritten = map[msgstore.BlockID]msgstore.BlockID{}
	}
	for _, id := range done.From {
		n.rewritten[id] = done.To
	}
}

// livesOn reports whether messages of a block live in a copy of it, or in a copy of that. No link of the chain is missing, because the
// operations of a group are executed in order: a checkpoint that still lists a block comes before any rewrite of its copy.
func (n *blockNeeds) livesOn(id msgstore.BlockID, dead []msgstore.BlockID) bool {
	copied, ok := n.rewritten[id]
	return ok && (!slices.Contains(dead, copied) || n.livesOn(copied, dead))
}

// noteSaved records that a checkpoint with these blocks is durable.
func (n *blockNeeds) noteSaved(blocks []msgstore.BlockID) {
	n.doubtful = nil
	maps.DeleteFunc(n.rewritten, func(id, _ msgstore.BlockID) bool { return !slices.Contains(blocks, id) })
}

// hollow carries out event.Hollow. A block that fails does not keep the others from being freed.
func (g *groupFiles) hollow(dead []msgstore.BlockID) error {
	if g.half {
		return event.ErrHalfInstalled
	}
	// A checkpoint can fail after its file has become the newest. A power loss would bring back the one before, which needs more.
	if err := g.checkpoints.Settle(); err != nil {
		return err
	}
	var first error
	for _, id := range dead {
		if g.needed.livesOn(id, dead) {
			continue
		}
		if err := g.hollowBlock(id); first == nil && !errors.Is(err, errors.ErrUnsupported) {
			first = err
		}
	}
	return first
}

// hollowBlock frees all of a block that no checkpoint needs in order to be loaded. The checkpoints must be settled.
func (g *groupFiles) hollowBlock(id msgstore.BlockID) error {
	section, err := g.checkpoints.Section(event.IndexSections + uint64(id))
	if err != nil {
		return err
	}
	g.beginBlock(id) // a snapshot that is being received may count on the file
	return g.blocks.Hollow(id, g.needed.doubtful[id].With(id, section))
}
