package storage

import (
	"errors"

	"weir/disk/msgstore"
	"weir/node/event"
)

// A snapshot is staged beside the replica that it replaces, so it may not fit although the stream does. This file measures what the
// replica could give way, and frees its blocks without a message that is still live in the snapshot. The engine decides about both.

// removed returns the blocks of the replica that still take space, although the snapshot has removed all their messages.
func (st *staging) removed(g *groupFiles) (ids []msgstore.BlockID) {
	if st.catchUp == nil {
		return nil
	}
	for _, id := range st.catchUp.own.Removed() {
		if !g.needed.freed[id] {
			ids = append(ids, id)
		}
	}
	return ids
}

// freeRemoved hollows those blocks. If the file system cannot do that, they stay, and go on counting as space that the replica takes.
func (st *staging) freeRemoved(g *groupFiles) error {
	if err := g.checkpoints.Settle(); err != nil {
		return err
	}
	if g.needed.freed == nil {
		g.needed.freed = map[msgstore.BlockID]bool{}
	}
	for _, id := range st.removed(g) {
		err := g.hollowBlock(id)
		if errors.Is(err, errors.ErrUnsupported) {
			return nil
		}
		if err != nil {
			return err
		}
		g.needed.freed[id] = true
	}
	return nil
}

// measureRoom adds to the missing parts whether they fit. headroom is what has to stay free for the disk not to count as full.
//
// For example, take a volume with 100 MiB free, a replica of 180 MiB, and a snapshot of 170 MiB, of which 150 are missing. Those exceed the
// free space, and the snapshot fits alone, into 280 MiB. With a replica of 60 MiB, it would not fit alone either.
func (st *staging) measureRoom(g *groupFiles, headroom int64, staged *event.Staged) {
	free, err := g.fs.Free()
	if err != nil {
		return
	}
	missing := int64(staged.MissingBytes())
	staged.ExceedsFree = missing > max(free, 0)
	staged.Removed = len(st.removed(g))
	if st.catchUp == nil {
		return
	}

	// The sections are staged already, and take their space once more when they become the checkpoint.
	margin := headroom + int64(st.manifest.Bytes)
	whole, reclaimable := int64(0), int64(0)
	for i := range st.states {
		whole += st.states[i].Length()
		if found := st.found[i]; found.whole && !found.local {
			reclaimable += st.states[i].Length()
		}
	}
	for i := range st.catchUp.sealed {
		if own := &st.catchUp.sealed[i]; !g.needed.freed[own.ID] {
			reclaimable += own.Length()
		}
	}
	staged.FitsAlone = missing+margin > free && whole+margin <= free+reclaimable
}
