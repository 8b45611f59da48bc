package engine

import (
	"weir/model/command"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/jsapi/jsevent"
	"weir/node/batch"
	"weir/node/groups"
	"weir/node/replica"
	"weir/node/route"
	"weir/node/timers"
	"weir/spec/ident"
)

// batching holds the uncommitted atomic and fast batches.
type batching struct {
	engine *Engine
	atomic *batch.Stage
	armed  int64 // monotone time of the timer for idle batches; 0: none
	// fast counts the open fast batches of each stream that has a replica here, fastTotal all of them.
	fast      map[ident.Group]int
	fastOf    map[*groups.Account]int // open fast batches per account
	fastTotal int
}

func newBatching(e *Engine, limits batch.Limits) batching {
	return batching{
		engine: e, atomic: batch.NewStage(limits), fast: map[ident.Group]int{}, fastOf: map[*groups.Account]int{}}
}

// publishInBatch handles a message that belongs to a batch, and returns false for any other. size is its stored size.
func (bs *batching) publishInBatch(g *groups.Group, m *route.Message, size uint64) bool {
	if batch.IsFast(m.Reply) {
		bs.publishFast(g, m, size)
		return true
	}
	config := g.Stream.Config()
	if !config.AllowAtomic || config.Sealed || len(m.Header) == 0 ||
		config.MaxMsgSize >= 0 && len(m.Header)+len(m.Payload) > int(config.MaxMsgSize) {
		return false // the state machine rejects it, in log order
	}
	id := header.Get(m.Header, header.BatchID)
	if len(id) == 0 {
		return false
	}
	outcome := bs.atomic.Take(bs.engine.now.Mono, batch.Owner{Stream: g.ID, Account: bs.sharer(g)}, id, m)
	bs.armBatches()
	if outcome.Abandoned != "" {
		bs.adviseAbandoned(g, string(id), outcome.Abandoned)
	}
	switch {
	case outcome.Refused != nil:
		bs.engine.pubAckError(g, m.Reply, outcome.Refused)
	case outcome.Members != nil:
		c := command.Command{Kind: command.PublishBatch, Atomic: command.Atomic{ID: id, Members: outcome.Members}}
		whole, scanned, refused := costOfBatch(g, &c)
		if refused == nil {
			refused = bs.engine.groups.RefusesSize(g, nil, whole) // so far each message was checked alone
		}
		if refused != nil {
			bs.engine.pubAckError(g, m.Reply, refused)
			return true
		}
		bs.engine.groups.ProposeFor(g, &c, m.Reply, whole)
		g.PaceScan(bs.engine.groups, scanned)
	case len(m.Reply) > 0 && !config.NoAck:
		g.Account.Send(m.Reply, nil, nil) // flow control only; nothing is stored before the commit
	}
	return true
}

// batchScansMax bounds the subjects that the messages of an atomic batch scan, not counting the first scan. A batch is applied in one step.
const batchScansMax = 1 << 17

var errBatchScans = jsapi.CodeStreamGeneralError.With("too many messages of the batch roll up or expect a wildcard subject; use smaller batches")

// costOfBatch returns the size of the messages of a PublishBatch in the stream, and the number of subjects that they scan.
func costOfBatch(g *groups.Group, c *command.Command) (size uint64, scanned int, refused *jsapi.Error) {
	r := c.Members()
	for subject, hdr, payload, ok := r.Next(); ok; subject, hdr, payload, ok = r.Next() {
		size += g.Stream.StoredSize(subject, hdr, payload)
		n := g.Stream.ScanLength(subject, hdr)
		if n > 0 && scanned > batchScansMax {
			return 0, 0, errBatchScans
		}
		scanned += n
	}
	return size, scanned, nil
}

