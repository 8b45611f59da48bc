package multiraft

import (
	"time"

	"weir/disk/msgstore"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/node/internal/fairshare"
	"weir/node/replica"
)

// Applied implements replica.Sink. It executes the effects of one applied entry in order, so that a message is stored before it is
// acknowledged.
func (gs *Groups) Applied(r *replica.Replica, batch *replica.Batch, effects *effect.List) {
	g := gs.byID[r.Group()]
	gs.accounts.WorkFor(g.Account)
	gs.checkpointer.noteApplied(g, r.Checkpoints.LastEntryBytes())
	if effects.ClockStep != 0 {
		gs.clockStepped(g, time.Duration(effects.ClockStep), batch != nil)
	}
	gs.noteTime(g, batch != nil)
	if gs.config.Observe != nil {
		gs.config.Observe(g.ID, r.Machine().Applied(), r.Machine().Digest, effects.Effects)
	}
	if g.ID == CatalogID {
		gs.applyToCatalog(g, r, batch, effects)
	} else {
		gs.applyToStream(g, r, batch, effects)
	}
	gs.verifyReplay(g, r)
}

// applyToCatalog executes the effects of a catalog entry.
func (gs *Groups) applyToCatalog(g *Group, r *replica.Replica, batch *replica.Batch, effects *effect.List) {
	// Start and stop groups first: a caller that is told of its new stream must find it.
	if !gs.recovery.detached {
		gs.catalogChanged(effects)
	}
	gs.followCatalog()
	gs.background.note(r, nil)
	for i := range effects.Effects {
		if f := &effects.Effects[i]; batch != nil && f.Kind == effect.Result {
			gs.observer.Effect(g, batch, f)
		}
	}
	gs.repairs.Applied(g.ID, r.Machine().Applied())
	if r.Serving() {
		gs.serve(g)
	}
}

// applyToStream executes the effects of a stream entry.
func (gs *Groups) applyToStream(g *Group, r *replica.Replica, batch *replica.Batch, effects *effect.List) {
	g.outcomeTable().Applied(r.Machine().Applied(), effects)
	g.Index.StartEntry(r.Machine().Applied())
	gs.configureIndex(g)
	var stored, changed, updated, partOfMore bool
	for i := range effects.Effects {
		f := &effects.Effects[i]
		switch f.Kind {
		case effect.Store:
			if !stored {
				partOfMore = r.Recovered() || !mostlyPayloads(effects, r.Checkpoints.LastEntryBytes())
			}
			stored = true
			g.Index.AppendShared(msgstore.Msg{Seq: f.Seq, Time: f.Time, Subject: f.Subject, Header: f.Header, Payload: f.Payload}, partOfMore)
			gs.checkpointer.noteIndexChanged(g)
		case effect.Forget:
			changed = true
			if f.Erase {
				// Look up the bytes to overwrite while the index still knows where they are.
				gs.checkpointer.erase(g, f.Seq, f.LastSeq)
			}
			g.Index.ForgetSized(f.Seq, f.LastSeq, int(f.Size))
			gs.checkpointer.noteIndexChanged(g)
		case effect.ForgetSet:
			changed = true
			g.Index.ForgetSet(f.Seqs)
		case effect.VersionRaised:
			gs.checkpointer.renewIfSparse(g)
			gs.observer.Effect(g, batch, f)
		case effect.StreamUpdated:
			changed, updated = true, true
			gs.capture(g)
			gs.observer.Effect(g, batch, f)
		default:
			gs.observer.Effect(g, batch, f)
		}
	}
	g.Index.EndEntry()
	gs.background.note(r, g.Index)
	gs.observer.Applied(g, stored, changed)
	if stored || changed {
		gs.usage.queueReport(g)
	}
	gs.usage.update(g)
	gs.repairs.Applied(g.ID, r.Machine().Applied())
	g.Account.applied.Count(effects, batch != nil)
	if batch != nil {
		gs.proposer.noteBatchApplied(g)
	}
	if g.Leads() {
		if updated && g.serving {
			gs.proposer.expireOverdue(g)
		}
		gs.serve(g)
		gs.proposer.armDeadline(g, gs.observer)
		gs.volumes.Applied(g.onVolume())
	}
}

