package jetstream

import (
	"weir/model/command"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/model/stream"
	"weir/node/broker/bridge"
	"weir/node/internal/step"
	"weir/node/jetstream/internal/batch"
	"weir/node/multiraft"
	"weir/node/replica"
	"weir/spec/ident"
)

// setLimits applies reloaded batch limits.
func (in *ingest) setLimits(limits batch.Limits) {
	in.limits = limits
	in.atomic.SetLimits(limits)
}

// dropAtomic discards the uncommitted atomic batches of a stream that is no longer led here.
func (in *ingest) dropAtomic(g *multiraft.Group) { in.atomic.Drop(g.ID) }

// publishInBatch handles a message that belongs to a batch, and returns false for any other. size is its stored size.
func (in *ingest) publishInBatch(g *multiraft.Group, m *bridge.Message, size uint64) bool {
	if original := batch.OriginalReply(m.Reply, m.Header); batch.IsFast(original) {
		in.publishFast(g, m, original, size)
		return true
	}
	config := g.Stream.Config()
	if !config.AllowAtomic || config.Sealed || len(m.Header) == 0 || exceedsMaxSize(config, m) {
		return false // the state machine rejects it, in log order
	}
	id := header.Get(m.Header, header.BatchID)
	if len(id) == 0 {
		return false
	}
	outcome := in.atomic.Take(in.step.Mono, batch.Owner{Stream: g.ID, Account: in.sharer(g)}, id, m)
	in.armBatches()
	if outcome.Abandoned != "" {
		in.adviseAbandoned(g, string(id), outcome.Abandoned)
	}
	switch {
	case outcome.Refused != nil:
		in.sendPubAckError(g, m.Reply, outcome.Refused)
	case outcome.Members != nil:
		c := command.Command{Kind: command.PublishBatch, Atomic: command.Atomic{ID: id, Members: outcome.Members}}
		in.commit(g, confirmedSender(g, m), &c, m.Reply)
		r := c.Members()
		for subject, _, _, ok := r.Next(); ok; subject, _, _, ok = r.Next() {
			in.notePublish(g, m.Sender(), subject)
		}
	case len(m.Reply) > 0 && !config.NoAck:
		g.Account.Send(m.Reply, nil, nil) // flow control only; nothing is stored before the commit
	}
	return true
}

// exceedsMaxSize reports whether a message is larger than max_msg_size without header.Once, which the stream removes.
func exceedsMaxSize(config *jsapi.StreamConfig, m *bridge.Message) bool {
	room := int(config.MaxMsgSize) - len(m.Payload)
	return config.MaxMsgSize >= 0 && len(m.Header) > room && len(header.Delete(m.Header, header.Once)) > room
}

var errBatchScans = jsapi.CodeStreamGeneralError.With("the rollups and expected wildcard subjects of the batch concern too many messages; use smaller batches")

var errBatchEvicts = jsapi.CodeStreamGeneralError.With("to make room for the batch, the limits of the stream would remove too many messages " +
	"that consumers have not acknowledged; use smaller batches")

// tooCostly returns the error for a batch that does not fit.
func tooCostly(e stream.BatchEstimate) *jsapi.Error {
	if e.Evicts {
		return errBatchEvicts
	}
	return errBatchScans
}

// commit proposes a complete atomic batch, unless it is too costly or too large.
func (in *ingest) commit(g *multiraft.Group, sender uint64, c *command.Command, reply []byte) {
	size, r := uint64(0), c.Members()
	for subject, hdr, payload, ok := r.Next(); ok; subject, hdr, payload, ok = r.Next() {
		size += g.Stream.Estimator().StoredSize(subject, hdr, payload)
	}
	if refused := in.checkBatchStorage(g, c, size); refused != nil { // so far each message was checked alone
		in.sendPubAckError(g, reply, refused)
		return
	}
	// One rollup or search costs as much as in a single message. Several can multiply the cost of the messages ahead of them, and evictions
	// that of deliveries, so these are admitted when their turn comes.
	estimate := stream.BatchEstimate{Fits: true}
	unapplied, later := g.Stream.Estimator().BatchTolerance(c.Members(), g.Replica.Proposals.Storing()+size)
	if !later {
		estimate = g.Stream.Estimator().EstimateBatch(c.Members())
		g.Account.Charge(estimate.Visits) // one read can commit many batches
	}
	if !estimate.Fits {
		in.sendPubAckError(g, reply, tooCostly(estimate))
		return
	}
	if later || g.Stream.Estimator().BatchStartsEntry(estimate) {
		g.Replica.Proposals.EndEntry()
	}
	in.groups.ProposeFor(g, sender, c, reply, size)
	if later {
		g.Replica.Proposals.AdmitLater(unapplied, func(members command.Members) replica.Verdict { return in.admitBatch(g, members) })
	}
	in.groups.PaceScan(g, estimate.Scanned)
}

