package leafqueue

import (
	"slices"
	"time"

	"weir/model/mqtt"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gateway"
)

// This file keeps one full stream from stopping a whole leaf connection.
//
// The sender of MQTT messages gets cumulative acknowledgements, so one message that its stream does not take would hold
// up all later ones, of every topic. The receiver therefore parks the messages for such a stream: it commits them to a
// queue for that stream in the replicated session table, and may then acknowledge them. parked.go moves them on when
// the stream has room.
//
// While any message is parked for a stream, all later ones have to be parked too. A stream recognizes repetitions by
// the highest number that it has stored. If 7 were parked and 8 went to the stream directly, the stream would later
// skip 7. A message at QoS 0 has no such number, so it does go to the stream directly.
//
// Under steady traffic, the parked queue might then never be empty, and the detour would last for ever. So the pipeline
// to the stream takes a short break now and then:
//
//	0 s       The stream refuses 7. The pipeline parks 7 and all that follows.
//	3 s       The stream has room again, and works off the queue, to which new messages keep coming.
//	5 s       The pipeline holds new messages back for up to 250 ms.
//	5.1 s     The queue is empty, and the pipeline publishes to the stream directly again.

// pipelineState says where a streamPipeline sends its messages. Such a pipeline has the uncommitted messages for one
// stream, and offers (sends) them in batches until they are committed. streamPipeline.offerNextBatch acts on the state.
//
//	publishing  --the stream refuses, is silent, or has parked messages-->  parking
//	parking     --parkingTime has passed-->                                 catchingUp
//	catchingUp  --catchUpTime has passed-->                                 parking
//
// Both later states return to publishing once no message is parked for the stream; hasCaughtUp has the exact rule.
//
// Only the pipelines of a link change their state. A parkedReader has pipelines too, which move parked messages into
// the stream. Those cannot park their messages again, so they stay in the state publishing, and retry.
type pipelineState uint8

const (
	// publishing sends the messages to the stream.
	publishing pipelineState = iota
	// parking sends the messages to the stream's parked queue.
	parking
	// catchingUp holds new messages back, so that the parked queue can run empty.
	catchingUp
)

// parkingTime and catchUpTime are how long the states parking and catchingUp last at most.
const (
	parkingTime = 5 * time.Second
	catchUpTime = 250 * time.Millisecond
)

// retryPauseMin is the shortest time after which a parked message is offered again to a stream that has refused it.
const retryPauseMin = 2 * time.Millisecond

// enter moves the pipeline to a state.
func (p *streamPipeline) enter(state pipelineState) {
	// The stream and the table each answer only for their own batches, so whatever is in flight to one is offered anew
	// to the other.
	if state == publishing || p.state == publishing {
		p.forgetAwaitedBatches()
		p.Restart()
	}
	p.state, p.enteredAt, p.parkAnswered = state, p.now(), false
}

// updateState makes the transitions of pipelineState that depend on time, or on the leader's report of parked messages.
func (p *streamPipeline) updateState() {
	switch {
	case !p.owner.mayPark: // the pipeline of a parkedReader
		if p.streamIsSilent() && p.latestAttemptTimedOut() {
			p.retryFirstAlone(p.now())
		}
	case p.state == publishing:
		if p.streamIsSilent() || p.streamHasParked() {
			p.enter(parking)
		}
	default:
		p.updateParking()
	}
}

// streamIsSilent reports whether the stream has committed nothing for answerTimeout, however many attempts were made.
func (p *streamPipeline) streamIsSilent() bool {
	return p.WaitingSince() != 0 && p.since(p.WaitingSince()) >= answerTimeout
}

// latestAttemptTimedOut reports whether the batches in flight have had answerTimeout for an answer. Unlike the time of
// streamIsSilent, this time begins anew with each retry.
func (p *streamPipeline) latestAttemptTimedOut() bool {
	return len(p.awaitedBatchIDs) > 0 && p.since(p.awaitingSince) >= answerTimeout
}

