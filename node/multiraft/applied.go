package multiraft

import (
	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/effect"
	"weir/node/replica"
)

// Applied implements replica.Sink. It executes the effects of one applied entry in order, so that a message is stored before it is
// acknowledged.
func (gs *Groups) Applied(r *replica.Replica, batch *replica.Batch, effects *effect.List) {
	g := gs.byID[r.Group()]
	gs.world.WorkFor(g.Account)
	gs.saver.noteAppended(g, r.Checkpoints.LastEntryBytes())
	gs.noteTime(g, batch != nil)
	if gs.config.Observe != nil {
		gs.config.Observe(g.ID, r.Machine().Applied(), r.Machine().Digest, effects.Effects)
	}
	if g.ID == CatalogID {
		// Start and stop groups first: a caller that is told of its new stream must find it.
		gs.lifecycle.catalogApplied(effects)
		gs.proposals.slicer.Note(r, nil)
		gs.resolve(g, batch, effects)
		gs.repairs.Applied(g.ID, r.Machine().Applied())
		if r.Serving() {
			gs.serve(g)
		}
		return
	}
	g.Index.StartEntry(r.Machine().Applied())
	stored, changed := false, false
	for i := range effects.Effects {
		f := &effects.Effects[i]
		switch f.Kind {
		case effect.Store:
			stored = true
			g.Index.AppendShared(msgstore.Msg{Seq: f.Seq, Time: f.Time, Subject: f.Subject, Header: f.Header, Payload: f.Payload}, r.Recovered())
			gs.saver.touch(g)
		case effect.Forget:
			changed = true
			if f.Erase {
				// Look up the bytes to overwrite while the index still knows where they are.
				gs.saver.erase(g, f.Seq, f.LastSeq)
			}
			g.Index.ForgetRange(f.Seq, f.LastSeq)
			gs.saver.touch(g)
		case effect.ForgetSet:
			changed = true
			g.Index.ForgetSet(f.Seqs)
		case effect.StreamUpdated:
			changed = true
			gs.lifecycle.capture(g)
			gs.world.Effect(g, batch, f)
		default:
			gs.world.Effect(g, batch, f)
		}
	}
	gs.proposals.slicer.Note(r, g.Index)
	gs.world.Applied(g, stored, changed)
	if stored || changed {
		gs.usage.reportUse(g)
	}
	gs.usage.noteUse(g)
	gs.repairs.Applied(g.ID, r.Machine().Applied())
	g.Account.portion.Count(effects, batch != nil)
	if batch != nil {
		g.ticking = max(g.ticking-1, 0) // the Ticks may be in later batches, but further ones do no harm
	}
	if g.Leads() {
		gs.serve(g)
		gs.proposals.armGroup(g)
	}
}

// resolve delivers the results of a catalog entry to the waiting callers.
func (gs *Groups) resolve(g *Group, batch *replica.Batch, effects *effect.List) {
	for i := range effects.Effects {
		if f := &effects.Effects[i]; batch != nil && f.Kind == effect.Result {
			gs.world.Effect(g, batch, f)
		}
	}
}

// Undone implements replica.Sink.
func (gs *Groups) Undone(r *replica.Replica, batch *replica.Batch) {
	if g := gs.byID[r.Group()]; g != nil && g.Account != nil {
		gs.world.Undone(g, batch)
	}
}

// capture subscribes the stream to its subjects on this server, even if it has no replica here. A stream that is being restored captures
// nothing.
func (l *lifecycle) capture(g *Group) {
	config, version := g.Entry.Config, g.Entry.Version
	if g.Stream != nil && g.Stream.ConfigVersion() >= g.captured { // a new replica starts with the first configuration
		config, version = g.Stream.Config(), g.Stream.ConfigVersion()
	}
	if g.captured = version; config.Restoring() {
		l.groups.world.Release(g)
		return
	}
	g.Account.Capture(g.ID, config.Subjects)
	if !l.opened || replays(g.Replica) && g.Stream.Applied() > 0 {
		g.Account.FinishCapture(g.ID) // clients already rely on these subjects
	}
	g.Account.AdvertiseReplies(g.ID, config.Name)
}

// serve starts serving a group that this server leads. It is idempotent.
func (gs *Groups) serve(g *Group) {
	if g.serving {
		return
	}
	g.serving, g.ledSince = true, gs.now.Mono
	if g.Account != nil && g.Entry != nil {
		g.Account.Lead(g.ID, g.Entry.Name)
	}
	gs.leaders.Note(g.ID, gs.config.Server, g.Replica.Term(), gs.wall)
	gs.ticker.announce(g)
	gs.world.Elected(g)
	if g.ID == CatalogID {
		return
	}
	gs.lifecycle.followCatalog(g)
	gs.usage.reportUse(g)
	if !gs.clustered() {
		gs.lifecycle.endMemoryConsumers(g)
	}
	gs.world.Serves(g)
}

// endMemoryConsumers deletes consumers with memory storage after a standalone server restarts. Clients expect that and recreate them.
func (l *lifecycle) endMemoryConsumers(g *Group) {
	for _, c := range g.Stream.Consumers() {
		if c.Config().MemoryStorage {
			l.groups.Propose(g, new(command.DeleteConsumerArgs{Name: c.Name(), ID: c.ID()}.Command()), nil)
		}
	}
}

// resign stops serving a group after this server has lost its leadership.
func (gs *Groups) resign(g *Group) {
	if !g.serving {
		return
	}
	stalled := g.Replica != nil && g.Replica.Leader() == 0 && !gs.ticker.hasQuorum(g)
	g.serving, g.ticking, g.following = false, 0, 0
	gs.leaders.Resigned(g.ID)
	if g.ID != CatalogID {
		gs.usage.noteUse(g)
	}
	gs.world.Lost(g, stalled)
}