// checkBatchStorage is checkStorage for a complete atomic batch.
func (in *ingest) checkBatchStorage(g *multiraft.Group, c *command.Command, size uint64) *jsapi.Error {
	if in.groups.HasStorageFor(g, size) {
		return nil
	}

	total := stream.Growth{Marker: true}
	ahead, r := g.Unapplied(), c.Members()
	for subject, hdr, payload, ok := r.Next(); ok; subject, hdr, payload, ok = r.Next() {
		if needsNoRoom(g, subject, hdr) {
			return nil
		}
		growth := g.Stream.Estimator().Growth(subject, hdr, payload, ahead)
		total.Bytes += growth.Bytes
		total.Doubtful += growth.Doubtful
		total.Marker = total.Marker && (growth.Marker || growth.Bytes == 0)
		ahead.Messages++
	}
	return in.groups.CheckGrowth(g, total)
}

// admitBatch decides about an atomic batch whose turn has come.
func (in *ingest) admitBatch(g *multiraft.Group, members command.Members) replica.Verdict {
	e := g.Stream.Estimator().EstimateBatch(members)
	if !e.Fits {
		return replica.Verdict{Refused: tooCostly(e), Visits: e.Visits}
	}
	v := replica.Verdict{Fragile: e.Fragile, Visits: e.Visits}
	if in.accounts.Shared() {
		v.PauseNanos = int64(e.Scanned) * multiraft.ScanPauseNanos
	}
	return v
}

// publishFast proposes a message of a fast batch. Its batch sequence is checked when it is applied.
func (in *ingest) publishFast(g *multiraft.Group, m *bridge.Message, originalReply []byte, size uint64) {
	config := g.Stream.Config()
	place, refused := batch.ParseFast(originalReply)
	if refused != nil {
		if !config.AllowBatched {
			refused = jsapi.CodeBatchPublishDisabled.Err()
		}
		in.sendPubAckError(g, m.Reply, refused)
		return
	}
	c := command.Command{Kind: command.PublishFast, Subject: m.Subject, Header: m.Header, Payload: m.Payload, Fast: place}
	reply := m.Reply
	if place.Seq == 1 {
		limits := &in.limits
		c.Fast.IdleNanos = limits.Idle()
		if limits.PerStream > 0 && g.Stream.FastBatches() >= limits.PerStream ||
			!batch.Fits(in.fastShare(g), in.fastTotal, 1, limits.FastTotal()) {
			in.sendPubAckError(g, reply, jsapi.CodeBatchPublishTooManyInflight.Err())
			return
		}
	}
	if level := header.Get(m.Header, header.RequiredAPILevel); len(level) > 0 {
		c.Header = header.Delete(m.Header, header.RequiredAPILevel)
		if !batch.SupportsLevel(level) {
			in.sendPubAckError(g, reply, jsapi.CodeRequiredApiLevel.Err())
			c.Fast.Op, reply = command.FastEnd, nil // ends the batch, if it is open
		}
	}
	in.groups.ProposeFor(g, confirmedSender(g, m), &c, reply, size)
	in.notePublish(g, m.Sender(), m.Subject)
	in.groups.PaceScan(g, g.Stream.Estimator().ScanLength(m.Subject, m.Header))
}

// sharer returns the name of the group's account, or "" if the server has only one account.
func (in *ingest) sharer(g *multiraft.Group) string {
	if in.accounts.Shared() {
		return g.Account.Name()
	}
	return ""
}

// fastShare returns the number of open fast batches of the group's account, or 0 if the server has only one account.
func (in *ingest) fastShare(g *multiraft.Group) int {
	if in.accounts.Shared() {
		return in.fastOf[g.Account]
	}
	return 0
}

// recountFast recounts a stream's open fast batches after an entry was applied or its replica was dropped.
func (in *ingest) recountFast(g *multiraft.Group) {
	open := 0
	if g.Stream != nil && in.groups.Get(g.ID) == g {
		open = g.Stream.FastBatches()
	}
	in.countFast(g, open)
}

// forget drops what is kept for a stream that ends.
func (in *ingest) forget(g *multiraft.Group) {
	in.atomic.Drop(g.ID)
	in.countFast(g, 0)
}

// countFast notes how many fast batches of a stream are open.
func (in *ingest) countFast(g *multiraft.Group, open int) {
	if before := in.fast[g.ID]; before != open {
		in.fastTotal += open - before
		in.fastOf[g.Account] += open - before
		if open == 0 {
			delete(in.fast, g.ID)
		} else {
			in.fast[g.ID] = open
		}
	}
}

// armBatches sets the timer for the batch that has been idle for the longest time.
func (in *ingest) armBatches() {
	if at := in.atomic.Deadline(); at != 0 && (in.armed == 0 || at < in.armed) {
		in.armed = at
		in.step.Timers.Set(at, step.TimerBatches, 0)
	}
}

// abandonIdle discards the atomic batches that have timed out.
func (in *ingest) abandonIdle() {
	in.armed = 0
	in.atomic.Expire(in.step.Mono, func(stream ident.Group, id string) {
		if g := in.groups.Get(stream); g != nil && g.Entry != nil {
			in.adviseAbandoned(g, id, batch.Timeout)
		}
	})
	in.armBatches()
}

func (in *ingest) adviseAbandoned(g *multiraft.Group, id, reason string) {
	in.accounts.PublishEvent(g.Account, advisory.SubjectBatchAbandoned+g.Entry.Name, func(event advisory.Event) any {
		event.Type = advisory.TypeBatchAbandoned
		return advisory.BatchAbandonedEvent{
			Event: event, Stream: g.Entry.Name, Domain: in.config.Domain, Batch: id, Reason: reason,
		}
	})
}