// publishFast proposes a message of a fast batch. Its batch sequence is checked when it is applied.
func (bs *batching) publishFast(g *groups.Group, m *route.Message, size uint64) {
	config := g.Stream.Config()
	place, refused := batch.ParseFast(m.Reply)
	if refused != nil {
		if !config.AllowBatched {
			refused = jsapi.CodeBatchPublishDisabled.Err()
		}
		bs.engine.pubAckError(g, m.Reply, refused)
		return
	}
	c := command.Command{Kind: command.PublishFast, Subject: m.Subject, Header: m.Header, Payload: m.Payload, Fast: place}
	reply := m.Reply
	if place.Seq == 1 {
		limits := &bs.engine.config.JetStream.Batches
		c.Fast.IdleNanos = limits.Idle()
		if limits.PerStream > 0 && g.Stream.FastBatches() >= limits.PerStream ||
			!batch.Fits(bs.fastShare(g), bs.fastTotal, 1, limits.FastTotal()) {
			bs.engine.pubAckError(g, reply, jsapi.CodeBatchPublishTooManyInflight.Err())
			return
		}
	}
	if level := header.Get(m.Header, header.RequiredAPILevel); len(level) > 0 {
		c.Header = header.Delete(m.Header, header.RequiredAPILevel)
		if !batch.SupportsLevel(level) {
			bs.engine.pubAckError(g, reply, jsapi.CodeRequiredApiLevel.Err())
			c.Fast.Op, reply = command.FastEnd, nil // ends the batch, if it is open
		}
	}
	bs.engine.groups.ProposeFor(g, &c, reply, size)
	g.PaceScan(bs.engine.groups, g.Stream.ScanLength(m.Subject, m.Header))
}

// sharer returns the name of the group's account, or "" if the server has only one account.
func (bs *batching) sharer(g *groups.Group) string {
	if bs.engine.shared {
		return g.Account.Name()
	}
	return ""
}

// fastShare returns the number of open fast batches of the group's account, or 0 if the server has only one account.
func (bs *batching) fastShare(g *groups.Group) int {
	if bs.engine.shared {
		return bs.fastOf[g.Account]
	}
	return 0
}

// answerFlow sends a flow control response to the publisher of a fast batch.
func (bs *batching) answerFlow(g *groups.Group, b *replica.Batch, f *effect.Effect) {
	reply := b.Reply(f.Cmd)
	if len(reply) == 0 || g.Stream == nil || g.Stream.Config().NoAck {
		return
	}
	switch f.Kind {
	case effect.FlowAck:
		bs.engine.scratch = jsapi.AppendFlowAck(bs.engine.scratch[:0], f.Position, f.Flow)
	case effect.FlowGap:
		bs.engine.scratch = jsapi.AppendFlowGap(bs.engine.scratch[:0], f.Expected, f.Position)
	case effect.FlowError:
		bs.engine.scratch = jsapi.AppendFlowError(bs.engine.scratch[:0], f.Position, f.Err)
	}
	g.Account.Send(reply, nil, bs.engine.scratch)
}

// noteFast recounts a stream's open fast batches after an entry was applied or its replica was dropped.
func (bs *batching) noteFast(g *groups.Group) {
	open := 0
	if g.Stream != nil && bs.engine.groups.Get(g.ID) == g {
		open = g.Stream.FastBatches()
	}
	bs.countFast(g, open)
}

// forgetBatches drops the batches of a stream that ends.
func (bs *batching) forgetBatches(g *groups.Group) {
	bs.atomic.Drop(g.ID)
	bs.countFast(g, 0)
}

// countFast notes how many fast batches of a stream are open.
func (bs *batching) countFast(g *groups.Group, open int) {
	if before := bs.fast[g.ID]; before != open {
		bs.fastTotal += open - before
		bs.fastOf[g.Account] += open - before
		if open == 0 {
			delete(bs.fast, g.ID)
		} else {
			bs.fast[g.ID] = open
		}
	}
}

// armBatches sets the timer for the batch that has been idle for the longest time.
func (bs *batching) armBatches() {
	if at := bs.atomic.Deadline(); at != 0 && (bs.armed == 0 || at < bs.armed) {
		bs.armed = at
		bs.engine.timers.Set(at, timers.Batches, 0)
	}
}

// abandonIdle discards the atomic batches that have timed out.
func (bs *batching) abandonIdle() {
	bs.armed = 0
	bs.atomic.Expire(bs.engine.now.Mono, func(stream ident.Group, id string) {
		if g := bs.engine.groups.Get(stream); g != nil && g.Entry != nil {
			bs.adviseAbandoned(g, id, batch.Timeout)
		}
	})
	bs.armBatches()
}

func (bs *batching) adviseAbandoned(g *groups.Group, id, reason string) {
	bs.engine.publishEvent(g.Account, jsevent.SubjectBatchAbandoned+g.Entry.Name, func(event jsevent.Event) any {
		event.Type = jsevent.TypeBatchAbandoned
		return jsevent.BatchAbandonedEvent{
			Event: event, Stream: g.Entry.Name, Domain: bs.engine.config.JetStream.Domain, Batch: id, Reason: reason,
		}
	})
}
