// Package crossing has the protocol by which MQTT messages cross a link (a leaf connection) between two Weir systems,
// and the parts of its two ends that need no server. Package leafqueue puts them together. Its doc.go defines the terms
// of both packages, and explains why each message crosses exactly once.
//
//	frames.go           the frames that the two ends exchange; codec.go has their encoding
//	outgoingfilters.go  the filters by which one end asks for messages; incomingfilters.go keeps them at the other end
//	widen.go            replaces too many filters by fewer, wider ones
//	window.go           how many bytes a sender may have in flight
//	item.go             a message on its way
//	inbox.go            the messages that a receiver has not acknowledged yet
//	pipeline.go         hands those messages to one stream, or to the session table
package crossing

import (
	"weir/model/marks"
	"weir/model/mqtt"
)

//go:generate go tool stringer -type=Kind,Readiness -output=enum_string.go

// This file defines the frames of the protocol.
//
// A system is a single server or a cluster. A link joins two systems: the leaf node, which has dialed, and its hub.
// Each system keeps a replicated queue of MQTT messages for the other, and the protocol is the same in both directions.
// For the messages from a leaf node to its hub, it goes like this:
//
//	leaf node                     hub
//	Greeting              <->     Greeting     each end describes itself, and says whether it can keep a queue
//	                      <--     Filters      the hub asks for "readings.>"
//	Message 1, Message 2  -->                  each has its position, a sequence number, in the leaf node's queue
//	                      <--     Ack 2        the hub has committed both, and the leaf node deletes them
//
// Below, "this end" is always the end that sends the frame in question, and "the far end" is the end that reads it.
//
// Queues are stored in an account's session stream, the stream that holds its MQTT sessions. If either end cannot have
// that stream, the link carries only ordinary NATS messages, which are lost while the link is down.

// Kind is the type of a frame. The values are part of the protocol.
type Kind uint8

// The kinds of frames. Each comment lists the fields of Frame that the kind uses.
const (
	// GreetingFrame describes this end: Greeting. It is the first frame, and is sent again whenever the Greeting
	// changes.
	GreetingFrame Kind = iota + 1
	// FiltersFrame says which messages this end wants: Filters, IsCompleteList, ReceivedPositions, SlowStreams.
	FiltersFrame
	// MessageFrame carries a message from this end's queue: Item.
	MessageFrame
	// AckFrame says that this end has committed all messages up to a position, so that the far end may delete them:
	// AckedThrough, ForbiddenCount.
	AckFrame
	// QueueLostFrame asks for a Greeting, as proof that the link is alive.
	//
	// Only one server at a time may send from a queue. Suppose that a link dies silently, and the leaf node dials
	// another server of the hub, which takes the queue over. If the first server took the queue back, the messages
	// would go into the dead link. So a server that has lost its queue sends this frame, and waits for the answer.
	QueueLostFrame
	// IdleQueueFrame asks the hub to add no more messages to its queue for the leaf node.
	//
	// A leaf node sends the frame, again and again, while it is linked to a server of the hub that has no JetStream.
	// Messages then cross without the queue. If the hub queued them too, they would cross a second time when the leaf
	// node next reaches a server with JetStream.
	IdleQueueFrame
)

// Readiness says whether an end can keep a queue. The values are part of the protocol.
type Readiness uint8

// The states of readiness.
const (
	// Starting means that the server does not know yet. The far end treats it as CanQueue, so that a restart does not
	// make a link give up its queues.
	Starting Readiness = iota
	// CanQueue means that the account has its session stream, which holds the queues, or may create it.
	CanQueue
	// CannotQueue means that the end can keep no queue, so the link carries only ordinary NATS messages.
	CannotQueue
)

// UnknownSystem is the Greeting.SystemID of a server that has no JetStream, or does not know its system yet.
const UnknownSystem = 0

// Greeting describes one end of a link to the other.
type Greeting struct {
	Readiness Readiness
	// Reason is a phrase for operators that explains CannotQueue.
	Reason string
	// SystemID identifies this end's system, or is UnknownSystem. All servers of a cluster send the same id.
	SystemID uint64
	// HasSessionStream says that the account has its session stream, and asks the far end to create its own.
	HasSessionStream bool
	// WantsEverything asks for all messages while the link is up, even if no filter matches. A new subscription then
	// needs no round trip.
	WantsEverything bool
	// IsPrimary says that this link carries the queues. If a leaf node is a cluster, each of its servers has a link to
	// the hub, and only one of those servers sets IsPrimary.
	IsPrimary bool
	// JetStreamElsewhere says that this server has no JetStream, but another server of its cluster has. A leaf node
	// with a queue then closes the link once, and tries the hub's next address.
	JetStreamElsewhere bool

	// Weir 0.14.0 sends none of the following fields.

	// Restored says that a stream of the account comes from a backup. The hub may then give a leaf node its former
	// queue, although the leaf node has a new data directory.
	Restored bool
	// KnowsSlowStreams says that this end understands filters with mqtt.WantedBySlowStream. Such a filter asks this end
	// to hold messages back in its queue, because the stream that wants them is far behind.
	KnowsSlowStreams bool
	// History is set by a leaf node. It lets the hub tell the leaf node from a clone of its disk, so that the leaf node
	// keeps its queue even if it logs in with new credentials.
	History mqtt.LinkHistory
}

// textBytesMax bounds Greeting.Reason and Frame.SlowStreams, which monitoring shows.
const textBytesMax = 512

// Frame is one unit of the protocol. Its Kind says which of the other fields it uses.
type Frame struct {
	Kind     Kind
	Greeting Greeting

	// Filters are the filters that have changed. If IsCompleteList is set, they replace all earlier filters.
	Filters        []mqtt.LinkFilter
	IsCompleteList bool
	// ReceivedPositions has the highest positions that this end has committed from the far end's queue, or is nil. If
	// this end reports 700 after it has acknowledged 900, it has been restored from a backup. The far end then sends
	// its retained messages again.
	ReceivedPositions *marks.List
	// SlowStreams names, for operators, the streams whose messages the far end is asked to hold back in its queue.
	SlowStreams string

	Item Item

	// AckedThrough is the position of the last message that is acknowledged.
	AckedThrough marks.Position
	// ForbiddenCount says how many of the newly acknowledged messages were discarded, because the link's permissions or
	// limits forbid them. The far end's queue counts those messages as dropped.
	ForbiddenCount uint64
}
