package multiraft

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"weir/disk/wal"
	"weir/model/effect"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/event"
	"weir/node/multiraft/internal/placement"
	"weir/node/replica"
	"weir/spec/ident"
)

// lifecycle starts and stops replicas as the catalog dictates.
type lifecycle struct {
	groups    *Groups
	recovered map[ident.Group]*event.Group // not yet claimed by the catalog
	opened    bool                         // the catalog has been up to date once since startup
	asking    bool                         // a read barrier on the catalog is in flight
	replacing bool                         // a catalog snapshot is being installed and its groups are not claimed yet
	drops     []event.Op                   // pending removals of the files of deleted groups
}

// openCatalog starts the catalog from its recovered state, or creates it on a standalone server. A clustered server without a catalog waits to
// found or join one.
func (l *lifecycle) openCatalog() error {
	found := l.recoveredOf(CatalogID)
	delete(l.recovered, CatalogID)
	l.groups.catalogGroup, l.groups.catalog = &Group{ID: CatalogID, Health: l.groups.repairs.Watch(CatalogID)}, meta.New()
	l.groups.byID[CatalogID] = l.groups.catalogGroup
	if found != nil && found.Damage == nil && len(found.Log.Meta) == 0 {
		found.Damage = fmt.Errorf("the log holds it without its description: %w", wal.ErrCorrupt)
	}
	id := l.groups.random.Uint64()>>1 | 1
	l.groups.placement.Await(id, found != nil && found.Damage != nil)
	switch {
	case found != nil && found.Damage != nil && !l.groups.clustered():
		return fmt.Errorf("the catalog of streams is damaged, restore the data directory from a copy: %w", found.Damage)
	case found != nil && found.Damage != nil:
		// The replica may have forgotten votes and acknowledgements, so it rejoins under a new id.
		l.groups.world.Log(event.Error, "Local stream catalog is damaged; fetching it from the other servers: "+found.Damage.Error())
		return nil
	case found == nil && l.groups.clustered() && (l.groups.config.Expected > 1 || len(l.recovered) > 0):
		return nil
	case found == nil && len(l.recovered) > 0:
		return errors.New("the log holds streams and no catalog of them, restore the data directory from a copy")
	case found == nil:
		birth := placement.Birth{Founder: l.groups.config.Server, Replica: id}
		birth.Members = []replica.Member{{ID: id, Server: l.groups.config.Server}}
		return l.startCatalog(&birth, nil)
	}
	var birth placement.Birth
	if err := json.Unmarshal(found.Log.Meta, &birth); err != nil {
		return fmt.Errorf("description of the catalog in the log: %w", err)
	}
	if err := l.startCatalog(&birth, found); err != nil || l.groups.clustered() {
		return err
	}
	for _, g := range l.groups.order {
		if err := placement.CheckAlone(g.Replica.Members()); err != nil {
			return err
		}
	}
	return nil
}

// startCatalog starts this server's replica of the catalog.
func (l *lifecycle) startCatalog(birth *placement.Birth, found *event.Group) error {
	initial, err := json.Marshal(birth)
	if err != nil {
		return err
	}
	if l.groups.placement.Damaged() {
		l.endLog(CatalogID)
	}
	l.groups.placement.Begin(birth)
	start := startState{machine: l.groups.catalog, found: found, initial: initial, id: birth.Replica, members: birth.Members}
	if err := l.startGroup(l.groups.catalogGroup, &start); err != nil {
		return fmt.Errorf("the catalog of streams cannot be loaded: %w", err)
	}
	return nil
}

// openStreams opens the streams that the catalog knows from its checkpoint; the others come as its log is applied.
func (l *lifecycle) openStreams() {
	for _, entry := range l.groups.catalog.All() {
		l.openStream(entry)
	}
}

