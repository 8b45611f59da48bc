package crossing

import (
	"weir/model/marks"
	"weir/spec/assert"
)

// This file decides when the receiver of MQTT messages from a leaf connection may acknowledge them.
//
// The sender deletes whatever is acknowledged, so an ack has to wait until every destination has committed the message.
// Destinations are streams and the table of MQTT sessions, and each works at its own pace. Acks are cumulative, so the
// receiver can acknowledge only up to the oldest message that is still missing somewhere:
//
//	message   stream      sessions
//	7         committed   not wanted   settled
//	8         committed   waiting
//	9         committed   not wanted   settled, but behind 8
//
// Here the receiver acknowledges 7. Once the sessions have committed 8, it acknowledges 9.
//
// These numbers are positions in the sender's queue. An ack names Item.AckPosition, and duplicates are recognized by
// Item.At. The two are equal for a message that comes straight from the connection. A message at QoS 0 has neither,
// because it is neither acknowledged nor repeated.

// Inbox holds the messages that a receiver has not acknowledged. An item passes through three stages, in the order of
// arrival:
//
//	unrouted  Add has appended it.
//	routed    TakeUnrouted has returned it, and the caller has added it to the Pipeline of each destination that wants it.
//	settled   None of those pipelines has it any more. TakeSettled removes it once all earlier items are settled too.
//
// Each Pipeline raises Item.pendingPipelines when it gets an item, and lowers that counter when it is done with the
// item. The Inbox only reads that counter.
//
// The zero value is ready to use.
type Inbox struct {
	// items[:routed] are routed or settled, and 0 <= routed <= len(items). bytes is the sum of Item.countedBytes
	// over all items.
	items  []*Item
	routed int
	bytes  int
	// seen has the highest number that has arrived, by which Add recognizes a duplicate. The sender numbers its messages
	// in runs, and begins a new run after a restart, for example. So seen has one number for each run.
	seen marks.List
	// spare is memory for further items, so that newItem seldom allocates.
	spare []Item
}

// Add appends a copy of an item, which shares the item's slices. For a duplicate, it keeps only what the ack needs.
func (b *Inbox) Add(arrived *Item) {
	it := b.newItem()
	switch {
	case !arrived.HasPosition():
		*it = *arrived
	case b.seen.Passed(arrived.At):
		// After a failure, such as a change of its leader, the sender repeats all unacknowledged messages. The first
		// arrival is earlier in this inbox, or is settled, so the duplicate only needs an ack in its turn.
		it.AckPosition, it.Forbidden = arrived.AckPosition, arrived.Forbidden
	default:
		*it = *arrived
		b.seen.Advance(it.At)
	}
	b.items = append(b.items, it)
	it.countedBytes = it.bytes()
	b.bytes += it.countedBytes
}

// newItem returns a zero Item.
func (b *Inbox) newItem() *Item {
	const itemsPerAllocation = 16
	if len(b.spare) == 0 {
		b.spare = make([]Item, min(len(b.items)+1, itemsPerAllocation))
	}
	it := &b.spare[0]
	b.spare = b.spare[1:]
	return it
}

// Bytes estimates the memory of the items.
func (b *Inbox) Bytes() int { return b.bytes }

// Empty reports whether TakeSettled has removed all items.
func (b *Inbox) Empty() bool { return len(b.items) == 0 }

// HasUnrouted reports whether TakeUnrouted would return anything.
func (b *Inbox) HasUnrouted() bool { return b.routed < len(b.items) }

// TakeUnrouted returns the new items. The caller must add them to their pipelines before it calls TakeSettled, because
// an item that is in no pipeline counts as settled.
func (b *Inbox) TakeUnrouted() []*Item {
	unrouted := b.items[b.routed:]
	b.routed = len(b.items)
	return unrouted
}

// TakeSettled removes the settled items from the front. It returns the position for a cumulative ack of them, which is
// zero if none needs an ack. forbidden counts the removed items whose message the connection's permissions or limits
// have kept out. The ack carries that count, so that the sender can report those messages as dropped.
func (b *Inbox) TakeSettled() (ack marks.Position, forbidden uint64) {
	for b.firstIsSettled() {
		it := b.items[0]
		if it.AckPosition.Number != 0 {
			ack = it.AckPosition
		}
		if it.Forbidden {
			forbidden++
		}
		b.bytes -= it.countedBytes
		b.items[0] = nil // lets the item be collected
		b.items = b.items[1:]
		b.routed--
	}

	if len(b.items) == 0 {
		assert.True(b.bytes == 0, "an empty inbox has no bytes", uint64(b.bytes))
		b.items, b.spare = nil, nil
	}
	return ack, forbidden
}

// firstIsSettled reports whether the oldest item has been routed, and all its destinations have committed it.
func (b *Inbox) firstIsSettled() bool { return b.routed > 0 && b.items[0].pendingPipelines == 0 }
