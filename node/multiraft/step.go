package multiraft

import (
	"fmt"

	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/node/multiraft/internal/journal"
	"weir/node/multiraft/internal/repair"
	"weir/spec/assert"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// HandleFrame handles a frame about groups from another server.
func (gs *Groups) HandleFrame(p *peers.Peer, f *peerwire.Frame) error {
	switch f.Kind {
	case peerwire.Raft:
		return gs.raftMessage(p, f)
	case peerwire.Beat:
		return gs.ticker.beatsFrom(p, f.Payload)
	case peerwire.Ping:
		gs.peers.Send(p.ID, &peerwire.Frame{Kind: peerwire.Pong, Token: f.Token, Clock: uint64(gs.now.Wall)})
	case peerwire.Pong:
		p.RTTNanos = gs.now.Mono - int64(f.Token)
		gs.clock.Heard(p.ID, int64(f.Token), gs.now.Mono, int64(f.Clock))
	case peerwire.Lead:
		return gs.leaders.Learn(p.ID, f.Payload, gs.wall)
	case peerwire.Propose:
		return gs.lifecycle.proposeFor(f)
	case peerwire.Join:
		return gs.placement.Introduced(p, f)
	case peerwire.SnapGet, peerwire.SnapPart, peerwire.SnapEnd:
		if g := gs.byID[f.Group]; g != nil && g.Replica != nil {
			return gs.transfers.Take(p, f)
		}
	case peerwire.Digest:
		gs.repairs.ReceiveDigest(f.Group, p.ID, f.Index, f.Digest)
	case peerwire.Use:
		return gs.usage.receiveUsage(f.Payload)
	default:
		return fmt.Errorf("%w: kind %d does not belong here", peerwire.ErrMalformed, f.Kind)
	}
	return nil
}

// Done handles the completion of a storage operation other than those of the Journal.
func (gs *Groups) Done(c *event.Completion) {
	switch c.Kind {
	case event.Fetch:
		gs.reads.Done(c)
	case event.Save:
		gs.saver.saved(c)
	case event.Rewrite:
		gs.saver.rewritten(c)
	case event.Scrub:
		gs.repairs.Scrubbed(c)
	case event.Pin, event.ReadPart, event.Stage, event.StagePart, event.Install:
		gs.transfers.Done(c)
	case event.Drop:
		if c.Err != nil {
			gs.world.Log(event.Error, fmt.Sprintf("Failed to remove the files of deleted group %d: %v", c.Group, c.Err))
		}
	default:
		assert.Unreachable("kind of completion", uint64(c.Kind))
	}
}

// Fire handles an expired timer.
func (gs *Groups) Fire(t step.Timer) {
	g := gs.byID[ident.Group(t.Owner)] // nil for deadlines that belong to no group
	switch t.Kind {
	case step.TimerGroupDeadline:
		if g != nil {
			gs.proposals.tickGroup(g, t.At)
		}
	case step.TimerGather:
		if g != nil {
			gs.proposals.gathered(g, t.At)
		}
	case step.TimerLazy:
		if g != nil {
			g.lazy = false
			gs.proposals.markDirty(g)
		}
	case step.TimerAppendRetry:
		gs.journal.Retry()
	case step.TimerSpaceProbe:
		gs.journal.Probe()
	case step.TimerRest:
		gs.saver.sweepIdle()
	case step.TimerScrub:
		gs.repairs.Scrub()
		gs.armScrub()
	case step.TimerTick:
		gs.ticker.tick()
	case step.TimerCommits:
		gs.commits.Release()
	default:
		assert.Unreachable("kind of timer", uint64(t.Kind))
	}
}

// Deadline returns the monotonic time by which another step is needed, apart from timers, or 0.
func (gs *Groups) Deadline() int64 {
	if gs.leaders.HasNews() || gs.proposals.portions.Behind() {
		return gs.now.Mono
	}
	return step.Earliest(gs.transfers.Deadline(), gs.journal.Deadline(), gs.proposals.slicer.Deadline(gs.now.Mono))
}

// armScrub sets the timer for the next scrub.
func (gs *Groups) armScrub() { gs.timers.Set(gs.now.Mono+repair.ScrubNanos, step.TimerScrub, 0) }

// Resume runs deferred work at the end of a step.
func (gs *Groups) Resume() {
	gs.proposals.applyPostponed()
	gs.repairs.FenceCondemned()
	gs.reads.AnswerMissing()
}

// WakeTransfers continues the snapshot transfers that are due.
func (gs *Groups) WakeTransfers() {
	if at := gs.transfers.Deadline(); at != 0 && at <= gs.now.Mono {
		gs.transfers.Wake()
	}
}

// Fence stops the replicas whose state machines have panicked, before their state can be read or saved. It reports whether there were any.
func (gs *Groups) Fence() bool { return gs.repairs.FenceCondemned() }

// Flush emits the step's storage operations and reports whether another step is needed immediately.
func (gs *Groups) Flush(out *event.Outputs) (again bool) {
	gs.journal.Flush(out, gs.stopping)
	gs.saver.flushBlocks(out)
	out.Storage, again = gs.reads.Flush(out.Storage)
	gs.saver.flushSaves(out)
	gs.saver.flushRewrites(out)
	out.Storage = append(out.Storage, gs.orders...)
	clear(gs.orders)
	gs.orders = gs.orders[:0]
	out.Storage = append(out.Storage, gs.lifecycle.drops...)
	clear(gs.lifecycle.drops)
	gs.lifecycle.drops = gs.lifecycle.drops[:0]
	return again
}

// EndStep resets the per-step apply budgets of the accounts.
func (gs *Groups) EndStep() { gs.proposals.portions.EndStep() }

// Order queues a storage operation to follow the step's checkpoints.
func (gs *Groups) Order(op event.Op) { gs.orders = append(gs.orders, op) }

// Journal returns the write-ahead log of the groups. The engine passes it the completions of its operations.
func (gs *Groups) Journal() *journal.Journal { return gs.journal }

// ServerUp handles a new session with another server.
func (gs *Groups) ServerUp(id ident.Server) {
	gs.peers.Send(id, &peerwire.Frame{Kind: peerwire.Ping, Token: uint64(gs.now.Mono)}) // compare clocks as early as possible
	gs.ticker.announceLed(id)
	for _, g := range gs.order {
		gs.usage.reportUse(g)
	}
	gs.placement.FoundOrJoin()
}

// ServerDown handles the end of a session. The groups led by that server start an election.
func (gs *Groups) ServerDown(id ident.Server) {
	gs.clock.Forget(id)
	gs.leaders.Lost(id)
	gs.transfers.Lost(id)
	for _, g := range gs.order {
		gs.ticker.replaceLeader(g, id)
		// A leader without a majority must step down, or it would judge returning followers by what they once acknowledged. And the
		// catalog stops waiting for a server that was removed.
		if g.Leads() && (!gs.ticker.hasQuorum(g) || g == gs.catalogGroup && !gs.placement.Settled(CatalogID)) {
			gs.ticker.awaken(g)
		}
	}
}
