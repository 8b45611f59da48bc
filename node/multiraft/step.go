package multiraft

import (
	"fmt"

	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/spec/assert"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// The engine passes in the inputs of a step (the Handle methods, ServerUp, ServerDown), and ends it with Resume, ProposeAll, Fence, Flush
// and EndStep, in this order.

// HandleFrame handles a frame about groups from another server.
func (gs *Groups) HandleFrame(p *peers.Peer, f *peerwire.Frame) error {
	switch f.Kind {
	case peerwire.Raft:
		if !gs.upgrade.CanStore(p) {
			return nil // Raft sends it again
		}
		return gs.receiveMessage(p, f)
	case peerwire.Beat:
		return gs.receiveHeartbeats(p, f.Payload)
	case peerwire.Ping:
		gs.peers.Send(p.ID, &peerwire.Frame{Kind: peerwire.Pong, Token: f.Token, Clock: uint64(gs.step.Now().Wall)})
	case peerwire.Pong:
		gs.peers.Pong(p, f, gs.step.Mono)
		gs.clock.Heard(p.ID, int64(f.Token), gs.step.Mono, int64(f.Clock))
	case peerwire.Lead:
		return gs.leaders.receive(p.ID, f.Payload, gs.step.Wall)
	case peerwire.Propose:
		return gs.receiveCatalogProposal(f)
	case peerwire.Join:
		wasUnready := p.Hello.Unready
		if err := gs.placement.Introduced(p, f); err != nil {
			return err
		}
		if wasUnready && !p.Hello.Unready {
			gs.usage.queueAllReports() // until its catalog was current, it has ignored the sizes of streams that it did not know
		}
		gs.upgrade.Review(p)
	case peerwire.SnapGet, peerwire.SnapPart, peerwire.SnapEnd:
		if gs.withReplica(f.Group) != nil {
			return gs.snapshots.Take(p, f)
		}
	case peerwire.Digest:
		if g := gs.withReplica(f.Group); g != nil && !gs.volumes.Ignores(g.onVolume(), p.ID) {
			gs.repairs.ReceiveDigest(f.Group, p.ID, f.Index, f.Digest)
		}
	case peerwire.Positions:
		return gs.volumes.Receive(p, f)
	case peerwire.Use:
		return gs.usage.receive(p.ID, &gs.leaders, f.Payload)
	default:
		return fmt.Errorf("%w: kind %d does not belong here", peerwire.ErrMalformed, f.Kind)
	}
	return nil
}

// HandleCompletion handles the completion of a storage operation.
func (gs *Groups) HandleCompletion(c *event.Completion) {
	switch c.Kind {
	case event.Persist:
		gs.journal.Persisted(c)
		gs.saveIfUnreadable(c.Unreclaimed)
	case event.Probe:
		gs.journal.Probed(c)
		gs.saveIfUnreadable(c.Unreclaimed)
		gs.saveIfUnreadable(c.Unerased)
	case event.Hollow:
		gs.space.hollowed(c)
	case event.RaiseFormat:
		gs.upgrade.Written(c.Err)
	case event.Fetch:
		gs.fetched(c)
	case event.Save:
		gs.checkpointer.saved(c)
		gs.handovers.watch(gs.byID[c.Group])
	case event.Rewrite:
		gs.checkpointer.rewritten(c)
	case event.Scrub:
		gs.repairs.Scrubbed(c)
	case event.Pin, event.ReadPart, event.Stage, event.StagePart:
		gs.snapshots.Done(c)
	case event.Install:
		gs.endUnloading(c)
		gs.snapshots.Done(c)
	case event.SaveDigests:
		if c.Err != nil {
			gs.step.Log(event.Warn, "The next start cannot verify its replay of the log: "+c.Err.Error())
		}
	case event.SavePositions:
		gs.volumes.Saved(c.Err)
	case event.Drop:
		gs.journal.NoteFreed()
		if c.Err != nil {
			gs.step.Log(event.Error, fmt.Sprintf("Failed to remove the files of deleted group %d: %v", c.Group, c.Err))
		}
	default:
		assert.Unreachable("kind of completion", uint64(c.Kind))
	}
}

// HandleTimer handles an expired timer.
func (gs *Groups) HandleTimer(t step.Timer) {
	g := gs.byID[ident.Group(t.Owner)] // nil for deadlines that belong to no group, or to a deleted one
	switch t.Kind {
	case step.TimerGroupDeadline:
		if g != nil {
			gs.proposer.deadlinePassed(g, t.At, gs.observer)
		}
	case step.TimerGather:
		if g != nil {
			gs.proposer.endDelay(g, t.At)
		}
	case step.TimerLazy:
		if g != nil {
			gs.proposer.endLazyDelay(g)
		}
	case step.TimerAppendRetry:
		gs.journal.Retry()
	case step.TimerSpaceProbe:
		gs.journal.ProbeIfShort()
		gs.space.reclaimIfShort()
	case step.TimerRest:
		gs.checkpointer.sweepIdle()
		gs.space.sweep()
	case step.TimerScrub:
		gs.repairs.Scrub()
		gs.armScrub()
	case step.TimerTick:
		gs.tick()
	case step.TimerCommits:
		gs.commits.release(gs.sendDelayed)
	default:
		assert.Unreachable("kind of timer", uint64(t.Kind))
	}
}

// tick does the periodic work of a clustered server.
func (gs *Groups) tick() {
	gs.ticker.tickPeers(gs)
	gs.clock.logChange(gs.step)
	gs.volumes.Tick()
	gs.ticker.tickGroups(gs, func(g *Group) {
		gs.confirmCurrent(g)
		gs.reportIfLost(g)
		gs.volumes.ContinueAlone(g.onVolume())
	})
	gs.placement.Tick()
	gs.rejoinCatalog()
	gs.repairs.Tick()
	gs.handovers.tick(gs.ticker.ticks, gs.ticker.awake)
	gs.awaitCurrentCatalog()
	gs.snapshots.Tick()
	gs.usage.broadcast(gs.ticker.ticks)
	gs.announceSpace()
	if gs.ticker.ticks%readinessTicks == 0 {
		gs.announceReadiness()
		gs.sampleDisk()
	}
	gs.ticker.arm()
}

// ServerUp handles a new session with another server.
func (gs *Groups) ServerUp(id ident.Server) {
	gs.upgrade.ServerUp(gs.peers.Get(id))
	gs.peers.Send(id, &peerwire.Frame{Kind: peerwire.Ping, Token: uint64(gs.step.Mono)}) // compare clocks as early as possible
	gs.volumes.ServerUp(gs.peers.Get(id))
	gs.announceAll(id)
	gs.repairs.ServerUp(id)
	gs.readiness.stale = true
	gs.usage.queueAllReports()
	gs.placement.ServerUp()
}

// ServerDown handles the end of a session. The groups led by that server start an election.
func (gs *Groups) ServerDown(id ident.Server) {
	gs.clock.Forget(id)
	gs.volumes.ServerDown(id)
	gs.leaders.serverDown(id)
	gs.snapshots.Lost(id)
	for _, g := range gs.running {
		gs.ticker.replaceLeader(g, id, gs)
		// A leader without a majority must step down, or it would assume that returning followers still have what they once acknowledged.
		// And the catalog stops waiting for a server that was removed.
		if g.Leads() && (!gs.ticker.hasQuorum(g) || g == gs.catalogGroup && !gs.placement.Converged(CatalogID)) {
			gs.ticker.wake(g, gs)
		}
	}
}

// Online reports whether a server can be reached.
func (gs *Groups) Online(id ident.Server) bool {
	return id == gs.config.Server || gs.peers.Get(id) != nil
}

// WakeTransfers continues the snapshot transfers that are due.
func (gs *Groups) WakeTransfers() {
	if at := gs.snapshots.Deadline(); at != 0 && at <= gs.step.Mono {
		gs.snapshots.Wake()
	}
}

// Resume runs the work that earlier steps deferred.
func (gs *Groups) Resume() {
	gs.applyPostponed()
	gs.repairs.FenceCondemned()
	gs.fetches.AnswerMissing()
	gs.upgrade.Advance()
	gs.checkDisk()
}

// ProposeAll proposes the commands collected in this step and reports whether there were any.
func (gs *Groups) ProposeAll() bool {
	gs.volumes.InformWitnessesIfDue()
	proposed := gs.proposer.flush(gs)
	if proposed {
		gs.snapshots.Busy()
	}
	return proposed
}

// Fence stops the replicas whose state machines have panicked, before their state can be read or saved. It reports whether there were any.
func (gs *Groups) Fence() bool { return gs.repairs.FenceCondemned() }

// Submit queues a storage operation to follow the step's checkpoints.
func (gs *Groups) Submit(op event.Op) { gs.submitted = append(gs.submitted, op) }

// submitWithTicket is Submit for an operation that has no ticket yet. It returns 0 for one that does not complete.
func (gs *Groups) submitWithTicket(op event.Op) event.Ticket {
	if op.Kind.Completes() {
		op.Ticket = gs.journal.Ticket()
	}
	gs.Submit(op)
	return op.Ticket
}

// Flush emits the step's storage operations and reports whether another step is needed immediately.
func (gs *Groups) Flush(out *event.Outputs) (again bool) {
	gs.upgrade.Flush(out)
	gs.recordNewStreams()
	gs.journal.Flush(out, gs.status.stopping)
	gs.volumes.Flush(out)
	gs.checkpointer.flushBlocks(out)
	out.Storage, again = gs.fetches.Flush(out.Storage)
	gs.flushReadAhead(out)
	gs.checkpointer.flushCheckpoints(out)
	gs.checkpointer.flushRewrites(out)
	moveOps(out, &gs.space.hollows)
	moveOps(out, &gs.submitted)
	moveOps(out, &gs.drops)
	return again
}

// moveOps emits the operations of a queue and empties it.
func moveOps(out *event.Outputs, queue *[]event.Op) {
	out.Storage = append(out.Storage, *queue...)
	clear(*queue)
	*queue = (*queue)[:0]
}

// EndStep resets the per-step apply budgets of the accounts.
func (gs *Groups) EndStep() { gs.applyBudget.EndStep() }

// Deadline returns the monotonic time by which another step is needed, apart from timers, or 0.
func (gs *Groups) Deadline() int64 {
	if gs.leaders.hasChanges() || gs.applyBudget.Behind() {
		return gs.step.Mono
	}
	return step.Earliest(gs.snapshots.Deadline(), gs.journal.Deadline(), gs.background.deadline(gs.step.Mono), gs.upgrade.Deadline(),
		gs.disk.Deadline())
}

// Asleep returns a group that is not ticked although it is not quiescent, and would therefore never make progress. The simulator checks
// that there is none.
func (gs *Groups) Asleep() (ident.Group, bool) {
	for _, g := range gs.running {
		if gs.ticker.stuck(g) {
			return g.ID, true
		}
	}
	return 0, false
}
