package trialcut

import (
	"fmt"
	"hash/crc32"
	"slices"

	"weir/disk/wal"
	"weir/node/event"
	"weir/spec/ident"
)

// Promises is what one server process has reported as durable, or has found at its start and relies on.
type Promises struct {
	// Lazy says that the server runs with unsafe_ack_before_sync. It then promises appended entries only at the next LogSynced.
	Lazy bool

	groups map[ident.Group]*group
}

// group holds the promises about one Raft group.
type group struct {
	term, vote uint64
	checkpoint uint64  // the index of the newest checkpoint
	entries    []entry // ascending by index
}

type entry struct {
	index, term uint64
	checksum    uint32
	awaitsSync  bool // it is not promised yet; see Promises.Lazy
}

func entryOf(e *wal.Entry) entry {
	return entry{index: e.Index, term: e.Term, checksum: crc32.ChecksumIEEE(e.Data)}
}

// Promised returns the promises of a server that has started with these groups. It promises nothing about a damaged group.
func Promised(recovered []event.Group) *Promises {
	p := &Promises{groups: map[ident.Group]*group{}}
	for i := range recovered {
		found := &recovered[i]
		if found.Damage != nil {
			continue
		}

		g := &group{term: found.Log.HardState.Term, vote: found.Log.HardState.Vote, checkpoint: found.Checkpoint.Index}
		for k := range found.Log.Entries {
			if e := &found.Log.Entries[k]; e.Index > g.checkpoint {
				g.entries = append(g.entries, entryOf(e))
			}
		}
		p.groups[found.ID] = g
	}
	return p
}

// Withdraw ends the promises about the data that an operation replaces or deletes. While that operation runs, and after it has failed,
// the disk may hold either the old data or the new.
func (p *Promises) Withdraw(op *event.Op) {
	for i := range op.Writes {
		p.withdrawWrite(&op.Writes[i])
	}

	if op.Kind == event.Drop {
		delete(p.groups, op.Group)
	}
	// The snapshot that repairs a replica may be older than the replica's own checkpoint.
	if g := p.groups[op.Group]; g != nil && op.Kind == event.Install {
		g.checkpoint = min(g.checkpoint, op.Snapshot.Manifest.Index)
	}
}

func (p *Promises) withdrawWrite(w *wal.Write) {
	g := p.groups[w.Group]
	switch {
	case g == nil:
	case w.Drop:
		delete(p.groups, w.Group)
	case w.Reset:
		*g = group{checkpoint: g.checkpoint}
	case len(w.Entries) > 0:
		kept := len(g.entries)
		for kept > 0 && g.entries[kept-1].index >= w.Entries[0].Index {
			kept--
		}
		g.entries = g.entries[:kept]
	}
}

// Add records the promises of an operation that has succeeded.
func (p *Promises) Add(op *event.Op) {
	for i := range op.Writes {
		p.addWrite(&op.Writes[i])
	}

	g := p.groups[op.Group]
	switch {
	case g == nil:
	case op.Kind == event.Save:
		g.cover(op.Save.Update.Index)
	case op.Kind == event.Install:
		g.cover(op.Snapshot.Manifest.Index)
	}
}

func (p *Promises) addWrite(w *wal.Write) {
	p.withdrawWrite(w)
	g := p.groups[w.Group]
	if g == nil {
		// The first write of a replica has its metadata. Other writes can still be queued for a replica whose files have been deleted.
		if w.Meta == nil {
			return
		}
		g = &group{}
		p.groups[w.Group] = g
	}

	if w.HasHardState {
		g.term, g.vote = w.HardState.Term, w.HardState.Vote
	}
	for i := range w.Entries {
		e := entryOf(&w.Entries[i])
		e.awaitsSync = p.Lazy
		g.entries = append(g.entries, e)
	}
}

// cover records a checkpoint, which takes the place of the entries up to its index.
func (g *group) cover(index uint64) {
	g.checkpoint = index
	g.entries = slices.DeleteFunc(g.entries, func(e entry) bool { return e.index <= index })
}

// LogSynced records the periodic sync of a server with unsafe_ack_before_sync.
func (p *Promises) LogSynced() {
	for _, g := range p.groups { // order-free: each group on its own
		for i := len(g.entries) - 1; i >= 0 && g.entries[i].awaitsSync; i-- {
			g.entries[i].awaitsSync = false
		}
	}
}

// CheckLog returns an error if the log has another entry than the promised one at some index. It needs no recovery of the other files.
func (p *Promises) CheckLog(found []wal.Group) error {
	for i := range found {
		log, g := &found[i], p.groups[found[i].ID]
		if g == nil {
			continue
		}
		for _, promised := range g.entries {
			position := promised.index - log.Compact - 1
			if position < uint64(len(log.Entries)) && log.Entries[position].Term != promised.term {
				return fmt.Errorf("entry %d of group %d has term %d instead of %d", promised.index, log.ID, log.Entries[position].Term, promised.term)
			}
		}
	}
	return nil
}

// check returns the first promise that a recovered group breaks, or nil. The group may hold more than was promised.
func (g *group) check(found *event.Group) error {
	hard := found.Log.HardState
	lostVote := hard.Term == g.term && g.vote != 0 && hard.Vote != g.vote
	if hard.Term < g.term || lostVote {
		return fmt.Errorf("has term %d and vote %d instead of term %d and vote %d", hard.Term, hard.Vote, g.term, g.vote)
	}
	if found.Checkpoint.Index < g.checkpoint {
		return fmt.Errorf("has its checkpoint at index %d instead of %d", found.Checkpoint.Index, g.checkpoint)
	}

	for _, promised := range g.entries {
		if promised.awaitsSync || promised.index <= found.Checkpoint.Index {
			continue
		}
		position := promised.index - found.Log.Compact - 1
		if position >= uint64(len(found.Log.Entries)) || entryOf(&found.Log.Entries[position]) != promised {
			return fmt.Errorf("has lost entry %d of term %d", promised.index, promised.term)
		}
	}
	return nil
}
