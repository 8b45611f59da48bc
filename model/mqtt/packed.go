package mqtt

import (
	"encoding/binary"
	"iter"

	"weir/model/fields"
	"weir/spec/assert"
)

// packedQueue holds the messages of a queue in a byte or two each, so that a broadcast to a fleet takes little memory. A message is encoded
// as its difference from the one before. Expires is left out: it is the same in all queues, and Table.held has it.
//
// The encoding starts afresh with each run (see wholeRuns), so that checkpoints and archives can copy a run as it is.
type packedQueue struct {
	queueCursor
	last Queued
}

// queueCursor reads a packedQueue from its oldest message on. A copy reads independently, until the queue changes.
type queueCursor struct {
	length int
	first  Queued
	// rest is what follows first in its run, and later are the other runs.
	rest  []byte
	later [][]byte
}

func (q *packedQueue) push(m Queued, beginsRun bool) {
	m.Expires = 0
	switch {
	case q.length == 0:
		q.first = m
	case beginsRun:
		q.later = append(q.later, appendPacked(nil, m, Queued{}))
	case len(q.later) == 0:
		q.rest = appendPacked(withRoom(q.rest), m, q.last)
	default:
		run := &q.later[len(q.later)-1]
		*run = appendPacked(withRoom(*run), m, q.last)
	}

	q.last = m
	q.length++
}

// withRoom grows a run that is full. The capacities are such that a whole run of one or two bytes a message just fits; those that append
// chooses leave a third unused, and more garbage on the way.
func withRoom(run []byte) []byte {
	const distanceBytes = 3
	if cap(run)-len(run) >= distanceBytes {
		return run
	}

	capacity := 18
	for capacity < len(run)+len(run)/4+distanceBytes {
		capacity *= 2
	}
	return append(make([]byte, 0, capacity), run...)
}

func (q *packedQueue) pop() Queued {
	runs := q.later
	m := q.next()
	if len(q.later) < len(runs) {
		runs[0] = nil // or the array would keep it alive
	}
	return m
}

// next returns the first message, and moves on.
func (c *queueCursor) next() Queued {
	assert.True(c.length > 0, "a queue that is read has a message")
	m := c.first
	c.length--
	if c.length == 0 {
		*c = queueCursor{}
		return m
	}

	if len(c.rest) == 0 && len(c.later) > 0 {
		c.first, c.rest, c.later = Queued{}, c.later[0], c.later[1:]
	}
	r := fields.NewReader(c.rest)
	c.first = readPacked(&r, c.first)
	c.rest = c.rest[len(c.rest)-r.Len():]
	return m
}

// all yields the messages in order.
func (c queueCursor) all(yield func(Queued) bool) {
	for c.length > 0 {
		if !yield(c.next()) {
			return
		}
	}
}

// runs returns the number of runs, of which the first and the last may be incomplete.
func (c *queueCursor) runs() int { return min(c.length, 1) + len(c.later) }

// run returns the encoding of a run, or nil if there is none with that index. The caller must not modify it.
func (c *queueCursor) run(index int) []byte {
	switch {
	case index >= c.runs():
		return nil
	case index == 0:
		return append(appendPacked(nil, c.first, Queued{}), c.rest...)
	}
	return c.later[index-1]
}

// appendPacked appends the distance from the previous message if nothing else differs, and otherwise 0 and all fields.
func appendPacked(dst []byte, m, previous Queued) []byte {
	alike := previous
	alike.Seq = m.Seq
	if m == alike && m.Seq > previous.Seq {
		return binary.AppendUvarint(dst, m.Seq-previous.Seq)
	}
	return m.append(append(dst, 0), previous.Seq)
}

func readPacked(r *fields.Reader, previous Queued) Queued {
	if distance := r.Uvarint(); distance != 0 {
		previous.Seq += distance
		return previous
	}

	m := readQueued(r, previous.Seq)
	m.Expires = 0
	return m
}

// unpack yields the messages of the run that r has. It fails r if that is malformed.
func unpack(r *fields.Reader) iter.Seq[Queued] {
	return func(yield func(Queued) bool) {
		var m Queued
		for r.Len() > 0 {
			m = readPacked(r, m)
			if r.Failed() || !yield(m) {
				return
			}
		}
	}
}
