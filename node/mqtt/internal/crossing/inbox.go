package crossing

import (
	"cmp"

	"weir/model/marks"
	"weir/model/mqtt"
	"weir/spec/assert"
)

// Item is a message that crosses.
type Item struct {
	mqtt.Message
	mqtt.Crossing
	// Unshared is as in mqtt.Op.
	Unshared bool
	// Ack is the position by which the receiver acknowledges it. That is At, unless it has waited in the queue of a stream meanwhile.
	Ack marks.Position
	// Forbidden is set if one of the ends has taken the message out, and the sender's queue is to count that as a drop.
	Forbidden bool

	// feeds counts the feeds that have not settled it yet. For a result of Imported, original has that count.
	feeds    int
	original *Item
}

// Imported returns the item as the stream of an importing account gets it. The item is not settled before the result is. Two imports may
// lead to one stream, so each has runs of its own, which its salt sets apart.
func (it *Item) Imported(salt uint64, to, hdr []byte) *Item {
	imported := &Item{Message: it.Message, Crossing: it.Crossing, original: it}
	imported.Subject, imported.Header = to, hdr
	imported.At.Run ^= salt
	return imported
}

// countFeed follows a feed that gets the item (sign 1) or settles it (-1).
func (it *Item) countFeed(sign int) {
	counted := cmp.Or(it.original, it)
	counted.feeds += sign
	assert.True(counted.feeds >= 0, "an item is settled once by each feed")
}

// itemBytes estimates the memory of an Item without its content.
const itemBytes = 256

func (it *Item) bytes() int { return itemBytes + len(it.Subject) + len(it.Header) + len(it.Payload) }

// Inbox holds the messages that a receiver has not acknowledged, in the order of their arrival. Each is first routed to the feeds that need
// it, and is settled when all of those have it durably. The zero value is ready to use.
type Inbox struct {
	// The first routed of the items have been given to their feeds.
	items  []*Item
	routed int
	bytes  int
	// seen has the marks of the items that have arrived. A sender repeats its window whenever it holds its queue anew.
	seen marks.List
	// spare is memory for further items.
	spare []Item
}

// Add adds a message, whose slices it keeps. One that has arrived before only waits for its ack.
func (b *Inbox) Add(arrived *Item) {
	const itemsPerAllocation = 16
	if len(b.spare) == 0 {
		b.spare = make([]Item, min(len(b.items)+1, itemsPerAllocation))
	}
	it := &b.spare[0]
	b.spare = b.spare[1:]

	switch {
	case arrived.At.Number == 0:
		*it = *arrived
	case b.seen.Passed(arrived.At):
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

// Empty reports whether all items have been taken by Settled.
func (b *Inbox) Empty() bool { return len(b.items) == 0 }

// Unrouted reports whether Route would return anything.
func (b *Inbox) Unrouted() bool { return b.routed < len(b.items) }

// Route returns the items that the caller has to add to their feeds now. One without a subject belongs in none.
func (b *Inbox) Route() []*Item {
	unrouted := b.items[b.routed:]
	b.routed = len(b.items)
	return unrouted
}

// Settled takes the items from the front that no feed needs any more. It returns the position that acknowledges them, or zero, and how
// many of them are Forbidden.
func (b *Inbox) Settled() (ack marks.Position, forbidden uint64) {
	for b.routed > 0 && b.items[0].feeds == 0 {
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
