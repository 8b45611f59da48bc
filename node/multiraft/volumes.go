package multiraft

import (
	"encoding/json"

	"weir/disk/checkpoint"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/event"
	"weir/node/multiraft/internal/volumes"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// WentBack reports whether a stream that is about to be served has lost acknowledged entries, and may use their sequences again.
func (g *Group) WentBack() bool { return g.history.WentBack() }

// onVolume returns the group for a call into package volumes.
func (g *Group) onVolume() volumes.Group {
	return volumes.Group{ID: g.ID, Entry: g.Entry, Replica: g.Replica, Terms: &g.terms, State: &g.history}
}

// lastApplied identifies the entry at a mark, which a machine has applied last.
func lastApplied(mark checkpoint.Mark, machine replica.Machine) volumes.Entry {
	return volumes.Entry{Term: mark.Term, Index: mark.Index, Time: machine.LastTime()}
}

// MetTwin handles another running server that has this one's identity, under the given name.
func (gs *Groups) MetTwin(name string) { gs.volumes.MetTwin(name) }

// setAside is dropLog for a replica whose data is kept.
func (gs *Groups) setAside(entry *meta.Stream) {
	alone := []replica.Member{{ID: aloneID, Server: gs.config.Server}}
	aside := gs.volumes.SetAside(entry, alone, encodeMetadata(entry, aloneID, alone))
	gs.dropLog(entry.Group)
	gs.drops[len(gs.drops)-1].Asides = []event.Aside{aside}
}

// dropUnstarted drops a recovered replica that the catalog has ended. If its stream lives on, an earlier process may have been about to set
// it aside, for reasons that only a running replica shows. So intact data is kept.
func (gs *Groups) dropUnstarted(found *event.Group) {
	entry := gs.catalog.ByGroup(found.ID)
	hasData := found.Checkpoint.Index > 0 || found.Log.HardState.Commit > 0
	if entry != nil && hasData && found.Damage == nil {
		gs.setAside(entry)
		return
	}
	gs.dropLog(found.ID)
}

// entryInLog returns a catalog entry for a recovered stream by the metadata in its log, or nil if that is unreadable.
func (gs *Groups) entryInLog(found *event.Group) *meta.Stream {
	var m StreamMetadata
	if json.Unmarshal(found.Log.Meta, &m) != nil {
		return nil
	}
	config, err := jsapi.ParseStreamConfig(m.Config)
	if err != nil {
		return nil
	}

	return &meta.Stream{
		Account: m.Account, Name: m.Name, Group: found.ID, Created: m.Created, Version: m.Version,
		Config: config, JSON: m.Config, InitialJSON: m.Config,
		InitialRules: gs.catalog.InitialRules(), // the log does not say
	}
}

// setAsideIfOther sets a recovered log aside, and returns true, if the catalog has given its group to another stream.
func (gs *Groups) setAsideIfOther(entry *meta.Stream, found *event.Group) bool {
	mine, here := entry.On(gs.config.Server)
	if !here || found == nil || matchesCatalog(entry, gs.config.Server, mine.ID, found) {
		return false
	}
	other := gs.entryInLog(found)
	if other == nil || other.Created == entry.Created {
		return false
	}
	gs.setAside(other)
	return true
}

// volumesEnv adapts Groups to volumes.Env.
type volumesEnv struct{ gs *Groups }

func (e volumesEnv) Catalog() *meta.Machine { return e.gs.Catalog() }

func (e volumesEnv) CatalogID() ident.Server { return e.gs.CatalogID() }

func (e volumesEnv) Dependable(server ident.Server, id ident.Group) bool {
	return e.gs.Dependable(server, id)
}

func (e volumesEnv) Name(id ident.Group) string { return e.gs.byID[id].describe() }

func (e volumesEnv) Hello() peerwire.Hello { return e.gs.hello() }

func (e volumesEnv) CatalogCurrent() bool { return e.gs.status.catalog.current() }

func (e volumesEnv) Submit(op event.Op) { e.gs.submitWithTicket(op) }

func (e volumesEnv) Wake(id ident.Group) { e.gs.ticker.wake(e.gs.byID[id], e.gs) }

func (e volumesEnv) Leader(id ident.Group) ident.Server { return e.gs.Leader(id) }

func (e volumesEnv) ConfirmLeadership(id ident.Group, then func(confirmed bool)) {
	e.gs.proposer.ConfirmLeadership(e.gs.byID[id], then)
}

func (e volumesEnv) Campaign(id ident.Group) {
	if g := e.gs.withReplica(id); g != nil {
		g.Replica.Campaign(e.gs)
	}
}

func (e volumesEnv) Group(id ident.Group) (volumes.Group, bool) {
	if g := e.gs.byID[id]; g != nil {
		return g.onVolume(), true
	}
	return volumes.Group{}, false
}

func (e volumesEnv) Running() []volumes.Group {
	all := make([]volumes.Group, len(e.gs.running))
	for i, g := range e.gs.running {
		all[i] = g.onVolume()
	}
	return all
}

// Surveyed drops the replicas that the catalog has ended while reports were missing.
func (e volumesEnv) Surveyed() {
	for g := range e.gs.All() {
		if g.Entry != nil && !e.gs.placedHere(g.Entry) {
			e.gs.applyPlacement(g, g.Entry)
		}
	}
}
