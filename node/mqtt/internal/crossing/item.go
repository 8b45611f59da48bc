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
// Most items have both a message and a position, which is the message's number in the sender's queue. The receiver
// acknowledges positions, and recognizes a repeated message by its position. But an item may lack either:
//
//	message   position   for example
//	yes       yes        a reading at QoS 1
//	yes       no         a message at QoS 0, which is neither acknowledged nor repeated
//	no        yes        a message that the link's permissions forbid; it still has to be acknowledged, or it would stay
//	                     in the sender's queue for ever
//
// The receiver hands an item to one Pipeline for each destination. The item counts those pipelines, and is settled when
// each has let go of it. Only then may it be acknowledged.

// Item is a message that crosses a link. Its position is the field At of the embedded mqtt.Crossing.
type Item struct {
	mqtt.Message
	mqtt.Crossing
	// Unshared keeps the message from shared subscriptions, because the sender has already given it to a member of
	// their group.
	Unshared bool
	// Ack is the position that is acknowledged once the item is settled. It equals At, unless the message has already
	// crossed, and has since waited for its stream in a local queue. Ack is then its position in that queue.
	Ack marks.Position
	// Forbidden is set if the link's permissions have removed the message at either end. The sender's queue counts that
	// as a drop.
	Forbidden bool

	// pipelines counts the pipelines that have yet to settle the item, or a copy that Imported has made of it.
	pipelines int
	// original is the item from which Imported has copied this one, or nil.
	original *Item
}

// HasPosition reports whether the item has a position, by which a destination can recognize its repetition. A message
// that was in no queue, as at QoS 0, has none, and is neither acknowledged nor repeated.
func (it *Item) HasPosition() bool { return it.At.Number != 0 }

// AckOnly reports whether the item has no message, and at most needs its ack. That is so if the message is gone from
// the sender's queue, if the link has not admitted it, or if the Inbox has seen it before.
func (it *Item) AckOnly() bool { return len(it.Subject) == 0 }

// Imported returns a copy of the item for a stream of an account that imports it, with another subject and header. The
// original is not settled before the copy is.
//
// Two imports may bring one message to one stream, which must not take the second for a repetition. So importID, which
// differs between the two, is mixed into the copy's position.
func (it *Item) Imported(importID uint64, subject, header []byte) *Item {
	imported := &Item{Message: it.Message, Crossing: it.Crossing, original: it}
	imported.Subject, imported.Header = subject, header
	imported.At.Run ^= importID
	return imported
}

// countPipeline records that a pipeline has got the item (sign +1), or has settled it (sign -1).
func (it *Item) countPipeline(sign int) {
	counted := cmp.Or(it.original, it)
	counted.pipelines += sign
	assert.True(counted.pipelines >= 0, "an item is settled once by each pipeline")
}

// itemBytes estimates the memory of an Item without its content.
const itemBytes = 256

func (it *Item) bytes() int { return itemBytes + len(it.Subject) + len(it.Header) + len(it.Payload) }
