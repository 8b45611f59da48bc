package delivery

import (
	"cmp"
	"slices"

	"weir/spec/assert"
)

// ledStream is one stream that is led here. The lists consumers and busy are in the order in which the consumers were added.
type ledStream struct {
	consumers []*activeConsumer
	// busy has at least the consumers that are underWay. A timeout concerns only those, and a stream may have thousands of others.
	busy  []*activeConsumer
	added uint64
	// held is the argument of the last Hold.
	held bool
}

// membership is what a consumer knows about its place in a ledStream.
type membership struct {
	led *ledStream
	// place orders the consumers of a stream. Unlike the ID of a consumer, it never changes.
	place uint64
	// listedBusy is set while the consumer is in ledStream.busy.
	listedBusy bool
}

func byPlace(a, b *activeConsumer) int { return cmp.Compare(a.place, b.place) }

func (g *ledStream) add(c *activeConsumer) {
	g.added++
	c.membership = membership{led: g, place: g.added}
	g.consumers = append(g.consumers, c)
}

func (g *ledStream) remove(c *activeConsumer) {
	g.consumers = without(g.consumers, c)
	if c.listedBusy {
		g.busy = without(g.busy, c)
	}
	c.membership = membership{}
}

func without(list []*activeConsumer, c *activeConsumer) []*activeConsumer {
	at, found := slices.BinarySearchFunc(list, c, byPlace)
	assert.True(found, "a consumer is in the lists of its stream", c.key.id)
	return slices.Delete(list, at, at+1)
}

// underWay reports whether the consumer has a proposal in flight, something in its outbox, a release to repeat, or messages to queue.
func (c *activeConsumer) underWay() bool {
	return len(c.proposals)+c.out.len()+len(c.out.releases) > 0 || c.repetition.phase == repeatQueueing
}

// noteBusy must be called whenever the consumer may have become underWay.
func (c *activeConsumer) noteBusy() {
	if c.listedBusy || c.led == nil {
		return
	}
	c.listedBusy = true
	at, _ := slices.BinarySearchFunc(c.led.busy, c, byPlace)
	c.led.busy = slices.Insert(c.led.busy, at, c)
}

// pruneBusy takes the consumers out of busy that are not underWay.
func (g *ledStream) pruneBusy() {
	g.busy = slices.DeleteFunc(g.busy, func(c *activeConsumer) bool {
		c.listedBusy = c.underWay()
		return !c.listedBusy
	})
}
