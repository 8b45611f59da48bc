package leafqueue

import (
	"fmt"

	"weir/model/mqtt"
	"weir/node/broker/session"
	"weir/node/event"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gateway"
	"weir/node/mqtt/internal/gatewaywire"
)

// This file defines a link, which is a leaf connection to another Weir system (the far end), as one server sees it.
//
// Each of the two systems keeps a queue of MQTT messages for the other. The queue is stored in the session table, which
// Raft replicates, so it outlasts links and servers. A link lives only as long as its connection, and stands between
// that connection and the table:
//
//	              +-- sender <--- messages of our queue ---+
//	connection <--+                                        +--> session table
//	              +-> receiver -- messages of their queue -+    (and streams)
//
// The two directions never wait for each other. Both use the table through a handle, which makes this link the only
// user of the queue (handle.go). If the leaf node is a cluster, each of its servers has a link, and only the link of
// one server, the primary, takes the queue.
//
// This file has the link's lifecycle, and passes the table's answers to the part that has asked. frames.go does the
// same for what the connection brings, and review.go decides when the link takes its queue.

// linkState is the lifecycle of a link.
//
//	ungreeted --Greeting--> greeted --the queue is lost--> awaitingSignOfLife --Greeting--> greeted
//
// Each of these states becomes closed when the connection ends, and closed becomes removed at the end of that step.
type linkState uint8

const (
	// ungreeted means that the far end has yet to send its Greeting, the first frame, in which it describes itself.
	ungreeted linkState = iota
	// greeted is the normal state, and the only one in which the link takes its queue.
	greeted
	// awaitingSignOfLife means that the link has lost its queue, perhaps to a newer link of the same far end. This link
	// may have died silently, and then it must not take the queue back. So it waits for a new greeting, which only a
	// live link can bring.
	awaitingSignOfLife
	// closed means that the connection has ended, and removed that the link has also released its queue and left
	// Server.links.
	closed
	removed
)

// link moves MQTT messages between one leaf connection and its replicated queue.
type link struct {
	server  *Server
	account *Account
	// conn is the broker's side of the leaf connection, which has the socket and the permissions.
	conn  *session.QueueLink
	state linkState
	// scheduled is set while the link is in Server.scheduled.
	scheduled bool

	// reader has the bytes that do not yet form a whole frame, and writer the frames that have yet to be sent.
	reader crossing.Reader
	writer crossing.Writer
	// sentGreeting is the last greeting that was sent, and farGreeting the last that has arrived. farGreeting is nil
	// only before the first greeting. queueLost clears its field IsPrimary.
	sentGreeting, farGreeting *crossing.Greeting
	// farSystemID is the id of the first system that the far end has named, or crossing.UnknownSystem. Later greetings
	// must not name another.
	farSystemID uint64
	// farAPIs are the API prefixes of sources to which the link has led (sourcingstreams.go). Whenever one is added,
	// those that no stream of the account names any more are removed.
	farAPIs []string

	// knownQueue says whether a queue is collecting messages for the far end. If none is, the link sends messages
	// directly.
	knownQueue queueKnowledge
	// nextIdleRequestAt is a monotonic time. It limits how often a hub without JetStream is asked to stop its queue
	// (nojetstream.go).
	nextIdleRequestAt int64
	// data is nil until the link first needs the session table, so that a link without MQTT messages stays small.
	data *dataPath

	// logged says which warnings the server's log has got. Each appears once for a link.
	logged struct{ repeatedLoss, discard bool }
}

// dataPath is the part of a link that moves messages.
type dataPath struct {
	// handle submits operations on the queue to the session table, and knows whether this link holds the queue.
	handle   queueHandle
	sender   sender
	receiver receiver
	// ownFilters tells the far end which messages we want, and farFilters tells our queue which messages the far end
	// wants.
	ownFilters ownFilters
	farFilters farFilters
}

// ensureDataPath returns the link's dataPath, which it creates on first use.
func (l *link) ensureDataPath() *dataPath {
	if l.data == nil {
		l.account.ensureGateway()
		d := &dataPath{}
		d.handle = queueHandle{account: l.account, owner: l, merger: &d.sender.merger}
		d.sender = sender{link: l, handle: &d.handle}
		d.receiver = receiver{link: l, handle: &d.handle}
		d.receiver.streams = streamPipelines{handle: &d.handle, schedule: l.schedule, mayPark: true}
		d.ownFilters = ownFilters{link: l}
		d.farFilters = farFilters{handle: &d.handle}
		l.data = d
	}
	return l.data
}

func (l *link) isClosed() bool { return l.state == closed || l.state == removed }

// hasDataPath reports whether the link has ever needed the session table. If not, it has no queue handle, no sender and
// no receiver.
func (l *link) hasDataPath() bool { return l.data != nil }

// holdsQueue reports whether the table has confirmed that this link holds the queue.
func (l *link) holdsQueue() bool { return l.hasDataPath() && l.data.handle.isHeld() }

// holdsOrRequestedQueue reports whether this link holds the queue, or has asked the table for it.
func (l *link) holdsOrRequestedQueue() bool {
	return l.hasDataPath() && l.data.handle.isHeldOrRequested()
}

