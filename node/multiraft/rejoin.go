package multiraft

import (
	"encoding/json"
	"errors"
	"fmt"

	"weir/disk/checkpoint"
	"weir/disk/wal"
	"weir/node/event"
	"weir/node/multiraft/internal/placement"
	"weir/node/replica"
)

// A catalog replica whose log lacks acknowledged entries may have forgotten a vote too, so its id must be retired. Unlike a stream replica,
// it cannot wait for the catalog to assign a new one. Its applied state is committed and correct, so a replica with a fresh id continues
// from that state, as if from a snapshot, and asks to join.

// rejoinCatalog replaces a catalog replica that has lost acknowledged entries.
func (l *lifecycle) rejoinCatalog() {
	g := l.groups.catalogGroup
	if g == nil || g.Replica == nil || g.saving || l.groups.transfers.Installing(g.ID) || l.groups.journal.Failure() != nil || !errors.Is(g.Replica.Broken(), replica.ErrForgotten) {
		return
	}
	old, mark := g.Replica, g.Replica.Applied()
	l.groups.world.Log(event.Error, fmt.Sprintf("The replica of the catalog on this server is stopped and will be replaced: %v", old.Broken()))
	l.endReplica(g)
	l.groups.catalogGroup = &Group{ID: CatalogID, Health: l.groups.repairs.Watch(CatalogID)}
	l.groups.byID[CatalogID] = l.groups.catalogGroup
	birth := l.groups.placement.Renewed(l.groups.random.Uint64()>>1 | 1)
	if mark.Index == 0 {
		// There is no state to continue from; wait for an invitation.
		l.groups.placement.Await(birth.Replica, true)
		l.groups.placement.Introduce()
		return
	}
	if err := l.continueCatalog(birth, startState{mark: mark, term: old.Term(), members: old.Members()}); err != nil {
		l.groups.world.Log(event.Error, "Failed to rejoin the stream catalog: "+err.Error())
		return
	}
	l.groups.catalogGroup.moved = true // the new log starts at a checkpoint that is not written yet
	l.groups.saver.wantSave(l.groups.catalogGroup)
	l.groups.placement.Introduce()
}

// continueCatalog starts a new catalog replica on the current in-memory state.
func (l *lifecycle) continueCatalog(birth *placement.Birth, s startState) error {
	initial, err := json.Marshal(birth)
	if err != nil {
		return err
	}
	l.groups.placement.Begin(birth)
	s.machine, s.id, s.initial = l.groups.catalog, birth.Replica, initial
	return l.startGroup(l.groups.catalogGroup, &s)
}

// initialLog returns the initial log of a replica that continues from its predecessor's in-memory state.
func (s *startState) initialLog() (wal.Group, checkpoint.Mark) {
	return wal.Group{HardState: wal.HardState{Term: s.term, Commit: s.mark.Index}}, s.mark
}
