package multiraft

import (
	"errors"
	"fmt"

	"weir/disk/wal"
	"weir/node/event"
	"weir/node/internal/step"
	"weir/node/replica"
)

// logBytesRatio limits how far the log may grow past a group's oldest entry, in multiples of CheckpointBytes, so that an idle group does
// not pin old segments.
const logBytesRatio = 8

// saver writes the checkpoints and message blocks of all groups.
type saver struct {
	groups     *Groups
	saves      map[event.Ticket]saving
	due        []*Group // groups waiting for a checkpoint, in order
	copies     []*Group // groups that may have blocks to rewrite
	active     []*Group // groups that applied entries since they were last idle
	logBytes   int64    // of all groups since the start of the process
	laggardsAt int64    // logBytes at the last search for groups with old entries

	touched   []*Group   // groups that may have blocks to write
	unwritten int        // message bytes not yet submitted for writing
	cached    int        // bytes of message blocks in memory
	erases    []event.Op // messages to be overwritten
}

// saving is a checkpoint under way.
type saving struct {
	group   *Group
	replica *replica.Replica
	save    event.Checkpoint
	began   int64 // monotonic
}

// SavesMax bounds the checkpoints in flight, because disk reads queue behind them.
const SavesMax = 4

// flushSaves starts the checkpoints that are due. Each follows the group's block writes, so that it refers only to written messages.
func (sv *saver) flushSaves(out *event.Outputs) {
	n := 0
	for n < len(sv.due) && len(sv.saves) < SavesMax {
		g := sv.due[n]
		n++
		g.saveDue = false
		if sv.groups.byID[g.ID] != g || g.Replica == nil || g.saving || sv.groups.transfers.Installing(g.ID) || g.Health.Stopped() || g.Health.Doubtful() ||
			g.Replica.Checkpoints.UnsavedBytes() == 0 && !g.moved {
			continue
		}
		if !sv.groups.stopping && !sv.groups.proposals.slicer.Stage(g.Replica, g.Index) {
			g.saveDue, n = true, n-1 // it stays first in line
			break
		}
		g.saving, g.moved, g.firstUnsaved = true, false, 0
		sv.writeBlocks(g, out)
		save := event.Checkpoint{Update: g.Replica.Checkpoints.Take()}
		if g.Index != nil {
			save.Update.Put, save.Update.Delete = appendIndexSections(g.Index, save.Update.Put, save.Update.Delete)
			save.Blocks = g.Index.Blocks(nil)
		}
		ticket := sv.groups.journal.Ticket()
		sv.saves[ticket] = saving{g, g.Replica, save, sv.groups.now.Mono}
		out.Storage = append(out.Storage, event.Op{Kind: event.Save, Ticket: ticket, Group: g.ID, Save: save})
	}
	rest := copy(sv.due, sv.due[n:])
	clear(sv.due[rest:])
	sv.due = sv.due[:rest]
}

// noteAppended accounts for an applied entry and schedules checkpoints: for its group, and for groups that pin old log segments.
func (sv *saver) noteAppended(g *Group, bytes int) {
	if !g.Durable() {
		return
	}
	sv.logBytes += int64(bytes)
	sv.noteActive(g)
	if g.firstUnsaved == 0 {
		g.firstUnsaved = sv.logBytes
	}
	if g.Replica.Checkpoints.UnsavedBytes() >= sv.groups.config.CheckpointBytes {
		sv.wantSave(g)
	}
	most := logBytesRatio * int64(sv.groups.config.CheckpointBytes)
	if sv.logBytes-sv.laggardsAt < most/4 {
		return
	}
	for _, other := range sv.groups.order {
		if sv.groups.Crowded() {
			return // the next entry continues the search
		}
		if other.Durable() && other.firstUnsaved > 0 && sv.logBytes-other.firstUnsaved > most/2 {
			sv.catchUp(other)
		}
	}
	sv.laggardsAt = sv.logBytes
}