// becomeCurrent waits for the catalog to catch up with its leader, then drops the streams that were deleted or moved while this server was
// down and starts serving the rest.
func (l *lifecycle) becomeCurrent() {
	if l.opened || l.asking || l.groups.catalogGroup == nil || l.groups.catalogGroup.Replica == nil || !l.groups.clockCompared() {
		return
	}
	l.asking = true
	l.groups.Read(l.groups.catalogGroup, func(ok bool) {
		l.asking = false
		if !ok || l.opened || l.replacing {
			return
		}
		l.endUnknown()
		l.opened = true
		for _, g := range slices.Clone(l.groups.order) {
			if g.ID != CatalogID && g.Leads() {
				l.groups.serve(g)
				l.groups.proposals.armGroup(g)
			}
		}
	})
}

// endUnknown drops the recovered groups that the catalog does not place here.
func (l *lifecycle) endUnknown() {
	for _, id := range slices.Sorted(maps.Keys(l.recovered)) {
		l.endLog(id)
	}
	l.recovered = nil
}

// openStream registers a stream of the catalog and starts its replica if it is placed on this server.
func (l *lifecycle) openStream(entry *meta.Stream) {
	g := &Group{ID: entry.Group, Entry: entry, Account: l.groups.world.Account(entry.Account)}
	g.Health = l.groups.repairs.Watch(g.ID)
	if l.groups.clustered() {
		g.opened = &l.opened
	}
	l.groups.byID[g.ID] = g
	l.groups.byName[streamKey{entry.Account, entry.Name}] = g
	l.groups.leaders.Appeared(g.ID)
	if _, ok := entry.On(l.groups.config.Server); ok || len(entry.Replicas) == 0 {
		l.startHere(g)
		return
	}
	if g.Account != nil {
		l.capture(g)
	}
	l.groups.usage.noteUse(g)
}

// recoveredOf returns the recovered state of a group, or nil if the group is new here.
func (l *lifecycle) recoveredOf(id ident.Group) *event.Group {
	found := l.recovered[id]
	if found == nil && l.groups.config.Hidden != nil && !l.opened {
		return &event.Group{ID: id, NextBlock: 1, Damage: l.groups.config.Hidden}
	}
	return found
}

// startHere starts this server's replica of a stream from its recovered state.
func (l *lifecycle) startHere(g *Group) {
	found := l.recoveredOf(g.ID)
	if g.kept != nil {
		found, g.kept = g.kept, nil
	}
	if bootstrapAhead(g.Entry, l.groups.config.Server, found) {
		// The local catalog is stale; startHere runs again once it learns of the replica that owns this log. Starting the older replica
		// would drop the log, and with it votes and acknowledgements.
		if g.Account != nil {
			l.capture(g)
		}
		return
	}
	delete(l.recovered, g.ID)
	if l.volatile(g.Entry) {
		found = nil
	}
	if err := l.startStream(g, found); err != nil {
		if l.groups.clustered() && g.Account != nil && g.Account.limits != nil {
			// In a cluster the replica can be replaced from the others.
			l.groups.repairs.Fence(g.ID, err)
			return
		}
		if errors.Is(err, errNoStorage) {
			g.kept = found
		}
		if mine, ok := g.Entry.On(l.groups.config.Server); ok {
			g.stoppedID = mine.ID
		}
		l.groups.repairs.Unavailable(g.ID, err)
		l.groups.world.Log(event.Error, fmt.Sprintf("Stream '%s > %s' is not available, its data is left untouched: %v",
			g.Entry.Account, g.Entry.Name, err))
	}
}

func (l *lifecycle) startStream(g *Group, found *event.Group) error {
	switch {
	case g.Account == nil || g.Account.limits == nil:
		return errNoStorage
	case found != nil && found.Damage != nil:
		return found.Damage
	}
	first, err := bootstrapOf(g.Entry, l.groups.config.Server, found)
	if err != nil {
		return err
	}
	if found != nil && first.Stale {
		// The log belongs to a replica that has been removed from the group.
		l.endLog(g.ID)
		found = nil
	}
	g.Stream = stream.New(l.streamOptions(g.Entry, first.Config, first.Version))
	g.Index = l.newIndex(g.Entry)
	if found != nil {
		g.Index.Restore(found.NextBlock, found.Blocks)
	}
	start := startState{machine: g.Stream, found: found, initial: first.Data, id: first.Replica, members: first.Members}
	if err := l.startGroup(g, &start); err != nil {
		return err
	}
	l.capture(g)
	l.groups.usage.noteUse(g)
	return nil
}

