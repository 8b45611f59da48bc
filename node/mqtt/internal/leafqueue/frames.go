package leafqueue

import (
	"cmp"
	"errors"
	"fmt"

	"weir/model/mqtt"
	"weir/node/broker/session"
	"weir/node/event"
	"weir/node/mqtt/internal/crossing"
	"weir/spec/assert"
)

// This file reads and writes the frames that the two ends of a leaf connection (a link) exchange about their queues of
// MQTT messages. Package crossing has the encoding. A typical exchange begins like this, and the same happens in the
// other direction:
//
//	site                          hub
//	Greeting              -->                  who I am, and whether I can keep a queue
//	                      <--     Wanted       the subjects that I want from you
//	Message 1, Message 2  -->                  from my queue
//	                      <--     Ack 2        both are committed, so you may delete them
//
// Outgoing frames are collected, and leave together at the end of the step, which is one turn of the server's event
// loop. Each incoming frame goes to the part of the end that deals with its kind.

// errOtherSystem keeps one link from creating any number of queues, by naming one system after another.
var errOtherSystem = errors.New("the other end has changed the identity of its system")

// send encodes a frame. It leaves at the end of the step, or with an earlier call of sendFrames.
func (e *end) send(f *crossing.Frame) {
	e.writer.Add(f)
	e.schedule()
}

// sendFrames hands the encoded frames to the connection.
func (e *end) sendFrames() {
	const keptBufferBytes = 64 << 10
	e.link.Send(e.writer.Bytes)
	e.writer.Bytes = e.writer.Bytes[:0]
	if cap(e.writer.Bytes) > keptBufferBytes {
		e.writer.Bytes = nil
	}
}

// Receive implements session.QueueEnd. It handles the frames that a piece of the far end's bytes completes. An error
// closes the link.
func (e *end) Receive(piece []byte) error {
	if e.ends.Step.Phase.Draining() {
		return nil // the server is stopping, and the far end repeats whatever is not acknowledged
	}

	// A frame exceeds max_payload by the subject of its message, or else holds a complete list of filters.
	const overheadBytesMax = 4 * crossing.FilterBytesMax
	e.reader.Add(piece)
	var f crossing.Frame
	for !e.isClosed() {
		if complete, err := e.reader.Next(&f, e.link.ReceiveBytesMax()+overheadBytesMax); !complete {
			return err
		}
		if err := e.handleFrame(&f); err != nil {
			return err
		}
	}
	return nil
}

// handleFrame handles one frame of the far end. An error closes the link.
func (e *end) handleFrame(f *crossing.Frame) error {
	if e.state == ungreeted && f.Kind != crossing.Greeting {
		return crossing.ErrMalformed
	}

	switch f.Kind {
	case crossing.Greeting:
		return e.handleGreeting(f.Hello)
	case crossing.Lost:
		// The far end has lost its queue, and takes it again only once it has seen that this link is alive.
		e.send(&crossing.Frame{Kind: crossing.Greeting, Hello: *e.ownHello})
	case crossing.Idle:
		e.forwardIdle()
	default:
		return e.handleQueueFrame(f)
	}
	return nil
}

// handleQueueFrame handles the frames that only a server with JetStream may be sent. Such a server ignores kinds that
// it does not know.
func (e *end) handleQueueFrame(f *crossing.Frame) error {
	if !e.ends.hasJetStream() {
		return crossing.ErrMalformed // the first greeting has said that this end cannot have a queue
	}

	switch f.Kind {
	case crossing.Wanted:
		return e.ensureTransfer().farFilters.handleFrame(f)
	case crossing.Message:
		return e.ensureTransfer().receiver.handleMessage(&f.Item)
	case crossing.Ack:
		e.ensureTransfer().sender.handleAck(f.Through, f.Forbidden)
	}
	return nil
}

// handleGreeting records how the far end describes itself, and then reviews what this end should do with its queue.
func (e *end) handleGreeting(hello crossing.Hello) error {
	assert.True(!e.isClosed(), "a closed link reads no frames", uint64(e.state))
	e.farSystem = cmp.Or(e.farSystem, hello.System)
	if hello.System != crossing.UnknownSystem && hello.System != e.farSystem {
		return errOtherSystem
	}
	betterServerExists := e.state == ungreeted && hello.JetStreamElsewhere
	if betterServerExists && e.rejectFarServer() {
		return session.ErrElsewhere // closes the link, so that the hub's next address is dialed (nojetstream.go)
	}

	if e.hasUsedTable() {
		e.outdateFilters(&hello)
	}
	e.state, e.farHello = greeted, new(hello)
	e.review()
	return nil
}

// outdateFilters discards the filters that a new greeting has made obsolete.
func (e *end) outdateFilters(hello *crossing.Hello) {
	t := e.transfer
	// Only one server of a leaf cluster, its primary, sends filters. If this link's server is not that one, what it has
	// sent earlier is stale.
	if isHub := !e.link.Spoke(); isHub && !hello.IsPrimary {
		t.farFilters.selection.Outdate()
	}
	// Our filters for streams depend on which flags the far end understands, and an upgrade there changes that.
	if e.state != ungreeted && e.farHello.KeepsOverflow != hello.KeepsOverflow {
		t.ownFilters.fromCatalog = nil
	}
}

// discard removes the message from an item that the link's permissions or limits do not admit, in either direction. The
// item keeps its position, so that it is still acknowledged and leaves the sender's queue.
func (e *end) discard(it *crossing.Item) {
	if isUnnoticedLoss(it) {
		it.Forbidden = true // the sender's queue counts a drop
		if !e.logged.discard {
			e.logged.discard = true
			e.ends.Step.Log(event.Warn, fmt.Sprintf("MQTT session %.256q of account %q discards queued messages that its leaf connection "+
				"does not admit, beginning with %.256q; check the permissions of that connection", e.link.Session(), e.account.name, it.Subject))
		}
	}
	it.Message = mqtt.Message{}
}

// isUnnoticedLoss reports whether discarding an item has to be reported. While a link is up, each message also crosses
// as an ordinary NATS message, whose refusal has been noticed already. So only a message that may have waited out an
// outage counts.
func isUnnoticedLoss(it *crossing.Item) bool {
	fromQueue := !it.AckOnly() && it.HasPosition()
	mayHaveWaited := it.Passage&mqtt.Late != 0 || it.Retain // the present value of a retained topic is never marked as Late
	isResentValue := it.Passage&mqtt.Resync != 0            // a retained value that is sent only because the far end may lack it
	return fromQueue && mayHaveWaited && !isResentValue
}