// catchUp frees a group's old log segments by appending its entries again, or by a checkpoint if they are many.
func (sv *saver) catchUp(g *Group) {
	if w, ok := g.Replica.RewriteTail(); ok && !g.saving && sv.groups.journal.Full() == nil {
		sv.groups.journal.Append(w)
		g.firstUnsaved = sv.logBytes
		return
	}
	sv.wantSave(g)
}

// wantSave schedules a checkpoint of the group.
func (sv *saver) wantSave(g *Group) {
	if !g.saving && !g.saveDue {
		g.saveDue = true
		sv.due = append(sv.due, g)
	}
}

// reportSaveFailed logs a failed checkpoint. The log keeps the entries, and the checkpoint is retried after more writes or when the group
// is idle.
func (sv *saver) reportSaveFailed(g *Group, err error) {
	first := g.saveFailed == nil
	g.saveFailed = err
	if first {
		sv.groups.world.Log(event.Error, fmt.Sprintf("Checkpoint of %s failed and will be retried: %v", sv.groups.describe(g), err))
	}
	g.firstUnsaved = max(1, sv.logBytes)
}

// saved handles the completion of a checkpoint.
func (sv *saver) saved(c *event.Completion) {
	s, ok := sv.saves[c.Ticket]
	if !ok {
		return
	}
	delete(sv.saves, c.Ticket)
	g := s.group
	if sv.groups.byID[g.ID] != g || g.Replica != s.replica {
		return
	}
	g.saving = false
	if c.Err != nil {
		sectionsFailed(&g.Replica.Checkpoints, g.Index, s.save.Update)
		if errors.Is(c.Err, wal.ErrCorrupt) && g.Leads() { // perhaps no other replica can repair it
			renewSections(g.Replica, g.Index)
		}
		g.moved = true
		sv.reportSaveFailed(g, c.Err)
		sv.groups.transfers.SaveFailed(g.ID, c.Err)
		sv.groups.repairs.Failed(g.ID, c.Err) // the failure may reveal damage to earlier writes
		sv.noteActive(g)                      // to try again after a while
		return
	}
	g.saveFailed, g.LastSave.Wall, g.LastSave.Nanos = nil, sv.groups.wall, sv.groups.now.Mono-s.began
	g.Replica.Checkpoints.Saved()
	sv.groups.repairs.Saved(g.ID, s.save.Update.Whole, c.Unerased)
	sv.groups.transfers.Saved(g.ID)
	sv.wantRewrite(g)
	// Only now is it safe to drop the entries that the checkpoint covers.
	sv.groups.journal.Append(wal.Write{Group: g.ID, Compact: s.save.Update.Index})
}

// idleNanos is how long a group must be idle before it is checkpointed and its blocks are evicted.
const idleNanos = int64(10e9)

// noteActive notes that a group is in use.
func (sv *saver) noteActive(g *Group) {
	g.lastActive = sv.groups.now.Mono
	if g.active {
		return
	}
	g.active = true
	sv.active = append(sv.active, g)
	if len(sv.active) == 1 {
		sv.groups.timers.Set(sv.groups.now.Mono+idleNanos, step.TimerRest, 0)
	}
}

// sweepIdle handles the groups that have become idle.
func (sv *saver) sweepIdle() {
	still := sv.active[:0]
	for _, g := range sv.active {
		switch {
		case sv.groups.byID[g.ID] != g || g.Replica == nil:
		case sv.groups.now.Mono-g.lastActive < idleNanos:
			still = append(still, g)
			continue
		default:
			sv.saveIdle(g)
		}
		g.active = false
	}
	clear(sv.active[len(still):])
	sv.active = still
	if len(sv.active) > 0 {
		sv.groups.timers.Set(sv.groups.now.Mono+idleNanos, step.TimerRest, 0)
	}
}

// saveIdle checkpoints an idle group, to shorten a restart, and evicts its blocks from memory.
func (sv *saver) saveIdle(g *Group) {
	if g.Replica.Checkpoints.UnsavedBytes() >= ReplayBytesMin || g.saveFailed != nil || g.Index != nil && g.Index.Gone() > 0 {
		sv.wantSave(g)
	}
	if g.Index != nil {
		g.Index.Evict(0)
		sv.boundCache(g)
	}
}
