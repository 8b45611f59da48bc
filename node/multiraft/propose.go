package multiraft

import (
	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/node/replica"
	"weir/spec/ident"
)

// Crowded reports whether this step's log append is full, so that groups must wait for the next one.
func (gs *Groups) Crowded() bool { return gs.journal.Crowded() }

// ProposeAll proposes the commands collected in this step and reports whether there were any.
func (gs *Groups) ProposeAll() bool { return gs.proposals.proposeAll() }

// Accepts reports whether this server leads the group and currently accepts commands for it.
func (gs *Groups) Accepts(g *Group) bool {
	return g.Leads() && !g.Replica.Transferring() && gs.Formed(g)
}

// Formed reports whether all founding servers have joined the catalog, which rejects client commands until then. It is always true for
// streams.
func (gs *Groups) Formed(g *Group) bool { return g != gs.catalogGroup || gs.placement.Formed() }

// Refuses returns the error with which the group currently rejects commands, or nil.
func (gs *Groups) Refuses(g *Group) *jsapi.Error {
	switch {
	case g.Health.Stopped():
		return jsapi.CodeStreamOffline.Err()
	case gs.journal.Failure() != nil || gs.journal.Full() != nil:
		return jsapi.CodeInsufficientResources.Err()
	case g.Replica.Proposals.Overloaded():
		return jsapi.CodeStreamTooManyRequests.Err()
	default:
		return nil
	}
}

// RefusesMessages returns the error with which the group currently rejects messages, or nil. Commands that free disk space may still be
// accepted.
func (gs *Groups) RefusesMessages(g *Group) *jsapi.Error {
	if refused := gs.Refuses(g); refused != nil || gs.journal.Short() == nil {
		return refused
	}
	return jsapi.CodeInsufficientResources.Err()
}

// RefusesSize returns an error if storing size more bytes would exceed a storage limit.
func (gs *Groups) RefusesSize(g *Group, size uint64) *jsapi.Error {
	return gs.usage.refusesSize(g, size)
}

// Propose proposes a command to a group with a local replica. done is optional; it gets the result, or nil if the outcome is unknown.
func (gs *Groups) Propose(g *Group, c *command.Command, done func(*effect.Effect)) {
	g.divideAck(c)
	g.Replica.Proposals.Propose(c, done)
	gs.proposals.markDirty(g)
}

// divideAck precedes c, if it acknowledges too many messages for one step, with acknowledgements of its earlier parts.
func (g *Group) divideAck(c *command.Command) {
	if c.Kind == command.Ack || c.Kind == command.Term || c.Kind == command.AckCopied {
		g.Stream.Estimator().DivideAck(g.Replica.Term(), c, &g.Replica.Proposals)
	}
}

// ProposeLazily proposes a client's command, such as an ack, that may wait to share a sync. With done it takes part in group commit like a
// message. Without, it joins the next regular proposal, or goes alone after lazyNanos, so that a run of acks does not keep the disk busy.
func (gs *Groups) ProposeLazily(g *Group, from ident.Conn, c *command.Command, done func(*effect.Effect)) {
	g.divideAck(c)
	if done != nil {
		g.Replica.Proposals.ProposeFrom(from, c, done)
		gs.proposals.markDirty(g)
		return
	}
	g.Replica.Proposals.Propose(c, nil)
	gs.proposals.markLazy(g)
}

// ProposeFor proposes a command that stores size bytes of messages. The PubAck goes to reply.
func (gs *Groups) ProposeFor(g *Group, c *command.Command, reply []byte, size uint64) {
	g.Replica.Proposals.ProposeFor(c, reply, size)
	gs.usage.noteUse(g)
	gs.proposals.markDirty(g)
}

// Publish proposes a message to a stream.
func (gs *Groups) Publish(g *Group, m *replica.Published) {
	g.Replica.Proposals.Publish(m)
	gs.usage.noteUse(g)
	gs.proposals.markDirty(g)
}

// Read is a linearizable read barrier: it calls then once every write acknowledged before the call is applied here. ok is false if that
// cannot be established.
func (gs *Groups) Read(g *Group, then func(ok bool)) {
	g.Replica.Reads.Read(then)
	if g.Replica.Dirty() {
		gs.proposals.markDirty(g) // the read waits for the open batch
	}
}

// Barrier is Read for clients. On a full disk, a sole replica answers from its applied state: the blocked entries are unacknowledged and
// may stay blocked for long.
func (gs *Groups) Barrier(g *Group, then func(ok bool)) {
	if gs.journal.Full() != nil && g.Replica.Serving() && len(g.Replica.Members()) == 1 {
		then(true)
		return
	}
	gs.Read(g, then)
}

// ReadCatalog is Read for the catalog. It fails if this server has no replica of it.
func (gs *Groups) ReadCatalog(then func(ok bool)) {
	if gs.catalogGroup == nil || gs.catalogGroup.Replica == nil {
		then(false)
		return
	}
	gs.Read(gs.catalogGroup, then)
}

// Consult checks that a majority still follows this server as leader of the group.
func (gs *Groups) Consult(g *Group, done func(ok bool)) {
	if g == nil || !g.Leads() || g.Health.Stopped() {
		done(false)
		return
	}
	g.Replica.Reads.ReadQuorum(done)
	if g.Replica.Dirty() {
		gs.proposals.markDirty(g)
	}
}

// ProposeCopy is Propose for mirrors, sources, schedules and dead letters. A message in c counts against the storage limits at once.
func (g *Group) ProposeCopy(gs *Groups, c *command.Command, done func(*effect.Effect)) {
	gs.Propose(g, c, done)
	if len(c.Subject) > 0 || c.Kind == command.DeadLetter {
		g.Replica.Proposals.Reserve(g.Stream.Estimator().StoredSize(c.Subject, c.Header, c.Payload))
		gs.usage.noteUse(g)
		g.PaceScan(gs, g.Stream.Estimator().ScanLength(c.Subject, c.Header))
	}
}

// ScanPauseNanos is the pause for each subject that a command scans: about three times what the scan takes.
const ScanPauseNanos = 300

// PaceScan leaves time for other accounts after the command proposed last, which scans that many subjects.
func (g *Group) PaceScan(gs *Groups, subjects int) {
	if subjects > 0 && gs.world.Shared() && !gs.stopping {
		g.Replica.Proposals.MarkSlow(int64(subjects) * ScanPauseNanos)
	}
}
