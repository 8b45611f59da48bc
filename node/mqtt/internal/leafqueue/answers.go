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
// The messages are published to the stream in batches (streams.go). Only the last message of a batch has a reply
// subject, which ends in an id that names the batch, as in "leaf-42". The stream takes no message
// without the one before it, so one answer covers the whole batch:
//
//	the stream answers             what follows
//	a PubAck                       the batch is committed, and may be acknowledged to its sender
//	that it is unavailable         the messages are offered again shortly
//	an error for several messages  the first message is offered alone, to find the one that is refused
//	an error that may pass         the messages wait for the stream (parking.go)
//	an error that will not pass    that one message is dropped, and the loss is reported

// BatchReplyPrefix precedes the id of a batch in the reply subject of its last message.
const BatchReplyPrefix = "leaf-"

// awaitedBatches leads the answers of streams back to their pipelines, for all links of a server.
type awaitedBatches struct {
	// byID has the pipeline of each batch that awaits an answer. lastID is the newest id, and ids begin at 1.
	byID   map[uint64]*streamPipeline
	lastID uint64
	// A stream on this server may answer before the publish call returns, when the pipeline is still in the middle of
	// the batch and cannot take an answer. offering is the id of that batch, or crossing.NoBatch, and earlyAnswer
	// keeps the answer until endOffer.
	offering    uint64
	earlyAnswer []byte
}

func (b *awaitedBatches) newID() uint64 {
	b.lastID++
	return b.lastID
}

// endOffer returns the answer that has come while a batch was being offered, or nil.
func (b *awaitedBatches) endOffer() (earlyAnswer []byte) {
	earlyAnswer = b.earlyAnswer
	b.offering, b.earlyAnswer = crossing.NoBatch, nil
	return earlyAnswer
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

// handleAnswer handles the stream's PubAck or error for a batch. The streamPipeline has the messages that this stream
// has yet to commit.
func (p *streamPipeline) handleAnswer(batchID uint64, answer []byte) {
	p.owner.schedule()
	if !p.Awaits(batchID) {
		return
	}

	// refusedItem is the message that an error refers to, or nil if the batch leaves that open.
	now, refusedItem := p.now(), p.SoleCauseOfFailure(batchID)
	isTooLarge := refusedItem != nil && p.exceedsMaxBytes(refusedItem)
	class, refusal := handover.ClassifyAnswer(answer, isTooLarge)
	switch class {
	case handover.Stored:
		p.Succeeded(batchID, now)
	case handover.Unavailable:
		p.retry(now + int64(gateway.RetryInterval))
	default:
		if refusedItem == nil {
			p.retry(now) // the first message is offered alone, to find out which one the stream refuses
			return
		}
		p.handleRefusal(class, refusal)
	}
}

// handleRefusal handles the stream's refusal of the first message of the pipeline.
func (p *streamPipeline) handleRefusal(class handover.Verdict, refusal *jsapi.Error) {
	if !p.isFinalRefusal(class, refusal) {
		p.parkOrRetryLater()
		return
	}

	// Waiting would not help, and would hold up all later messages for the stream. So this message is dropped, and that
	// is reported.
	p.server.Step.Reached(limits.MQTTRefused, p.account.name, p.stream, "a client behind a leaf connection", refusal.Description)
	p.forgetAwaitedBatches()
	p.Skip(p.now())
}

// isFinalRefusal reports whether the stream may never take the message that it has refused.
func (p *streamPipeline) isFinalRefusal(class handover.Verdict, refusal *jsapi.Error) bool {
	if class == handover.RefusedForGood {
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
	return g == nil || g.Entry == nil || g.Entry.Config.Retention == jsapi.LimitsRetention
}

// subjectFull is the description of the error with which a stream with discard_new_per_subject refuses a message.
const subjectFull = "maximum messages per subject exceeded"