// mostlyPayloads reports whether at least half of an entry is large payloads that it stores. The message index may then keep the entry in
// memory instead of copying them.
func mostlyPayloads(effects *effect.List, entryBytes int) bool {
	bytes := 0
	for i := range effects.Effects {
		if f := &effects.Effects[i]; f.Kind == effect.Store && len(f.Payload) >= msgstore.LargeBytesDefault {
			bytes += len(f.Payload)
		}
	}
	return 2*bytes >= entryBytes
}

// configureIndex tells the message index of a stream how to store messages from now on.
func (gs *Groups) configureIndex(g *Group) {
	version := max(gs.Version(), g.Stream.Version()) // at a start, the stream knows of a raise before the server does
	config := g.Stream.Config()
	g.Index.Allow(version.Has(rules.BlocksSummarized), version.Has(rules.BlocksPacked))
	g.Index.AllowSparseTail(version.Has(rules.SparseLastBlock))
	g.Index.SetCompress(config.Compression != jsapi.NoCompression)
	g.Index.SetBlockBytes(blockBytesFor(config))
}

// resumeIndex takes over a message index that comes from a checkpoint or a snapshot, with the erasing and compacting that it has left to do.
func (gs *Groups) resumeIndex(g *Group) {
	gs.configureIndex(g)
	if g.Index.Erasing() || g.Index.Wasteful() {
		gs.checkpointer.force(g) // a rewrite follows
	}
}

// ProposalDropped implements replica.Sink.
func (gs *Groups) ProposalDropped(r *replica.Replica, batch *replica.Batch) {
	if g := gs.byID[r.Group()]; g != nil && g.Account != nil {
		gs.observer.ProposalDropped(g, batch)
	}
}

// limitApplying bounds how much of a group's log one step applies while its account competes with others, or when an entry is costly.
func (gs *Groups) limitApplying(g *Group, config *replica.Config) {
	config.Postpones = func(entry []byte) bool { return gs.mustPostpone(g, entry) }
	if g.Account == nil {
		return
	}
	config.Shares = gs.accounts.Shared
	config.BatchBytes = fairshare.EntryBytes
	config.Estimator = func() replica.Estimator { return g.Stream.Estimator() }
}

// mustCatchUp reports whether no entry of the group may wait: a final checkpoint or a snapshot is about to replace its files.
func (gs *Groups) mustCatchUp(g *Group) bool { return gs.status.stopping || gs.snapshots.Holds(g.ID) }

// mustPostpone reports whether an entry waits for background work, or because its account has done enough in this step.
func (gs *Groups) mustPostpone(g *Group, entry []byte) bool {
	if g.ID == CatalogID && !gs.status.catalogCurrent {
		return false // clients may rely on these streams already
	}
	return (gs.overBudget(g) || gs.background.prepares(g.Replica, entry)) && !gs.mustCatchUp(g)
}

// overBudget reports whether the group's account has used up what this step applies for it. The group then waits for its turn.
func (gs *Groups) overBudget(g *Group) bool {
	if g.Account == nil || g.Replica.IsLeader() && !g.Replica.Serving() {
		return false // every client of the stream waits for a new leader to catch up
	}
	// A memory stream has no sync that would slow its publishers down, so its entries would pile up under the lower limit.
	if gs.accounts.Shared() && !g.Replica.Volatile() && !gs.accounts.Turns.Alone(g.Account.Name(), gs.step.Mono) {
		return gs.applyBudget.Exhausted(&g.Account.applied, g.ID, fairshare.ApplyShared)
	}
	if g.Index.InDraft() {
		return false // the end of the step would write the payloads a second time, which costs more than the rest of this one append
	}
	return gs.applyBudget.Exhausted(&g.Account.applied, g.ID, fairshare.ApplyAlone)
}

// applyPostponed does one slice of background work, and continues applying the entries that earlier steps deferred.
func (gs *Groups) applyPostponed() {
	behind := gs.applyBudget.Take()
	if g := gs.withReplica(gs.background.next()); g != nil {
		gs.accounts.WorkFor(g.Account)
		gs.background.work(g.Replica, g.Index)
		if g.Index != nil {
			gs.checkpointer.noteIndexChanged(g)
		}
		behind = append(behind, g.ID)
	}
	for _, id := range behind {
		if g := gs.withReplica(id); g != nil {
			gs.accounts.WorkFor(g.Account)
			g.Replica.Advance(gs)
			gs.proposer.markIfDirty(g)
		}
	}
}
