package leafqueue

import (
	"slices"
	"strconv"

	"weir/model/jsapi"
	"weir/model/stream"
	"weir/node/broker/subs"
	"weir/node/internal/limits"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gateway"
	"weir/node/mqtt/internal/handover"
)

// This file handles what a stream answers to MQTT messages that have arrived over a leaf connection.
//
// Each stream has a pipeline, which keeps the messages until the stream has committed them, and publishes them in
// batches (streams.go). Only the last message of a batch has a reply subject, which ends in the id of the batch, as in
// "leaf-42". The stream rejects a message unless it has stored its predecessor, so one answer covers the whole batch:
//
//	the stream answers             what follows
//	a PubAck                       the batch is committed, and may be acknowledged to its sender
//	that it is unavailable         the messages are published again shortly
//	an error for several messages  the first message is published alone, to find the one that is refused
//	a temporary error              the messages wait until the stream has room (parking.go)
//	a permanent error              that one message is dropped, and the loss is reported

// BatchReplyPrefix precedes the id of a batch in the reply subject of its last message.
const BatchReplyPrefix = "leaf-"

// awaitedBatches finds the pipeline to which an answer belongs, for all links of a server.
type awaitedBatches struct {
	// byID has the pipeline of each batch that awaits an answer. lastID is the newest id, and ids begin at 1.
	byID   map[uint64]*streamPipeline
	lastID uint64
	// A stream on this server may answer before the publish call returns, when the pipeline is still in the middle of
	// the batch and cannot take an answer. So between beginOffer and endOffer, offering is the id of that batch, and
	// earlyAnswer keeps its answer. At other times, offering is crossing.NoBatch.
	offering    uint64
	earlyAnswer []byte
}

func (b *awaitedBatches) newID() uint64 {
	b.lastID++
	return b.lastID
}

// beginOffer is called just before the last message of a batch is published.
func (b *awaitedBatches) beginOffer(batchID uint64) { b.offering = batchID }

// endOffer returns the answer that has come since beginOffer, or nil.
func (b *awaitedBatches) endOffer() (earlyAnswer []byte) {
	earlyAnswer = b.earlyAnswer
	b.offering, b.earlyAnswer = crossing.NoBatch, nil
	return earlyAnswer
}

// awaitAnswer registers a published batch, so that Server.BatchAnswered finds this pipeline.
func (p *streamPipeline) awaitAnswer(batchID uint64, now int64) {
	if len(p.awaitedBatchIDs) == 0 {
		p.awaitingSince = now
	}
	p.server.batches.byID[batchID] = p
	p.awaitedBatchIDs = append(p.awaitedBatchIDs, batchID)
}

// BatchAnswered handles the answer of a stream to a batch. digits is the part of the reply subject that follows
// BatchReplyPrefix.
func (srv *Server) BatchAnswered(digits []byte, m *subs.Message) {
	b := &srv.batches
	batchID, _ := strconv.ParseUint(string(digits), 10, 64)
	if p := b.byID[batchID]; p != nil {
		delete(b.byID, batchID)
		p.awaitedBatchIDs = slices.DeleteFunc(p.awaitedBatchIDs, func(other uint64) bool { return other == batchID })
		p.handleAnswer(batchID, m.Payload)
	} else if batchID != crossing.NoBatch && batchID == b.offering {
		b.earlyAnswer = append([]byte{}, m.Payload...)
	}
}

// handleAnswer handles the stream's PubAck or error for a batch.
func (p *streamPipeline) handleAnswer(batchID uint64, answer []byte) {
	p.owner.schedule()
	if !p.Awaits(batchID) {
		return // the success of a later batch has already covered this one
	}

	// If the answer is an error, suspect is the message that has caused it, or nil if several messages may have. The
	// stream's error does not tell a full stream from a message that can never fit, so we check the size ourselves.
	now, suspect := p.now(), p.SoleCauseOfFailure(batchID)
	isTooLarge := suspect != nil && p.exceedsMaxBytes(suspect)
	verdict, refusal := handover.ClassifyAnswer(answer, isTooLarge)
	switch verdict {
	case handover.Stored:
		p.Succeeded(batchID, now)
	case handover.Unavailable:
		p.retryFirstAlone(now + int64(gateway.RetryInterval))
	default:
		if suspect == nil {
			p.retryFirstAlone(now) // to find out which message the stream refuses
			return
		}
		p.handleRefusal(verdict, refusal)
	}
}

// handleRefusal handles the stream's refusal of the first message of the pipeline.
func (p *streamPipeline) handleRefusal(verdict handover.Verdict, refusal *jsapi.Error) {
	if !p.isPermanent(verdict, refusal) {
		p.parkOrRetryLater()
		return
	}

	// Waiting would not help, and would hold up all later messages for the stream. So this message is dropped. Reached
	// tells the operator.
	p.server.Step.Reached(limits.MQTTRefused, p.account.name, p.stream, "a client behind a leaf connection", refusal.Description)
	p.forgetAwaitedBatches()
	p.Skip(p.now())
}

// isPermanent reports whether a refusal may last for ever, so that waiting is no remedy.
func (p *streamPipeline) isPermanent(verdict handover.Verdict, refusal *jsapi.Error) bool {
	if verdict == handover.RefusedForGood {
		return true
	}
	return refusal.Description == subjectFull && p.subjectMayStayFull()
}

// exceedsMaxBytes reports whether a message would not fit even into the empty stream.
func (p *streamPipeline) exceedsMaxBytes(it *crossing.Item) bool {
	g := p.server.Groups.Get(p.group)
	return g != nil && g.Entry != nil && stream.ExceedsMaxBytes(g.Entry.Config, it.Subject, it.Header, it.Payload)
}

// subjectMayStayFull reports whether a full subject of the stream may never get room. In a work queue or an interest
// stream, the next ack of a consumer makes room.
func (p *streamPipeline) subjectMayStayFull() bool {
	g := p.server.Groups.Get(p.group)
	if g == nil || g.Entry == nil {
		return true // the stream has been deleted meanwhile
	}
	return g.Entry.Config.Retention == jsapi.LimitsRetention
}

// subjectFull is the description of the error with which a stream with discard_new_per_subject refuses a message.
const subjectFull = "maximum messages per subject exceeded"
