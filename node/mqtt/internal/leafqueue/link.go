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
// user of the queue (handle.go). This file has the link's lifecycle, and passes the table's answers to the part that
// has asked. frames.go does the same for what the connection brings, and review.go decides when the link takes its
// queue.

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

	reader crossing.Reader
	writer crossing.Writer
	// ownGreeting is the last greeting that was sent, and farGreeting the last that has arrived. farGreeting is nil
	// only before the first greeting.
	ownGreeting, farGreeting *crossing.Greeting
	// farSystem is the first system that the far end has named, or crossing.UnknownSystem. Later greetings must not
	// name another.
	farSystem uint64

	// knownQueue is what this link knows of the state of its queue in the table.
	knownQueue queueKnowledge
	// nextIdleAt is the monotonic time before which no IdleQueueFrame is sent or forwarded; see nojetstream.go.
	nextIdleAt int64
	// data is nil until the link first needs the session table, so that a link without MQTT messages stays small.
	data *dataPath

	// logged says which warnings the server's log has got. Each appears once for a link.
	logged struct{ repeatedLoss, discard bool }
}

// dataPath is the part of a link that moves messages.
type dataPath struct {
	// queue submits operations on the queue to the session table, and knows whether this link holds the queue.
	queue    queueHandle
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
		d.queue = queueHandle{account: l.account, owner: l, merger: &d.sender.merger}
		d.sender = sender{link: l, queue: &d.queue}
		d.receiver = receiver{link: l, queue: &d.queue}
		d.receiver.streams = streamPipelines{queue: &d.queue, schedule: l.schedule, mayPark: true}
		d.ownFilters = ownFilters{link: l}
		d.farFilters = farFilters{queue: &d.queue}
		l.data = d
	}
	return l.data
}

func (l *link) isClosed() bool { return l.state == closed || l.state == removed }

// hasDataPath reports whether the link has ever needed the session table. If not, it has no queue handle, no sender and
// no receiver.
func (l *link) hasDataPath() bool { return l.data != nil }

// holdsQueue reports whether the table has confirmed that this link holds the queue.
func (l *link) holdsQueue() bool { return l.hasDataPath() && l.data.queue.isHeld() }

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
			// The queue goes on filling for the next link, and the far end will repeat what we have not acknowledged.
			d.queue.release()
			d.receiver.restart()
		}
	}
	l.sendFrames()
	if l.state == closed {
		l.state = removed
		l.server.remove(l)
	}
}

// confirmed implements handleOwner. It passes the outcome of an operation on the table to the part of the link that has
// submitted it.
func (l *link) confirmed(op *mqtt.Op, result gateway.Result) {
	d := l.data
	d.farFilters.retry() // each confirmation makes room for another operation
	switch op.Kind {
	case mqtt.OpenLeaf, mqtt.PrepareLeaf:
		l.creationConfirmed(op, result)
	case mqtt.ProbeLeaf:
		l.probeConfirmed(result.Outcome)
	case mqtt.SetLeafFilters:
		if result.Outcome == mqtt.Done {
			d.farFilters.received.Recorded(op.Leaf)
		}
	case mqtt.PublishFromLink:
		d.receiver.publishConfirmed(op, result)
	case mqtt.Park:
		d.receiver.parkConfirmed(op, result)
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

// queueLost implements handleOwner. The link no longer has its queue, and asks the far end for a sign of life before it
// takes the queue again.
func (l *link) queueLost() {
	l.resetAfterRelease()
	l.knownQueue.abandonOperations()
	l.warnOfRepeatedLoss()

	// Suppose that a site's modem has silently dropped this link, and the site has dialed another of our servers. That
	// server has taken the queue, which is why we have lost it. If we took it back, the messages would go into a dead
	// connection. A site needs the same rule, because after its hub has lost power, two of its servers may each believe
	// that theirs is the live link.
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
	l.conn.SetSession("")
}

// warnOfRepeatedLoss tells the operator, once, if the queue is lost as fast as the link takes it.
func (l *link) warnOfRepeatedLoss() {
	if l.data.queue.backoff.isAtMax() && !l.logged.repeatedLoss {
		l.logged.repeatedLoss = true
		l.server.Step.Log(event.Warn, fmt.Sprintf("MQTT: the queue of account %q for %.256q is lost again and again; either the storage or "+
			"the queue of a stream is full, or two leaf nodes run on copies of one data directory", l.account.name, l.login().Name))
	}
}
