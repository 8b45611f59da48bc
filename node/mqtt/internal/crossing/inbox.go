package crossing

import (
	"cmp"

	"weir/model/marks"
	"weir/model/mqtt"
	"weir/spec/assert"
)

// Item is a message that crosses a link. At, which comes with mqtt.Crossing, is its position in the sender's queue: a number, and the run
// within which numbers ascend (package marks). An item may lack either the position or the message; see HasPosition and AckOnly.
type Item struct {
	mqtt.Message
	mqtt.Crossing
	// Unshared keeps the message from shared subscriptions, because the sender has already given it to a member of their group.
	Unshared bool
	// Ack is the position that is acknowledged once the item is settled. It equals At, except for a parked message: that keeps the At by
	// which it has crossed, and Ack is its position in the queue of parked messages.
	Ack marks.Position
	// Forbidden is set if the link's permissions have removed the message at either end. The sender's queue counts that as a drop.
	Forbidden bool

	// pipelines counts the pipelines that have yet to settle the item, or a copy that Imported has made of it.
	pipelines int
	// original is the item from which Imported has copied this one, or nil.
	original *Item
}

// HasPosition reports whether the item has a position, by which a destination can recognize its repetition. A message that was in no queue,
// as at QoS 0, has none, and is neither acknowledged nor repeated.
func (it *Item) HasPosition() bool { return it.At.Number != 0 }

// AckOnly reports whether the item has no message, and at most needs its ack. That is so if the message is gone from the sender's queue, if
// the link has not admitted it, or if the Inbox has seen it before.
func (it *Item) AckOnly() bool { return len(it.Subject) == 0 }

// Imported returns a copy of the item for a stream of an importing account, with another subject and header. The item is not settled before
// the copy is. Two imports may bring one message to one stream, which must not take the second for a repetition. So importID, which
// differs between the two, changes the run of the position.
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

// Inbox holds the messages that a receiver has not acknowledged, and decides when it may. The sender deletes what is acknowledged, so an
// ack must wait until every destination has committed the message. An item passes through three stages, in the order of arrival:
//
//	unrouted  Add has appended it.
//	routed    TakeUnrouted has returned it, and the caller has added it to the Pipeline of each destination that wants it.
//	settled   None of those pipelines has it any more. TakeSettled removes it once all earlier items are settled too.
//
// The zero value is ready to use.
type Inbox struct {
	// items[:routed] are routed or settled, and 0 <= routed <= len(items). bytes is the sum of Item.bytes over all items.
	items  []*Item
	routed int
	bytes  int
	// seen has the highest number of each run that has arrived here.
	seen marks.List
	// spare is memory for further items, so that Add seldom allocates.
	spare []Item
}

// Add appends a copy of an item, which shares the item's slices. Of a repetition, it keeps only what the ack needs.
func (b *Inbox) Add(arrived *Item) {
	const itemsPerAllocation = 16
	if len(b.spare) == 0 {
		b.spare = make([]Item, min(len(b.items)+1, itemsPerAllocation))
	}
	it := &b.spare[0]
	b.spare = b.spare[1:]

	switch {
	case !arrived.HasPosition():
		*it = *arrived
	case b.seen.Passed(arrived.At):
		// A sender repeats all unacknowledged messages whenever it takes its queue anew. The first arrival is earlier in this inbox, or is
		// settled, so the repetition only needs an ack in its turn.
		it.Ack, it.Forbidden = arrived.Ack, arrived.Forbidden
	default:
		*it = *arrived
		b.seen.Advance(it.At)
	}
	b.items = append(b.items, it)
	b.bytes += it.bytes()
}

// Bytes estimates the memory of the items.
func (b *Inbox) Bytes() int { return b.bytes }

// Empty reports whether TakeSettled has removed all items.
func (b *Inbox) Empty() bool { return len(b.items) == 0 }

// HasUnrouted reports whether TakeUnrouted would return anything.
func (b *Inbox) HasUnrouted() bool { return b.routed < len(b.items) }

// TakeUnrouted returns the new items. The caller must add them to their pipelines before it calls TakeSettled, because an item that is in no
// pipeline counts as settled.
func (b *Inbox) TakeUnrouted() []*Item {
	unrouted := b.items[b.routed:]
	b.routed = len(b.items)
	return unrouted
}

// TakeSettled removes the settled items from the front. It returns the position for a cumulative ack of them, which is zero if none needs
// an ack, and the number of those that are Forbidden.
func (b *Inbox) TakeSettled() (ack marks.Position, forbidden uint64) {
	for b.routed > 0 && b.items[0].pipelines == 0 {
		it := b.items[0]
		if it.Ack.Number != 0 {
			ack = it.Ack
		}
		if it.Forbidden {
			forbidden++
		}
		b.bytes -= it.bytes()
		b.items[0], b.items, b.routed = nil, b.items[1:], b.routed-1
	}

	if len(b.items) == 0 {
		assert.True(b.bytes == 0, "an empty inbox has no bytes", uint64(b.bytes))
		b.items, b.spare = nil, nil
	}
	return ack, forbidden
}
