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

// Item is a message that crosses a link. Its position is the field At of the embedded mqtt.LinkEnvelope.
type Item struct {
	mqtt.Message
	mqtt.LinkEnvelope
	// SkipsSharedSubs keeps the message from shared subscriptions, because the sender has already given it to a member
	// of their group.
	SkipsSharedSubs bool
	// AckPosition is the position that is acknowledged once the item is settled. It equals At, unless the message has
	// already crossed, and has since waited for its stream in a local queue. AckPosition is then its position in that
	// queue.
	AckPosition marks.Position
	// Forbidden is set if the link's permissions have removed the message at either end. The sender's queue counts that
	// as a drop.
	Forbidden bool

	// pendingPipelines counts the pipelines that have yet to settle the item, or a copy that CopyForImporter has made
	// of it.
	pendingPipelines int
	// original is the item from which CopyForImporter has copied this one, or nil.
	original *Item
}

// HasNoMessage reports whether the item has no message, and at most needs its ack. That is so if the message is gone
// from the sender's queue, if the link has not admitted it, or if the Inbox has seen it before.
func (it *Item) HasNoMessage() bool { return len(it.Subject) == 0 }

// CopyForImporter returns a copy of the item for a stream of an account that imports it, with another subject and
// header. The original is not settled before the copy is.
//
// Two imports may bring one message to one stream, which must not take the second for a repetition. So importID, which
// differs between the two, is mixed into the copy's position.
func (it *Item) CopyForImporter(importID uint64, subject, header []byte) *Item {
	imported := &Item{Message: it.Message, LinkEnvelope: it.LinkEnvelope, original: it}
	imported.Subject, imported.Header = subject, header
	imported.At.Run ^= importID
	return imported
}

// countPipeline records that a pipeline has got the item (sign +1), or has settled it (sign -1).
func (it *Item) countPipeline(sign int) {
	counted := cmp.Or(it.original, it)
	counted.pendingPipelines += sign
	assert.True(counted.pendingPipelines >= 0, "an item is settled once by each pipeline")
}

// itemBytes estimates the memory of an Item without its content.
const itemBytes = 256

func (it *Item) bytes() int { return itemBytes + len(it.Subject) + len(it.Header) + len(it.Payload) }
