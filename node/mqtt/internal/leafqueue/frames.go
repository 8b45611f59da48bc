package leafqueue

import (
	"cmp"
	"errors"

	"weir/node/broker/session"
	"weir/node/mqtt/internal/crossing"
	"weir/spec/assert"
)

// This file reads and writes the frames that the two ends of a leaf connection (a link) exchange about their queues of
// MQTT messages. Package crossing has the encoding. A typical exchange begins like this, and the same happens in the
// other direction:
//
//	site                          hub
//	Greeting              -->                  who I am, and whether I can keep a queue
//	                      <--     Filters      the subjects that I want from you
//	Message 1, Message 2  -->                  from my queue
//	                      <--     Ack 2        both are committed, so you may delete them
//
// An end repeats its Greeting whenever its content changes. Two more kinds of frame are rare:
//
//	QueueLost   "Another link may have taken my queue. If this link is still alive, greet me again."
//	IdleQueue   "You have no JetStream. Tell your cluster to stop collecting messages for me." (nojetstream.go)
//
// Outgoing frames are collected, and leave together at the end of the step, which is one turn of the server's event
// loop. Each incoming frame goes to the part of the link that deals with its kind.

// errOtherSystem keeps one link from creating any number of queues, by naming one system after another.
var errOtherSystem = errors.New("the other end has changed the identity of its system")

// send buffers a frame. The frame leaves at the end of the step, or sooner if sendFrames is called first.
func (l *link) send(f *crossing.Frame) {
	l.writer.Add(f)
	l.schedule()
}

// sendFrames hands the encoded frames to the connection.
func (l *link) sendFrames() {
	const keptBufferBytes = 64 << 10
	l.conn.Send(l.writer.Bytes)
	l.writer.Bytes = l.writer.Bytes[:0]
	if cap(l.writer.Bytes) > keptBufferBytes {
		l.writer.Bytes = nil
	}
}

// Receive implements session.QueueEnd. It buffers bytes from the far end, and handles each complete frame. An error
// closes the link.
func (l *link) Receive(piece []byte) error {
	if l.server.Step.Phase.Draining() {
		return nil // the server is stopping, and the far end repeats whatever is not acknowledged
	}

	// A frame exceeds max_payload by the subject of its message, or else holds a complete list of filters.
	// FilterBytesMax counts only the patterns of that list, and the factor is a margin for everything else.
	const overheadBytesMax = 4 * crossing.FilterBytesMax
	l.reader.Add(piece)
	var f crossing.Frame
	for !l.isClosed() {
		if complete, err := l.reader.Next(&f, l.conn.ReceiveBytesMax()+overheadBytesMax); !complete {
			return err
		}
		if err := l.handleFrame(&f); err != nil {
			return err
		}
	}
	return nil
}

// handleFrame handles one frame of the far end. An error closes the link.
func (l *link) handleFrame(f *crossing.Frame) error {
	if l.state == ungreeted && f.Kind != crossing.GreetingFrame {
		return crossing.ErrMalformed
	}

	switch f.Kind {
	case crossing.GreetingFrame:
		return l.handleGreeting(f.Greeting)
	case crossing.QueueLostFrame:
		// The far end takes its queue again only once it has seen that this link is alive. A greeting is that proof.
		l.send(&crossing.Frame{Kind: crossing.GreetingFrame, Greeting: *l.sentGreeting})
	case crossing.IdleQueueFrame:
		l.forwardIdle()
	default:
		return l.handleQueueFrame(f)
	}
	return nil
}

// handleQueueFrame handles the frames that only a server with JetStream may be sent. Such a server ignores kinds that
// it does not know.
func (l *link) handleQueueFrame(f *crossing.Frame) error {
	if !l.server.hasJetStream() {
		return crossing.ErrMalformed // the first greeting has said that this end cannot have a queue
	}

	// The data path is the part of a link that moves messages. It is created by the first frame that needs it.
	switch f.Kind {
	case crossing.FiltersFrame:
		return l.ensureDataPath().farFilters.handleFrame(f)
	case crossing.MessageFrame:
		return l.ensureDataPath().receiver.handleMessage(&f.Item)
	case crossing.AckFrame:
		l.ensureDataPath().sender.handleAck(f.AckedThrough, f.ForbiddenCount)
	}
	return nil
}

// handleGreeting records how the far end describes itself, and then decides anew what this link does with its queue.
func (l *link) handleGreeting(greeting crossing.Greeting) error {
	assert.True(!l.isClosed(), "a closed link reads no frames", uint64(l.state))
	if err := l.pinFarSystem(greeting.SystemID); err != nil {
		return err
	}
	// A server without JetStream says so if another server of its cluster has JetStream, and could thus keep a queue.
	if l.state == ungreeted && greeting.JetStreamElsewhere {
		if rejected := l.tryRejectFarServer(); rejected {
			return session.ErrElsewhere // closes the link, so that the hub's next address is dialed (nojetstream.go)
		}
	}

	if l.hasDataPath() {
		l.outdateFilters(l.farGreeting, &greeting)
	}
	l.state, l.farGreeting = greeted, new(greeting)
	l.review()
	return nil
}

// pinFarSystem remembers the first system that the far end names, and returns an error if it later names another.
func (l *link) pinFarSystem(id uint64) error {
	l.farSystemID = cmp.Or(l.farSystemID, id)
	if id != crossing.UnknownSystem && id != l.farSystemID {
		return errOtherSystem
	}
	return nil
}

// outdateFilters marks the filters that the far end's new greeting has made obsolete. previous is nil if the greeting
// is the first.
func (l *link) outdateFilters(previous, greeting *crossing.Greeting) {
	d := l.data
	// Only one server of a leaf cluster, its primary, sends filters. If this link's server is not that one, what it has
	// sent earlier is stale.
	if weAreHub := !l.conn.Spoke(); weAreHub && !greeting.IsPrimary {
		d.farFilters.received.MarkOutdated()
	}
	// Our filters for the streams in the catalog depend on which flags the far end understands. An upgrade there
	// changes that.
	if previous != nil && previous.KnowsSlowStreams != greeting.KnowsSlowStreams {
		d.ownFilters.invalidateCatalogFilters()
	}
}
