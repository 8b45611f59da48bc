package multiraft

import (
	"time"

	"weir/model/command"
	"weir/model/cost"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/node/event"
	"weir/node/internal/limits"
	"weir/node/internal/step"
	"weir/node/multiraft/internal/journal"
	"weir/node/replica"
	"weir/spec/ident"
)

// proposer collects the commands and reads of a step and hands them to Raft at its end. It also proposes the Ticks that a state machine's
// deadlines ask for (deadlines.go).
type proposer struct {
	step     *step.Context
	status   *status
	groups   *registry
	accounts *Accounts
	journal  *journal.Journal
	usage    *usage

	dirty      []*Group // groups with commands to propose or reads to start
	dirtySpare []*Group // reused as the next dirty
}

// proposerState is the proposer's state for one group. Times are monotonic.
type proposerState struct {
	dirty         bool  // in proposer.dirty
	onlyReads     bool  // it is there only for ReadCommitted
	lazy          bool  // a timer is set for lazy proposals
	lazyUntil     int64 // time at which those in the open batch have waited long enough
	delayedUntil  int64 // time of the timer that ends a group commit delay; 0: none
	deadlineAt    int64 // time of the timer for the state machine's deadline; 0: none
	ticksInFlight int   // about the number of Ticks that are proposed and not yet applied
	lastTick      int64 // time at which the last Tick was proposed
}

// CheckWritable returns the error with which the group currently rejects commands, or nil. Requests to the API may still be accepted.
func (p *proposer) CheckWritable(g *Group) *jsapi.Error {
	if err := p.CheckManageable(g); err != nil {
		return err
	}
	if p.journal.Short() != nil && g.ID != CatalogID && !p.journal.HasRoom(journal.Consume, 0) {
		return jsapi.CodeInsufficientResources.Err()
	}
	return nil
}

// CheckManageable returns the error with which the group currently rejects even requests to the API, such as a purge, or nil.
func (p *proposer) CheckManageable(g *Group) *jsapi.Error {
	switch {
	case g.Health.Stopped():
		return jsapi.CodeStreamOffline.Err()
	case p.journal.Failure() != nil || p.journal.Full() != nil:
		return jsapi.CodeInsufficientResources.Err()
	case g.Replica.Proposals.Overloaded():
		g.Reached(p.step, limits.PendingWrites)
		return jsapi.CodeStreamTooManyRequests.Err()
	default:
		return nil
	}
}

// CheckPublishable returns the error with which the group currently rejects messages, or nil. Commands that free disk space may still be
// accepted.
func (p *proposer) CheckPublishable(g *Group) *jsapi.Error {
	if err := p.CheckWritable(g); err != nil {
		return err
	}
	if p.journal.Short() != nil || g.awaitsCheckpoint() {
		return jsapi.CodeInsufficientResources.Err()
	}
	return nil
}

// Publish proposes a message to a stream.
func (p *proposer) Publish(g *Group, m *replica.Published) {
	g.Replica.Proposals.Publish(m)
	p.usage.update(g)
	p.markDirty(g)
}

// Propose proposes a command to a group with a local replica. done is optional; it gets the result, or nil if the outcome is unknown.
func (p *proposer) Propose(g *Group, c *command.Command, done func(*effect.Effect)) {
	divideAck(g, c)
	g.Replica.Proposals.Propose(c, done)
	p.markDirty(g)
}

// ProposeInBackground is Propose for a command that the reads of clients do not wait for.
func (p *proposer) ProposeInBackground(g *Group, c *command.Command, done func(*effect.Effect)) {
	g.Replica.Proposals.ProposeInBackground(c, done)
	p.markDirty(g)
}

// divideAck precedes c, if it acknowledges too many messages for one step, with acknowledgements of its earlier parts.
func divideAck(g *Group, c *command.Command) {
	if c.Kind == command.Ack || c.Kind == command.Term || c.Kind == command.AckCopied {
		g.Stream.Estimator().DivideAck(g.Replica.Term(), c, &g.Replica.Proposals)
	}
}

