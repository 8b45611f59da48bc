// Package deferred holds the messages at QoS 0 that wait for deliveries to one client, and finds those that may go ahead of the others.
//
// The messages with one key form a chain, so each message is in two. It may go when it is the first of both, and the leader has said of
// both keys that no earlier delivery is outstanding.
package deferred

import (
	"container/list"
	"slices"

	"weir/model/mqtt"
	"weir/spec/assert"
)

// Point is a sequence of the session stream, and an operation of the gateway with the retained messages that it brings.
type Point struct{ Seq, Op uint64 }

// Covers reports whether another point is not beyond this one.
func (p Point) Covers(other Point) bool { return other.Seq <= p.Seq && other.Op <= p.Op }

// Entry is a message in a Queue.
type Entry[M any] struct {
	Message M
	// It follows the deliveries up to After that have one of its Keys, which differ.
	After Point
	Keys  mqtt.Keys

	element *list.Element
}

type chain[M any] struct {
	key     mqtt.Key
	entries []*Entry[M]
	// delivered is how far the client has got the deliveries with the key.
	delivered Point
	// state is the list of the Queue that it is in. It is nil while its first entry only waits for its other chain.
	state   *list.List
	element *list.Element
}

// frees reports whether the chain lets an entry go.
func (c *chain[M]) frees(e *Entry[M]) bool { return c.entries[0] == e && c.delivered.Covers(e.After) }

func (c *chain[M]) moveTo(state *list.List) {
	if c.state != nil {
		c.state.Remove(c.element)
	}
	if c.state = state; state != nil {
		c.element = state.PushBack(c)
	}
}

// Queue has its entries in the order of their sequences, and then of their arrival. The zero value is empty.
type Queue[M any] struct {
	entries list.List
	chains  map[mqtt.Key]*chain[M]
	// A chain is in unasked until the leader is asked about it, in asked until an answer covers its first entry, and then in answered.
	unasked, asked, answered list.List
}

// Len returns the number of entries.
func (q *Queue[M]) Len() int { return q.entries.Len() }

// First returns the first entry of a queue that has one.
func (q *Queue[M]) First() *Entry[M] { return q.entries.Front().Value.(*Entry[M]) }

// Last returns the last entry of a queue that has one.
func (q *Queue[M]) Last() *Entry[M] { return q.entries.Back().Value.(*Entry[M]) }

// Add adds an entry, in a time that grows with the number of those behind it.
func (q *Queue[M]) Add(e *Entry[M]) {
	assert.True(e.Keys[0] != e.Keys[1], "a topic and a publisher have different keys", uint64(e.Keys[0]))
	e.element = q.entries.PushBack(e)
	for p := e.element.Prev(); p != nil && p.Value.(*Entry[M]).After.Seq > e.After.Seq; p = e.element.Prev() {
		q.entries.MoveBefore(e.element, p)
	}

	if q.chains == nil {
		q.chains = map[mqtt.Key]*chain[M]{}
	}
	for _, key := range e.Keys {
		c := q.chains[key]
		if c == nil {
			c = &chain[M]{key: key}
			q.chains[key] = c
		}

		at := len(c.entries)
		for at > 0 && c.entries[at-1].After.Seq > e.After.Seq {
			at--
		}
		if c.entries = slices.Insert(c.entries, at, e); at == 0 {
			q.review(c)
		}
	}
}

// Remove removes the result of First or of Free.
func (q *Queue[M]) Remove(e *Entry[M]) {
	q.entries.Remove(e.element)
	for _, key := range e.Keys {
		c := q.chains[key]
		assert.True(c.entries[0] == e, "a message overtakes none with the same key", uint64(key))
		c.entries[0] = nil
		c.entries = c.entries[1:]
		q.review(c)
	}
}

// review follows a change of the first entry of a chain, or of what is known about its key.
func (q *Queue[M]) review(c *chain[M]) {
	switch {
	case len(c.entries) == 0:
		c.moveTo(nil)
		delete(q.chains, c.key)
	case c.frees(c.entries[0]):
		c.moveTo(&q.answered)
	case c.state == nil, c.state == &q.answered:
		c.moveTo(&q.unasked)
	}
}

// Precedes reports whether an entry with one of some keys precedes a sequence.
func (q *Queue[M]) Precedes(keys mqtt.Keys, seq uint64) bool {
	return slices.ContainsFunc(keys[:], func(key mqtt.Key) bool {
		c := q.chains[key]
		return c != nil && c.entries[0].After.Seq < seq
	})
}

// Question returns the next key to ask about, if a leader that has reached a point can answer for it.
func (q *Queue[M]) Question(reached Point) (_ mqtt.Key, found bool) {
	if q.unasked.Len() == 0 {
		return 0, false
	}
	c := q.unasked.Front().Value.(*chain[M])
	if !reached.Covers(c.entries[0].After) {
		return 0, false
	}

	c.moveTo(&q.asked)
	return c.key, true
}

// AskAgain has Question repeat up to so many keys, in turns.
func (q *Queue[M]) AskAgain(count int) {
	for range min(count, q.asked.Len()) {
		q.asked.Front().Value.(*chain[M]).moveTo(&q.unasked)
	}
}

// Answer notes how far the client has got the deliveries with a key.
func (q *Queue[M]) Answer(key mqtt.Key, delivered Point) {
	if c := q.chains[key]; c != nil {
		c.delivered = delivered
		q.review(c)
	}
}

// Free returns an entry that waits for nothing, or nil.
func (q *Queue[M]) Free() *Entry[M] {
	for q.answered.Len() > 0 {
		c := q.answered.Front().Value.(*chain[M])
		if e := c.entries[0]; q.chains[e.Keys[0]].frees(e) && q.chains[e.Keys[1]].frees(e) {
			return e
		}
		c.moveTo(nil)
	}
	return nil
}

// Idle reports whether Question and Free have nothing to return, however far the leader gets.
func (q *Queue[M]) Idle() bool { return q.unasked.Len()+q.answered.Len() == 0 }
