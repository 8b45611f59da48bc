package multiraft

import (
	"errors"

	"weir/disk/vfs"
	"weir/node/event"
)

// GoneBlocksMax is the number of empty blocks that triggers a checkpoint, which removes their files.
const GoneBlocksMax = 8

// wantRewrite marks a group for block compaction after a checkpoint. Rewrites and checkpoints alternate, which keeps each piece of work
// bounded.
func (sv *saver) wantRewrite(g *Group) {
	if g.Index != nil && g.rewrite == 0 && !g.rewriteDue {
		g.rewriteDue = true
		sv.copies = append(sv.copies, g)
	}
}

// flushRewrites emits the block rewrites that are worthwhile.
func (sv *saver) flushRewrites(out *event.Outputs) {
	for i, g := range sv.copies {
		sv.copies[i] = nil
		g.rewriteDue = false
		if sv.groups.byID[g.ID] != g || g.Index == nil || sv.groups.transfers.Installing(g.ID) {
			continue
		}
		sv.writeBlocks(g, out)
		order, ok := g.Index.TakeRewrite()
		if !ok {
			continue
		}
		g.rewrite = sv.groups.journal.Ticket()
		out.Storage = append(out.Storage, event.Op{Kind: event.Rewrite, Ticket: g.rewrite, Group: g.ID, Block: order})
	}
	sv.copies = sv.copies[:0]
}

// rewritten handles the completion of a block rewrite. The next checkpoint removes the old blocks. A failure changes nothing and is retried
// after the next checkpoint.
func (sv *saver) rewritten(c *event.Completion) {
	g := sv.groups.byID[c.Group]
	if g == nil || g.rewrite != c.Ticket {
		return // the stream was deleted, or its replica replaced, in the meantime
	}
	g.rewrite = 0
	if c.Err == nil {
		g.Index.Rewritten(c.Rewritten)
		g.moved = true
		sv.wantSave(g)
		return
	}
	if errors.Is(c.Err, vfs.ErrNoSpace) {
		return
	}
	sv.groups.repairs.ReadFailed(g.ID, "A block", c.Err)
}
