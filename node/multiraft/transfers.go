package multiraft

import (
	"fmt"

	"weir/disk/wal"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/event"
	"weir/node/multiraft/internal/snap"
	"weir/node/replica"
	"weir/spec/assert"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// transferWorld adapts Groups to snap.World.
type transferWorld struct{ gs *Groups }

var _ snap.World = transferWorld{}

// Now implements snap.World.
func (w transferWorld) Now() int64 { return w.gs.now.Mono }

// Log implements snap.World.
func (w transferWorld) Log(level event.Level, text string) { w.gs.world.Log(level, text) }

// Name implements snap.World.
func (w transferWorld) Name(id ident.Group) string {
	if g := w.gs.byID[id]; g != nil {
		return w.gs.describe(g)
	}
	return fmt.Sprintf("the deleted group %d", id)
}

// Online implements snap.World.
func (w transferWorld) Online(server ident.Server) bool { return w.gs.peers.Get(server) != nil }

// Send implements snap.World.
func (w transferWorld) Send(to ident.Server, f *peerwire.Frame) { w.gs.peers.Send(to, f) }

// Order implements snap.World.
func (w transferWorld) Order(op event.Op) event.Ticket {
	if op.Kind != event.Unpin && op.Kind != event.Unstage {
		op.Ticket = w.gs.journal.Ticket()
	}
	w.gs.Order(op)
	return op.Ticket
}

// Replica implements snap.World.
func (w transferWorld) Replica(id ident.Group) snap.Replica {
	if g := w.gs.byID[id]; g != nil && g.Replica != nil {
		return g.Replica
	}
	return nil
}

// Leads implements snap.World.
func (w transferWorld) Leads(id ident.Group) bool {
	g := w.gs.byID[id]
	return g != nil && g.Leads()
}

// Save implements snap.World.
func (w transferWorld) Save(id ident.Group) bool {
	g := w.gs.byID[id]
	if !g.saving && g.Replica.Checkpoints.UnsavedBytes() == 0 && !g.moved {
		return false
	}
	w.gs.saver.wantSave(g)
	return true
}

// Writing implements snap.World.
func (w transferWorld) Writing(id ident.Group) bool {
	g := w.gs.byID[id]
	if g.Replica.Behind() {
		g.Replica.CatchUp(w.gs) // entries applied later would be written into the snapshot's files
		return true
	}
	return g.saving || g.rewrite != 0
}

// ReadFailed implements snap.World.
func (w transferWorld) ReadFailed(id ident.Group, err error) { w.gs.repairs.Failed(id, err) }

// Refused implements snap.World.
func (w transferWorld) Refused(id ident.Group, why snap.Refusal) {
	gs, g := w.gs, w.gs.byID[id]
	switch {
	case why == snap.Damaged:
		gs.repairs.Suspect(id)
	case g != gs.catalogGroup: // for the catalog, digests decide which replica is right
		gs.placement.HandOver(g.ID)
	}
}

// HalfInstalled implements snap.World. A stream's blocks now match neither state, so its replica is fenced and replaced. The catalog is
// entirely in memory and its log is intact, so it keeps running while the install is retried.
func (w transferWorld) HalfInstalled(id ident.Group, err error) (again bool) {
	gs, g := w.gs, w.gs.byID[id]
	if g != gs.catalogGroup {
		gs.repairs.Fence(id, err)
		return false
	}
	gs.repairs.Failed(id, err)
	return true
}

// Loader implements snap.World.
func (w transferWorld) Loader(id ident.Group) event.Loader {
	if id == CatalogID {
		return &sectionLoader{Machine: meta.New()}
	}
	l, entry := &w.gs.lifecycle, w.gs.byID[id].Entry
	return &sectionLoader{Machine: stream.New(l.streamOptions(entry, entry.Config, entry.Version)), Index: l.newIndex(entry)}
}

// Installed implements snap.World.
func (w transferWorld) Installed(id ident.Group, s *snap.Snapshot) {
	gs, g := w.gs, w.gs.byID[id]
	loaded := s.Loaded.(*sectionLoader)
	machine, index := loaded.Machine, loaded.Index
	gs.saver.forget(g)
	g.moved, g.firstUnsaved = false, 0
	done := replica.Installation{Machine: machine, Mark: loaded.Mark, Members: loaded.Members, Server: s.From, Message: s.Offer}
	if g == gs.catalogGroup {
		old := gs.catalog
		gs.catalog, gs.lifecycle.replacing = machine.(*meta.Machine), true
		agreed := gs.lifecycle.adopt(g, &done, s.Repair)
		gs.lifecycle.replacing = false
		if agreed {
			gs.lifecycle.catalogReplaced(old)
		} else {
			gs.catalog = old // a rejected catalog must not delete streams
		}
	} else {
		g.Stream, g.Index = machine.(*stream.Machine), index
		gs.lifecycle.adopt(g, &done, s.Repair)
		gs.lifecycle.capture(g)
	}
	gs.noteTime(g, false)
}

// adopt switches the replica to an installed snapshot. It returns false if the snapshot contradicts the replica's own state.
func (l *lifecycle) adopt(g *Group, done *replica.Installation, repaired bool) bool {
	switch old := g.Replica.Machine(); {
	case !repaired || done.Mark.Index != old.Applied():
		taken := g.Replica.Install(done, l.groups)
		assert.True(taken || g.Replica.Broken() != nil, "a snapshot that was installed is newer than the state",
			done.Mark.Index, old.Applied())
	case !l.groups.repairs.Accepts(g.ID, done.Machine):
		return false
	default:
		g.Replica.Swap(done)
		l.groups.journal.Append(wal.Write{Group: g.ID, Compact: done.Mark.Index})
	}
	l.groups.repairs.Installed(g.ID, repaired)
	return true
}

// catalogReplaced starts, updates and stops groups after a catalog snapshot, by comparing it with the old catalog.
func (l *lifecycle) catalogReplaced(old *meta.Machine) {
	for _, entry := range old.All() {
		if g := l.groups.byID[entry.Group]; g != nil && l.groups.catalog.ByGroup(entry.Group) == nil {
			l.endStream(g)
		}
	}
	for _, entry := range l.groups.catalog.All() {
		g := l.groups.byID[entry.Group]
		if g == nil {
			l.openStream(entry)
			continue
		}
		changed := g.Entry.Version != entry.Version
		l.applyPlacement(g, entry)
		if changed {
			l.followCatalog(g)
			if g.Replica == nil && g.Account != nil {
				l.capture(g)
			}
		}
	}
}