// lazyDelay is how long a lazy proposal may wait for other commands to share its entry.
const lazyDelay = 2 * time.Millisecond

// ProposeLazily proposes a client's command, such as an ack, that may wait to share a sync. With done it takes part in group commit like a
// message. Without, it joins the next regular proposal, or goes alone after lazyDelay, so that a run of acks does not keep the disk busy.
func (p *proposer) ProposeLazily(g *Group, from ident.Conn, c *command.Command, done func(*effect.Effect)) {
	divideAck(g, c)
	if done != nil {
		g.Replica.Proposals.ProposeFrom(from, c, done)
		p.markDirty(g)
		return
	}
	if !g.Replica.Dirty() {
		g.proposer.lazyUntil = p.step.Mono + int64(lazyDelay)
	}
	g.Replica.Proposals.Propose(c, nil)
	if s := &g.proposer; (!s.dirty || s.onlyReads) && !s.lazy {
		s.lazy = true
		p.step.Timers.Set(p.step.Mono+int64(lazyDelay), step.TimerLazy, uint64(g.ID))
	}
}

// endLazyDelay proposes the lazy commands that nothing has taken along.
func (p *proposer) endLazyDelay(g *Group) {
	if until := g.proposer.lazyUntil; until > p.step.Mono { // the timer was set for earlier commands, which have left
		p.step.Timers.Set(until, step.TimerLazy, uint64(g.ID))
		return
	}
	g.proposer.lazy = false
	p.markDirty(g)
}

// ProposeFor proposes a command that stores size bytes of messages. The PubAck goes to reply.
func (p *proposer) ProposeFor(g *Group, client uint64, c *command.Command, reply []byte, size uint64) {
	g.Replica.Proposals.ProposeFor(client, c, reply, size)
	p.usage.update(g)
	p.markDirty(g)
}

// ProposeCopy is Propose for mirrors, sources, schedules and dead letters. A message in c counts against the storage limits at once.
func (p *proposer) ProposeCopy(g *Group, c *command.Command, done func(*effect.Effect)) {
	p.Propose(g, c, done)
	if len(c.Subject) > 0 || c.Kind == command.DeadLetter {
		g.Replica.Proposals.Reserve(g.Stream.Estimator().StoredSize(c.Subject, c.Header, c.Payload))
		p.usage.update(g)
		p.PaceScan(g, g.Stream.Estimator().ScanLength(c.Subject, c.Header))
	}
}

// ScanPauseNanos is the pause for each subject that a command scans: three times what the scan takes.
const ScanPauseNanos = int64(3 * cost.Examine)

// PaceScan leaves time for other accounts after the command proposed last, which scans that many subjects.
func (p *proposer) PaceScan(g *Group, subjects int) {
	if subjects > 0 && p.accounts.Shared() && !p.status.stopping {
		g.Replica.Proposals.MarkSlow(int64(subjects) * ScanPauseNanos)
	}
}

// ReadBarrier calls then once every write acknowledged before the call is applied here. ok is false if that cannot be established.
func (p *proposer) ReadBarrier(g *Group, then func(ok bool)) {
	g.Replica.Reads.Read(then)
	p.markIfDirty(g) // the read waits for the open batch
}

// ClientReadBarrier is ReadBarrier for clients. On a full disk, a sole replica answers from its applied state: the blocked entries are
// unacknowledged and may stay blocked for long.
func (p *proposer) ClientReadBarrier(g *Group, scope replica.Scope, then func(ok bool)) {
	if p.journal.Full() != nil && g.Replica.Serving() && len(g.Replica.Members()) == 1 {
		then(true)
		return
	}
	if g.Replica.Reads.Full() {
		g.Reached(p.step, limits.PendingReads)
	}
	g.Replica.Reads.ReadIn(scope, then)
	if g.Replica.Reads.Pending() {
		p.markIfDirty(g)
	}
}

// CatalogReadBarrier is ReadBarrier for the catalog. It fails if this server has no replica of it.
func (p *proposer) CatalogReadBarrier(then func(ok bool)) {
	if !p.groups.hasCatalog() {
		then(false)
		return
	}
	p.ReadBarrier(p.groups.CatalogGroup(), then)
}