// supportsQueues reports whether both ends speak the protocol of queues. nats-server, for example, does not.
func (l *link) supportsQueues() bool { return l.conn.Agreed() }

// Unconfirmed implements session.QueueEnd.
func (l *link) Unconfirmed() (u session.Unconfirmed) {
	if l.holdsQueue() {
		u.Messages, u.Since, u.Due = l.data.sender.window.Awaited()
	}
	return u
}

// Changed implements session.QueueEnd. Another server may have become the primary of this leaf cluster.
func (l *link) Changed() { l.server.ReviewSoon() }

// Closed implements session.QueueEnd. The broker may be in the middle of routing a message, so the cleanup waits for
// flush.
func (l *link) Closed() {
	if !l.isClosed() {
		l.state = closed
	}
	l.schedule()
}

// schedule has flush called at the end of the step, which is the current turn of the server's event loop.
func (l *link) schedule() {
	if !l.scheduled {
		l.scheduled = true
		l.server.scheduled = append(l.server.scheduled, l)
	}
}

// flush hands on the messages that have arrived, sends the frames of the step, and cleans up after a link that has
// closed.
func (l *link) flush() {
	l.scheduled = false
	if d := l.data; d != nil {
		d.receiver.flush()
		if l.isClosed() {
			// The queue goes on collecting for the next link, and the far end will repeat what we have not
			// acknowledged.
			d.handle.release()
			d.receiver.restart()
		}
	}
	l.sendFrames()
	if l.state == closed { // a late outcome may have a removed link flushed again, but it is removed only once
		l.state = removed
		l.server.remove(l)
	}
}

// confirmed implements handleOwner. It passes the outcome of an operation on the table to the part of the link that has
// submitted it.
func (l *link) confirmed(op *mqtt.Op, result gateway.Result) {
	d := l.data
	// A handle may have only so many unconfirmed changes of filters. One that found no room may fit now.
	d.farFilters.retry()

	switch op.Kind {
	case mqtt.OpenLeaf, mqtt.PrepareLeaf: // take the queue, or only make sure that it exists
		l.creationConfirmed(op, result)
	case mqtt.ProbeLeaf: // asks whether an old queue is collecting messages
		l.probeConfirmed(result.Outcome)
	case mqtt.SetLeafFilters: // tells the queue which messages the far end wants
		if result.Outcome == mqtt.Done {
			d.farFilters.received.Recorded(op.Leaf)
		}
	case mqtt.PublishFromLink: // gives a received message to the MQTT sessions
		d.receiver.publishConfirmed(op, result)
	case mqtt.Park: // stores a received message in the table until its stream has room
		d.receiver.parkConfirmed(op, result)
	default: // nothing waits for the outcome of the others, such as AckLeaf and Disconnect
	}
}

// handleEvent implements handleOwner. The table's leader has either a change in what this system wants, or a message to
// send.
func (l *link) handleEvent(ev *gatewaywire.Event) {
	if ev.Kind == gatewaywire.LinkFilters {
		l.data.ownFilters.handleEvent(ev)
	} else {
		l.data.sender.sendDelivery(ev)
	}
}

// queueLost implements handleOwner. The link no longer holds its queue, and asks the far end for a sign of life before
// it takes the queue again. This does not mean that messages are lost. The causes are:
//
//   - Another link of the same far end has taken the queue over.
//   - The table has refused the queue for lack of room. In an older cluster, refusing to park a message has the same
//     effect.
//   - An operator has deleted the queue, or has replaced the whole table.
func (l *link) queueLost() {
	l.resetAfterRelease()
	l.knownQueue.abandonOperations()
	l.warnOfRepeatedLoss()

	// Suppose that a site's modem has silently dropped this link, and the site has dialed another of our servers. That
	// server has taken the queue, which is why we have lost it. If we took it back, the messages would go into a dead
	// connection.
	//
	// A site needs the same rule. After its hub has lost power, one of its servers may still have a dead link while
	// another has dialed anew. Both believe that they are the primary.
	if !l.isClosed() {
		l.state = awaitingSignOfLife
	}
	l.farGreeting.IsPrimary = false // until the next greeting says so again
	l.send(&crossing.Frame{Kind: crossing.QueueLostFrame})
	l.server.ReviewSoon()
}

// resetAfterRelease resets what depends on holding the queue: the receiver forgets which messages it has submitted to
// the table, and the connection forgets the queue's id.
func (l *link) resetAfterRelease() {
	l.data.receiver.restart()
	l.conn.SetSession("") // the table stores a queue as an MQTT session
}

// warnOfRepeatedLoss tells the operator, once, if the queue is lost as fast as the link takes it.
func (l *link) warnOfRepeatedLoss() {
	if l.data.handle.backoff.isAtMax() && !l.logged.repeatedLoss {
		l.logged.repeatedLoss = true
		l.server.Step.Log(event.Warn, fmt.Sprintf("MQTT: the queue of account %q for %.256q is lost again and again; either the storage or "+
			"the queue of a stream is full, or two leaf nodes run on copies of one data directory", l.account.name, l.login().Name))
	}
}
