package multiraft

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"weir/disk/checkpoint"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/rules"
	"weir/node/event"
	"weir/node/multiraft/internal/placement"
	"weir/node/replica"
)

// A replica that may hold the last copy of some messages is deleted only at a client's request. Otherwise it is set aside, as a data
// directory on which a standalone server can be started.

// irreplaceable reports whether a replica that the catalog has ended may have entries that no other has.
func (gs *Groups) irreplaceable(g *Group) bool {
	r := g.Replica
	hasData := r != nil && r.LastIndex() > 0 || g.kept != nil // kept: its account is missing from the configuration
	if !hasData || !gs.config.clustered() {
		return false
	}

	switch entry := gs.catalog.ByGroup(g.ID); {
	case gs.recovery.forked:
		return true
	case entry == nil:
		return !gs.catalog.Deleted(g.ID, gs.config.Server)
	case len(entry.Replicas) == 1 && entry.Replicas[0].Server == gs.config.Server && entry.IsConverged():
		return true // its only successor was on this very disk, before that went back
	case r == nil || entry.Created != g.Entry.Created || errors.Is(r.Broken(), replica.ErrLogDiverged):
		return true
	case gs.leftBehind(g) || !gs.placedHere(entry) && gs.unsurpassed(g):
		return true
	}

	// An only voter takes part in its own move. If it has missed that, its volume is an old one, and that of its successor may be too.
	return r.SoleVoter() && r.Lag() == 0 && r.Broken() == nil
}

// setAside is dropLog for a replica whose data is kept.
func (gs *Groups) setAside(entry *meta.Stream) {
	dir := event.AsideDir(fmt.Sprintf("%s-%x", time.Unix(0, gs.step.Wall).UTC().Format("20060102-150405.000"), uint64(entry.Group)))
	gs.step.Log(event.Error, fmt.Sprintf("This server's copy of stream '%s > %s' may have messages that the cluster lacks, and is kept in %s "+
		"in the data directory; to read it, start a server without a cluster with that as its store_dir", entry.Account, entry.Name, path.Dir(dir)))

	catalog, alone := gs.catalog.Excerpt(entry), []replica.Member{{ID: aloneID, Server: gs.config.Server}}
	aside := event.Aside{
		Group: entry.Group, Dir: dir, Meta: encodeMetadata(entry, aloneID, alone),
		Catalog:     checkpoint.Update{Index: catalog.Applied(), Term: 1, Whole: true},
		CatalogMeta: jsapi.AppendJSON(nil, &placement.InitialState{Founder: gs.config.Server, Replica: aloneID, Members: alone, SetAside: true}),
	}
	for _, id := range catalog.AllSections() {
		if data, ok := catalog.AppendSection(nil, id); ok {
			aside.Catalog.Put = append(aside.Catalog.Put, checkpoint.Section{ID: id, Data: data})
		}
	}

	gs.dropLog(entry.Group)
	gs.drops[len(gs.drops)-1].Asides = []event.Aside{aside}
	gs.asides = append(gs.asides, aside)
}

// flushAsides passes the groups that are set aside to the first append, which is not later than the one that drops them.
func (gs *Groups) flushAsides(out *event.Outputs) {
	if len(gs.asides) == 0 {
		return
	}
	if at := slices.IndexFunc(out.Storage, func(op event.Op) bool { return op.Kind == event.Persist }); at >= 0 {
		out.Storage[at].Asides, gs.asides = gs.asides, nil
	}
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

	entry := &meta.Stream{
		Account: m.Account, Name: m.Name, Group: found.ID, Created: m.Created, Version: m.Version,
		Config: config, JSON: m.Config, InitialJSON: m.Config,
	}
	if version := gs.catalog.Version(); version.Has(rules.StreamsBeginRaised) {
		entry.InitialRules = version // the log does not say
	}
	return entry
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