// groupChanged reacts to a catalog change of one stream. The rest of the entry has been applied too, so a new stream may already be
// deleted.
func (l *lifecycle) groupChanged(f *effect.Effect) {
	g, entry := l.groups.byID[f.Group], l.groups.catalog.ByGroup(f.Group)
	if g != nil {
		l.groups.world.Changes(g, entry)
	}
	switch {
	case f.Kind == effect.GroupDeleted:
		if g != nil {
			l.endStream(g)
		}
	case entry == nil:
	case f.Kind == effect.GroupCreated:
		l.openStream(entry)
		l.campaignAsPreferred(l.groups.byID[f.Group])
		l.groups.world.Appeared(entry)
	case f.Kind == effect.GroupUpdated:
		g.Entry = entry
		l.groups.usage.noteUse(g)
		l.followCatalog(g)
		l.groups.world.Appeared(entry) // the update may be the end of a restore
		if g.Replica == nil && g.Account != nil && !g.Health.Stopped() {
			l.capture(g)
		}
	default:
		l.applyPlacement(g, entry)
	}
}

// catalogApplied executes the effects of a catalog entry.
func (l *lifecycle) catalogApplied(effects *effect.List) {
	for i := range effects.Effects {
		f := &effects.Effects[i]
		switch f.Kind {
		case effect.GroupCreated, effect.GroupUpdated, effect.GroupPlaced, effect.GroupSettled, effect.GroupDeleted:
			l.groupChanged(f)
		case effect.ServerRegistered:
			l.groups.ticker.awaken(l.groups.catalogGroup)
		case effect.ServerRemoved:
			l.groups.ticker.awaken(l.groups.catalogGroup)
			if f.Server == l.groups.config.Server {
				l.groups.placement.NoteRemoved()
			}
			if s := l.groups.catalog.Server(f.Server); s != nil && l.groups.catalogGroup.Leads() {
				l.groups.world.ServerRemoved(s)
			}
		}
	}
	l.becomeCurrent()
}

// campaignAsPreferred starts the first election of a new group if this server is its preferred leader.
func (l *lifecycle) campaignAsPreferred(g *Group) {
	if !l.groups.clustered() || g.Replica == nil || len(g.Entry.Replicas) < 2 || g.Entry.Replicas[0].Server != l.groups.config.Server {
		return
	}
	g.createdTick = max(l.groups.ticker.ticks, 1)
	l.groups.ticker.campaign(g)
}

// applyPlacement reacts to a new placement of a stream by starting, keeping or dropping the local replica.
func (l *lifecycle) applyPlacement(g *Group, entry *meta.Stream) {
	g.Entry = entry
	mine, here := entry.On(l.groups.config.Server)
	switch {
	case g.Replica != nil && (!here || g.Replica.ID() != mine.ID):
		l.dropReplica(g)
		if here {
			l.startHere(g)
		} else if g.Account != nil {
			l.capture(g)
		}
	case g.Replica == nil && (here || g.Health.Stopped() && l.opened):
		if g.Health.Stopped() && !l.opened {
			// The local catalog may be stale, and a damaged log does not reveal its replica id. Assume that it is this one.
			g.stoppedID = mine.ID
		}
		if g.Health.Stopped() && here && mine.ID == g.stoppedID {
			return // still waiting to be replaced
		}
		if g.Health.Stopped() { // the remaining files belong to a replica that has been removed
			g.kept = nil
			l.endLog(g.ID)
			l.groups.repairs.Watch(g.ID)
		}
		if here {
			l.startHere(g)
		} else if g.Account != nil {
			l.capture(g)
		}
	default:
		l.groups.ticker.awaken(g)
	}
}
