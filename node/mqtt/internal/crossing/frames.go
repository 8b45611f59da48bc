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

// This file defines the frames of the protocol. Each system keeps a queue of MQTT messages for the other, and the
// protocol is the same in both directions. For the messages from a site to its hub, it goes like this:
//
//	site                          hub
//	Greeting              <->     Greeting     each end describes itself, and says whether it can keep a queue
//	                      <--     Filters      the hub asks for "readings.>"
//	Message 1, Message 2  -->                  each has its position in the site's queue
//	                      <--     Ack 2        the hub has committed both, and the site deletes them
//
// Queues are stored in an account's session stream, the stream that holds its MQTT sessions. If either end cannot have
// that stream, the link sends plain copies of the messages instead, which are lost while it is down.

// Kind is the type of a frame. The values are part of the protocol.
type Kind uint8

// The kinds of frames. Each comment lists the fields of Frame that the kind uses.
const (
	// GreetingFrame describes its sender: Greeting. It is the first frame, and is sent again whenever the Greeting
	// changes.
	GreetingFrame Kind = iota + 1
	// FiltersFrame has the filters of its sender: Filters, IsCompleteList, ReceivedPositions, SlowStreams.
	FiltersFrame
	// MessageFrame carries a message of the sender's queue: Item.
	MessageFrame
	// AckFrame says that the receiver has committed all messages up to a position, so that the sender may delete them:
	// AckedThrough, ForbiddenCount.
	AckFrame
	// QueueLostFrame says that its sender no longer holds its queue for this link. A link that has silently died must
	// not take the queue back from its successor, so the sender takes the queue again only after the other end has
	// answered with a Greeting.
	QueueLostFrame
	// IdleQueueFrame asks the hub to make its queue for the leaf node take no more messages, because the leaf node
	// keeps this link although the hub's server has no JetStream. It is repeated for as long as the link lasts.
	IdleQueueFrame
)

// Readiness says whether an end can keep a queue. The values are part of the protocol.
type Readiness uint8

// The states of readiness.
const (
	// Starting means that the server does not know yet. The other end treats it as CanQueue, so that a restart does not
	// switch a link to copies.
	Starting Readiness = iota
	// CanQueue means that the account has its session stream, which holds the queues, or may create it.
	CanQueue
	// CannotQueue means that the end can keep no queue, so that the link sends copies of the messages instead.
	CannotQueue
)

// UnknownSystem is the Greeting.SystemID of a server that has no JetStream, or does not know its system yet.
const UnknownSystem = 0

// Greeting describes one end of a link to the other.
type Greeting struct {
	Readiness Readiness
	// Reason is a phrase for operators that explains CannotQueue.
	Reason string
	// SystemID identifies the data directory of a single server, or the catalog of a cluster, or is UnknownSystem.
	SystemID uint64
	// HasSessionStream says that the account has its session stream, and asks the other end to create its own.
	HasSessionStream bool
	// WantsEverything asks for all messages while the link is up, even if no filter matches. A new subscription then
	// needs no round trip.
	WantsEverything bool
	// IsPrimary is set by one server of a leaf node. Each server of a leaf cluster has a link, and only the primary's
	// carries the queues.
	IsPrimary bool
	// JetStreamElsewhere is set by a server without JetStream if another server of its cluster has JetStream.
	JetStreamElsewhere bool
	// Restored says that a stream of the account comes from a backup. Weir 0.14.0 sends neither this field nor the
	// later ones.
	Restored bool
	// KnowsSlowStreams says that the end can be asked to keep the messages for a slow stream in its queue, by a filter
	// with mqtt.WantedBySlowStream.
	KnowsSlowStreams bool
	// History is set by the end that has dialed. It shows that this is the system that had the last link, and not a
	// clone of its disk, so that it keeps its queue when it gets a new user.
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
	// ReceivedPositions has the highest positions that this frame's sender has taken from the other end's queue, or is
	// nil. If they are lower than what it has once acknowledged, it has gone back to a backup, and is sent the retained
	// messages again.
	ReceivedPositions *marks.List
	// SlowStreams names, for operators, the streams whose messages the other end is asked to keep in its queue.
	SlowStreams string

	Item Item

	// AckedThrough is the position of the last message that is acknowledged. ForbiddenCount counts the newly
	// acknowledged items with Item.Forbidden.
	AckedThrough   marks.Position
	ForbiddenCount uint64
}