// updateParking is updateState for the states parking and catchingUp.
func (p *streamPipeline) updateParking() {
	switch {
	case p.hasCaughtUp():
		p.enter(publishing)
	case p.state == parking && p.since(p.enteredAt) >= parkingTime:
		p.enter(catchingUp)
	case p.state == catchingUp && p.since(p.enteredAt) >= catchUpTime:
		p.enter(parking)
	}
}

// hasCaughtUp reports whether a pipeline that has been parking may publish to its stream again.
func (p *streamPipeline) hasCaughtUp() bool {
	if p.state == parking && !p.parkAnswered {
		return false // the parked queue is empty only because our first message has not reached it yet
	}
	if isWaitingToRetry := p.HasUnoffered() && !p.Due(p.now()); isWaitingToRetry {
		// The table has refused to park, and the pipeline is waiting to try again. Without this wait, it would turn
		// from the full stream to the full table and back without end.
		return false
	}
	return !p.streamHasParked() && !p.HasInFlight()
}

// streamHasParked reports whether the leader has reported parked messages for the stream, from this link or any other.
func (p *streamPipeline) streamHasParked() bool {
	linkAccount := p.owner.handle.account
	return slices.Contains(linkAccount.parkedStreams.All, p.queueName)
}

// parkOrRetryLater handles a stream that cannot store messages at present.
func (p *streamPipeline) parkOrRetryLater() {
	if p.owner.mayPark {
		p.enter(parking)
		return
	}
	// A worker may be about to make room, and all later messages for the stream wait for this one. So the pause is only
	// as long as the stream has taken nothing, which doubles it with each refusal.
	pause := min(max(p.since(p.WaitingSince()), retryPauseMin), gateway.WatchInterval)
	p.retryFirstAlone(p.now() + int64(pause))
}

// hasRoomToPark reports whether more messages may be parked for the stream. If not, the whole link waits.
func (p *streamPipeline) hasRoomToPark() bool {
	linkAccount := p.owner.handle.account
	// The gateway is this server's client of the table. It counts all messages from outside the account as imports.
	if !linkAccount.gateway.HasRoomForImports() {
		return false // too many operations on the table are unconfirmed
	}
	if p.isOfImporter() {
		return true // another account must not be able to stop the link, so its parked queue drops the oldest messages
	}
	queueIsFull := slices.Contains(linkAccount.parkedStreams.Stalled, p.queueName)
	return !queueIsFull
}

// parkBatch submits the next batch to the stream's queue of parked messages. All messages of the pipeline must have a
// position; see publishQoS0.
func (p *streamPipeline) parkBatch() {
	ps := p.owner
	args := &mqtt.LeafArgs{Stream: p.queueName}
	p.Offer(p.now(), p.server.batches.newID(), func(it *crossing.Item, batchID uint64) {
		// The header keeps the position, so that the stream can still tell a repetition when a parkedReader offers the
		// message. It also names the message before this one, without which the table does not park it.
		ps.header = it.Offer.AppendHeader(ps.header[:0], it.Header)
		m := mqtt.Message{Subject: it.Subject, Header: ps.header, Payload: it.Payload, QoS: 1, Expiry: it.Expiry}
		ps.handle.submitOffer(&mqtt.Op{Kind: mqtt.Park, Message: m, Leaf: args}, batchID)
	})
}

// parkConfirmed handles the table's answer to a batch for the queue of parked messages with a name. The outcome of the
// batch's last message stands for all, because the table parks no message without the one before it.
func (ps *streamPipelines) parkConfirmed(queueName string, outcome mqtt.Outcome, batchID uint64) {
	at := slices.IndexFunc(ps.all, func(p *streamPipeline) bool { return p.queueName == queueName })
	if at < 0 || !ps.all[at].Awaits(batchID) {
		return
	}

	p := ps.all[at]
	p.parkAnswered = true
	if outcome == mqtt.Done {
		p.Succeeded(batchID, p.now())
	} else {
		p.retryFirstAlone(p.now() + int64(gateway.WatchInterval))
	}
}
