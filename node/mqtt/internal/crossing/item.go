package crossing

import (
	"cmp"

	"weir/model/marks"
	"weir/model/mqtt"
	"weir/spec/assert"
)

// This file defines an MQTT message on its way across a leaf connection, between the sender's queue and the receiver's
// streams and sessions.
//
// Most items have both a message and a position in the sender's queue. A position is a number within a run. The queue
// begins a new run whenever it might otherwise use a number twice, as after a restart. The receiver acknowledges
// positions. It also remembers the highest number of each run, and so recognizes a duplicate.
//
// An item may lack either part:
//
//	message   position   for example
//	yes       yes        a reading at QoS 1
//	yes       no         a message at QoS 0, which is neither acknowledged nor repeated
//	no        yes        a message that the link's permissions forbid; it still has to be acknowledged, or it would stay
//	                     in the sender's queue for ever
//
// The receiver hands an item to each destination that wants it: a stream, or the table of MQTT sessions. Each
// destination has a Pipeline, which retains the item until the destination has committed it, or until the pipeline
// gives it up on purpose. An item that no pipeline retains any more is settled. Only then may it be acknowledged.
//
// If a stream is full, the receiver parks the message: it stores the message in a local queue, and acknowledges it.
// When the stream has room, the message becomes an item again, and has two positions. Suppose that it was number 907 in
// the sender's queue, and the third to be parked. The stream is then offered 907 (At), and the local queue gets an ack
// for 3 (AckPosition).

// Item is a message that crosses a link. Its position is the field At of the embedded mqtt.LinkEnvelope. An item
// without a message has an empty Subject.
type Item struct {
	mqtt.Message
	mqtt.LinkEnvelope
	// SkipsSharedSubs keeps the message from shared subscriptions, because the sender has already given it to a member
	// of their group.
	SkipsSharedSubs bool
	// AckPosition is the position that is acknowledged once the item is settled. It equals At, unless the message was
	// parked.
	AckPosition marks.Position
	// Forbidden is set if either end has removed the message, because the link's permissions or limits forbid it. The
	// sender's queue counts that as a drop.
	Forbidden bool

	// pendingPipelines counts the pipelines that retain the item or one of its copies. It stays 0 in a copy.
	pendingPipelines int
	// countedBytes is the size with which an Inbox counts the item. It stays the same if an import changes the header.
	countedBytes int
	// original is the item from which CopyForImporter has copied this one, or nil.
	original *Item
}

// HasNoMessage reports whether the item has no message, and at most needs its ack. That is so if the message is gone
// from the sender's queue, is forbidden, or is a duplicate.
func (it *Item) HasNoMessage() bool { return len(it.Subject) == 0 }

// CopyForImporter returns a copy of the item for a stream of an account that imports it, with another subject and
// header. The original is not settled before the copy is.
//
// Two imports may bring one message to one stream, which must not take the second copy for a duplicate. So importID,
// which differs between the two, gives each copy a run of its own.
func (it *Item) CopyForImporter(importID uint64, subject, header []byte) *Item {
	// The copy needs no other field: only the original is acknowledged, and a stream has no shared subscriptions.
	imported := &Item{Message: it.Message, LinkEnvelope: it.LinkEnvelope, original: it}
	imported.Subject, imported.Header = subject, header
	imported.At.Run ^= importID
	return imported
}

// retain records that a pipeline has got the item, which is not settled before that pipeline calls release.
func (it *Item) retain() { it.originalOrSelf().pendingPipelines++ }

// release records that a pipeline is done with the item.
func (it *Item) release() {
	original := it.originalOrSelf()
	original.pendingPipelines--
	assert.True(original.pendingPipelines >= 0, "an item is settled once by each pipeline")
}

// originalOrSelf returns the item that is acknowledged for this one. Its ack has to wait for all its copies, so it
// counts their pipelines too.
func (it *Item) originalOrSelf() *Item { return cmp.Or(it.original, it) }

// itemBytes estimates the memory of an Item without its content.
const itemBytes = 256

func (it *Item) bytes() int { return itemBytes + len(it.Subject) + len(it.Header) + len(it.Payload) }
