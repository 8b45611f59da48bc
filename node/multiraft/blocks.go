package multiraft

import (
	"weir/disk/msgstore"
	"weir/node/event"
)

// Limits on message bytes that are in the log and in memory but not yet in block files. A group's blocks are written when it has
// KeepBytesMin, before its checkpoint, or when all groups together exceed UnwrittenBytesMax.
const (
	KeepBytesMin      = 64 << 10
	UnwrittenBytesMax = 64 << 20
)

// touch marks the group as possibly having blocks to write.
func (sv *saver) touch(g *Group) {
	if !g.touched {
		g.touched = true
		sv.touched = append(sv.touched, g)
	}
}

// flushBlocks emits the block writes that are due. They follow the log append that holds the same messages.
func (sv *saver) flushBlocks(out *event.Outputs) {
	for _, g := range sv.touched {
		g.touched = false
		if sv.groups.byID[g.ID] != g || g.Index == nil || sv.groups.transfers.Installing(g.ID) {
			continue
		}
		sv.noteUnwritten(g)
		if g.unwritten >= KeepBytesMin || sv.unwritten > UnwrittenBytesMax || g.keepDue {
			sv.writeBlocks(g, out)
		}
		if g.Index.Gone() >= GoneBlocksMax {
			sv.wantSave(g)
		}
		sv.boundCache(g)
	}
	clear(sv.touched)
	sv.touched = sv.touched[:0]
	// Erase last: the bytes to overwrite may have been written in this step.
	out.Storage = append(out.Storage, sv.erases...)
	sv.erases = sv.erases[:0]
}

// writeBlocks emits a group's pending block writes.
func (sv *saver) writeBlocks(g *Group, out *event.Outputs) {
	g.keepDue = false
	if g.Index == nil || !g.Durable() {
		return
	}
	if blocks := sv.takeWrites(g); len(blocks) > 0 {
		out.Storage = append(out.Storage, event.Op{Kind: event.Keep, Group: g.ID, Blocks: blocks})
		if blocks[0].Draft != nil && g.Stream.State().Consumers == 0 {
			g.Index.Evict(0) // a bulk load that nothing consumes would only fill the cache
		}
	}
}

// takeWrites removes and returns a group's pending block writes.
func (sv *saver) takeWrites(g *Group) []msgstore.BlockWrite {
	blocks := g.Index.TakeWrites(nil)
	sv.noteUnwritten(g)
	return blocks
}

// noteUnwritten updates the total of unwritten bytes for one group.
func (sv *saver) noteUnwritten(g *Group) {
	sv.unwritten -= g.unwritten
	g.unwritten = g.Index.Unwritten()
	sv.unwritten += g.unwritten
}

// forget removes a group from the totals when its index is dropped or replaced.
func (sv *saver) forget(g *Group) {
	sv.cached -= g.cached
	sv.unwritten -= g.unwritten
	g.cached, g.unwritten = 0, 0
}

// erase schedules overwriting the messages in [first, last], which are about to be removed. Their copies in the log are overwritten when
// its segments are recycled.
func (sv *saver) erase(g *Group, first, last uint64) {
	if !g.Durable() {
		return
	}
	g.keepDue = true // the bytes must be in the file before they can be overwritten
	sv.touch(g)
	for seq := first; seq <= last; seq++ {
		if loc, ok := g.Index.Lookup(seq); ok {
			sv.erases = append(sv.erases, event.Op{Kind: event.Erase, Group: g.ID, Loc: loc})
		}
	}
}

// boundCache enforces the block cache budget. The group that exceeds it evicts its own oldest blocks.
func (sv *saver) boundCache(g *Group) {
	if !g.Durable() {
		return
	}
	sv.cached += g.Index.MemoryBytes() - g.cached
	if over := sv.cached - sv.groups.config.CacheBytes; over > 0 {
		sv.cached -= g.Index.Evict(max(0, g.Index.MemoryBytes()-over))
	}
	g.cached = g.Index.MemoryBytes()
}
