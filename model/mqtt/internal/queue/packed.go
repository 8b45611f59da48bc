package queue

import (
	"encoding/binary"
	"iter"

	"weir/model/fields"
	"weir/spec/assert"
)

// Packed holds the messages of a queue in a byte or two each, so that a broadcast to a fleet takes little memory. A message is encoded
// as its difference from the one before. Expires is left out: it is the same in all queues, and held.Messages has it.
//
// The encoding starts afresh with each run (see checkpoint.go), so that checkpoints and archives can copy a run as it is.
type Packed struct {
	Cursor
	last Message
}

// Cursor reads a Packed from its oldest message on. A copy reads independently, until the queue changes.
type Cursor struct {
	length int
	first  Message
	// rest is what follows first in its run, and later are the other runs.
	rest  []byte
	later [][]byte
	kind  Kind
}

// Push adds a message at the end. The zero value of Packed is empty, and suits the queue of a client.
func (q *Packed) Push(m Message, beginsRun bool) {
	m.Expires = 0
	switch {
	case q.length == 0:
		q.first = m
	case beginsRun:
		q.later = append(q.later, appendPacked(nil, m, Message{}))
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

func (q *Packed) pop() Message {
	runs := q.later
	m := q.Next()
	if len(q.later) < len(runs) {
		runs[0] = nil // or the array would keep it alive
	}
	return m
}

// Len returns the number of messages that are left.
func (c *Cursor) Len() int { return c.length }

// Next returns the first message, and moves on.
func (c *Cursor) Next() Message {
	assert.True(c.length > 0, "a queue that is read has a message")
	m := c.first
	c.length--
	if c.length == 0 {
		*c = Cursor{kind: c.kind}
		return m
	}

	if len(c.rest) == 0 && len(c.later) > 0 {
		c.first, c.rest, c.later = Message{}, c.later[0], c.later[1:]
	}
	r := fields.NewReader(c.rest)
	c.first = readPacked(&r, c.first, c.kind)
	c.rest = c.rest[len(c.rest)-r.Len():]
	return m
}

// All yields the messages in order.
func (c Cursor) All(yield func(Message) bool) {
	for c.length > 0 {
		if !yield(c.Next()) {
			return
		}
	}
}

// runs returns the number of runs, of which the first and the last may be incomplete.
func (c *Cursor) runs() int { return min(c.length, 1) + len(c.later) }

// ShareRuns calls add for each run, with an encoding in two parts. The first part begins with prefix. The second shares its
// bytes with the queue, which only ever appends to them.
func (c *Cursor) ShareRuns(prefix []byte, add func(head, shared []byte)) {
	if c.length == 0 {
		return
	}
	add(appendPacked(prefix, c.first, Message{}), c.rest)
	for _, run := range c.later {
		add(prefix, run)
	}
}

// run returns the encoding of a run, or nil if there is none with that index. The caller must not modify it.
func (c *Cursor) run(index int) []byte {
	switch {
	case index >= c.runs():
		return nil
	case index == 0:
		return append(appendPacked(nil, c.first, Message{}), c.rest...)
	}
	return c.later[index-1]
}

// appendPacked appends the distance from the previous message if nothing else differs, and otherwise 0 and all fields.
func appendPacked(dst []byte, m, previous Message) []byte {
	alike := previous
	alike.Seq = m.Seq
	if m == alike && m.Seq > previous.Seq {
		return binary.AppendUvarint(dst, m.Seq-previous.Seq)
	}
	return m.Append(append(dst, 0), previous.Seq)
}

func readPacked(r *fields.Reader, previous Message, kind Kind) Message {
	if distance := r.Uvarint(); distance != 0 {
		previous.Seq += distance
		return previous
	}

	m := ReadMessage(r, previous.Seq)
	kind.Interpret(&m)
	m.Expires = 0
	return m
}

// Unpack yields the messages of the run that r has. It fails r if that is malformed.
func Unpack(r *fields.Reader, kind Kind) iter.Seq[Message] {
	return func(yield func(Message) bool) {
		var m Message
		for r.Len() > 0 {
			m = readPacked(r, m, kind)
			if r.Failed() || !yield(m) {
				return
			}
		}
	}
}