// ConfirmLeadership checks that a majority still follows this server as leader of the group, which may be nil. It never relies on a lease.
func (p *proposer) ConfirmLeadership(g *Group, done func(ok bool)) {
	if g == nil || !g.Leads() || g.Health.Stopped() {
		done(false)
		return
	}
	g.Replica.Reads.ReadQuorum(done)
	p.markIfDirty(g)
}

// ReadCommitted is a read barrier that waits for no proposal, and so leaves the lazy ones waiting for company.
func (p *proposer) ReadCommitted(g *Group, then func(ok bool)) {
	g.Replica.Reads.ReadCommitted(then)
	if g.Replica.Reads.Pending() && !g.proposer.dirty {
		p.markDirty(g)
		g.proposer.onlyReads = true
	}
}

// markDirty has the group flushed at the end of the step.
func (p *proposer) markDirty(g *Group) {
	g.proposer.onlyReads = false
	if !g.proposer.dirty {
		g.proposer.dirty = true
		p.dirty = append(p.dirty, g)
	}
}

// markIfDirty is markDirty for a group whose replica may have commands to propose or reads to start.
func (p *proposer) markIfDirty(g *Group) {
	if g.Replica.Dirty() {
		p.markDirty(g)
	}
}

// flush hands the commands and reads of this step to Raft, and reports whether there were any.
func (p *proposer) flush(sink replica.Sink) (proposed bool) {
	// Swap the lists: flushing a group can mark groups dirty again.
	dirty := p.dirty
	p.dirty = p.dirtySpare[:0]
	served := dirty[:0] // those that have taken the log's room come last the next time
	for _, g := range dirty {
		g.proposer.dirty = false
		if !p.groups.has(g) || g.Replica == nil {
			continue
		}
		if delay := p.throttleDelay(g); delay > 0 {
			p.delayUntil(g, p.step.Mono+int64(delay))
			continue
		}
		p.accounts.WorkFor(g.Account)
		now := event.Time{Mono: p.step.Mono, Wall: g.now(p.step)}
		if g.proposer.onlyReads {
			proposed = g.Replica.FlushReads(now, sink) || proposed
			continue
		}

		flushed := !p.journal.AppendFull() && g.Replica.Flush(now, sink)
		proposed = proposed || flushed
		waits := g.Replica.Proposals.WaitsForRoom()
		if waits && p.journal.Short() != nil && p.journal.Full() == nil {
			g.Replica.DropWaiting(sink) // they would hold up a purge
		}
		if !g.Replica.Dirty() {
			continue
		}
		p.delayUntil(g, g.Replica.GatherUntil())
		if flushed && waits {
			served = append(served, g)
		} else {
			p.markDirty(g)
		}
	}
	for _, g := range served {
		p.markDirty(g)
	}
	clear(dirty)
	p.dirtySpare = dirty[:0]
	return proposed
}

// throttleDelay returns how long a memory stream must wait because its account has exceeded its time share. File streams are throttled by
// their syncs instead.
func (p *proposer) throttleDelay(g *Group) time.Duration {
	if !p.accounts.Shared() || g.Account == nil || !g.Replica.Volatile() || p.status.stopping {
		return 0
	}
	return time.Duration(p.accounts.Turns.Rest(g.Account.Name(), p.step.Mono))
}

// delayUntil sets the timer that ends a delay of the group's proposals, since no other input may arrive before then. at is 0 for no delay.
func (p *proposer) delayUntil(g *Group, at int64) {
	if s := &g.proposer; at != 0 && (s.delayedUntil == 0 || at < s.delayedUntil) {
		s.delayedUntil = at
		p.step.Timers.Set(at, step.TimerGather, uint64(g.ID))
	}
}

// endDelay handles the timer of delayUntil.
func (p *proposer) endDelay(g *Group, at int64) {
	if g.proposer.delayedUntil == at {
		g.proposer.delayedUntil = 0
	}
	if g.Replica != nil {
		p.markIfDirty(g)
	}
}
