// Package queue holds the MQTT messages that wait for one receiver, in their order. A queue refers to messages that the stream stores, and
// is a holder of each (package held). It does not decide when it is full, or what happens to a message that leaves it.
//
//	queue.go       a queue, and the set of all queues of a table
//	message.go     one message of a queue, and its encoding
//	packed.go      how a queue takes only a byte or two for each message
//	index.go       whether a message of some topic or publisher waits
//	checkpoint.go  the sections of a queue
package queue

import (
	"weir/model/cost"
	"weir/model/mqtt/internal/codec"
	"weir/model/mqtt/internal/effort"
	"weir/model/mqtt/internal/held"
	"weir/model/rules"
	"weir/spec/assert"
)

// LengthMax bounds the messages in one queue.
const LengthMax = 8 << 20

// Stream is the state machine that stores the messages. Its methods are those of mqtt.Stream.
type Stream interface {
	Now() int64
	Rules() rules.Version
	Footprint(seq uint64) int
	Changed(section uint64)
}

// Set is what the queues of one table have in common.
type Set struct {
	// LengthMax and RunLength are the constants of those names. Tests and simulations lower them before the first queue has a message.
	LengthMax int
	RunLength uint64

	stream Stream
	held   *held.Messages
	meter  *effort.Meter
	// connected returns the number of sessions that have a connection.
	connected func() int
	// length counts the messages in all queues, and initial those among them with Message.Initial.
	length, initial int
}

// NewSet returns a set without queues. connected returns the number of sessions that have a connection.
func NewSet(stream Stream, messages *held.Messages, meter *effort.Meter, connected func() int) *Set {
	return &Set{LengthMax: LengthMax, RunLength: RunLength, stream: stream, held: messages, meter: meter, connected: connected}
}

// Len returns the number of messages in all queues together.
func (s *Set) Len() int { return s.length }

// Backlog is Len without the initial messages.
func (s *Set) Backlog() int { return s.length - s.initial }

// New returns an empty queue. slot is unique among the queues, and decides the numbers of the queue's sections.
func (s *Set) New(slot int, kind Kind) Queue {
	return Queue{set: s, slot: slot, messages: Packed{Cursor: Cursor{kind: kind}}}
}

// Queue is the messages that wait for one receiver.
type Queue struct {
	set      *Set
	slot     int
	messages Packed
	counters Counters

	// The rest is derived from the messages.

	// expiring counts the messages that have a lifetime, and initial those with Message.Initial.
	expiring, initial int
	// bytes adds up held.Message.Size of the messages, and sum adds up their hashes.
	bytes int64
	sum   uint64
	index keyIndex
	// keyCounts counts the messages with each key. Only leaf queues keep it, and it has no entry of 0.
	keyCounts map[held.Key]int32
}

// Counters are the numbers of a queue that a checkpoint has to keep, because they do not follow from its messages.
type Counters struct {
	// Dequeued counts the messages that have left the queue. It is the position of the first message.
	Dequeued uint64
	// Swept is the position behind the last message when RemoveExpired was last called.
	Swept uint64
	// Charge adds up the Footprint of the messages that are not initial; those are stored anyway. It decides when the queue is full, so all
	// replicas have to agree on it. They cannot recount it, because a replica that loads a checkpoint does not know how large an expired or
	// purged message was. It is therefore exact only if no message has left the stream while it waited.
	//
	// Charge >= 0, and Charge == 0 if Backlog() == 0. It is 0 before rules.MQTTQueuesLeaveRoom.
	Charge int64
}

// Len returns the number of messages.
func (q *Queue) Len() int { return q.messages.length }

// Backlog returns the number of messages that are not initial.
func (q *Queue) Backlog() int { return q.messages.length - q.initial }

// Bytes returns the size of the messages. Replicas may differ in it.
func (q *Queue) Bytes() int64 { return q.bytes }

// MayExpire reports whether a message has a lifetime.
func (q *Queue) MayExpire() bool { return q.expiring > 0 }

// Counters returns the counters of the queue.
func (q *Queue) Counters() Counters { return q.counters }

// Enqueued counts the messages that have entered the queue. It is the position of the next one.
func (q *Queue) Enqueued() uint64 { return q.counters.Dequeued + uint64(q.messages.length) }

// Front returns the oldest message of a queue that is not empty, without its Expires.
func (q *Queue) Front() Message { return q.messages.first }

// Cursor returns a cursor over the messages, which lack their Expires. It is valid until the queue changes.
func (q *Queue) Cursor() Cursor { return q.messages.Cursor }

// Push adds a message at the end. The queue becomes a holder of the message.
func (q *Queue) Push(m Message) {
	q.add(m)
	q.counters.Charge += q.chargeOf(&m)
	q.noteRun(q.Enqueued() - q.set.RunLength)
}

// add is Push for a message that the checkpoint and the charge have already.
func (q *Queue) add(m Message) {
	stored := q.set.held.Hold(m.Seq)
	q.messages.Push(m, q.Enqueued()%q.set.RunLength == 0)
	q.count(&m, stored, 1)
}

// Pop takes the oldest message out of the queue. The caller becomes its holder.
func (q *Queue) Pop() Message {
	q.noteRun(q.counters.Dequeued)
	q.counters.Dequeued++
	m := q.messages.pop()
	q.count(&m, q.set.held.Get(m.Seq), -1)
	q.discharge(&m)
	return m
}

// count accounts for a message that enters the queue (sign 1) or leaves it (-1), and fills in its Expires.
func (q *Queue) count(m *Message, stored held.Message, sign int) {
	m.Expires = stored.Expires()
	if m.Expires != 0 {
		q.expiring += sign
	}
	q.bytes += int64(sign) * int64(stored.Size)
	q.sum += uint64(sign) * m.Hash()
	q.set.length += sign
	if m.Initial {
		q.initial += sign
		q.set.initial += sign
	}
	if q.index.byKey != nil {
		q.updateIndex(m.Seq, sign)
	}
	if q.messages.kind.Leaf {
		q.countKeys(m.Seq, sign)
	}
}

// Extract removes and releases the messages for which take returns true. The others stay in order, at new positions.
func (q *Queue) Extract(take func(Message) bool) {
	q.set.meter.Work += cost.Of(q.Len(), cost.Visit)
	var kept int64
	for range q.Len() {
		m := q.Pop()
		if !take(m) {
			q.Push(m)
			kept += q.chargeOf(&m)
		}
		q.set.held.Release(m.Seq)
	}
	q.counters.Charge = kept // the messages that have expired may not have had the average size
}

// RemoveExpired takes all expired messages out of the queue.
func (q *Queue) RemoveExpired() {
	q.Extract(func(m Message) bool { return m.Expired(q.set.stream.Now()) })
	q.counters.Swept = q.Enqueued()
}

// chargeOf returns what a message adds to Counters.Charge, or 0 if it is gone.
func (q *Queue) chargeOf(m *Message) int64 {
	if m.Initial || !q.set.stream.Rules().Has(rules.MQTTQueuesLeaveRoom) {
		return 0
	}
	return int64(q.set.stream.Footprint(m.Seq))
}

// discharge follows a message that has left the queue. A message that is gone is taken to have had the average size.
func (q *Queue) discharge(m *Message) {
	c := &q.counters
	if q.Backlog() == 0 {
		c.Charge = 0
	}
	if m.Initial || c.Charge == 0 {
		return
	}

	bytes := q.chargeOf(m)
	if bytes == 0 {
		bytes = c.Charge / int64(q.Backlog()+1)
	}
	c.Charge = max(c.Charge-bytes, 0)
}

// EstimateCharge gives a queue from before rules.MQTTQueuesLeaveRoom its charge, by weighing up to sample messages at its front.
func (q *Queue) EstimateCharge(sample int64) {
	var weighed, bytes int64
	for c := q.Cursor(); c.Len() > 0 && weighed < sample; {
		if m := c.Next(); !m.Initial {
			weighed, bytes = weighed+1, bytes+q.chargeOf(&m)
		}
	}
	if weighed > 0 {
		q.set.meter.Work += cost.Of(int(weighed), cost.Visit)
		q.counters.Charge = bytes * int64(q.Backlog()) / weighed
	}
}

// ChangeExpiries has to precede held.Messages.ChangeExpiries with the same function. The digest and the sections cover the lifetimes.
func (q *Queue) ChangeExpiries(change func(seq uint64, expires int64) int64) {
	for position, c := q.counters.Dequeued, q.Cursor(); q.expiring > 0 && c.Len() > 0; position++ {
		m := c.Next()
		m.Expires = q.set.held.Get(m.Seq).Expires()
		if m.Expires == 0 {
			continue
		}
		q.sum -= m.Hash()
		m.Expires = change(m.Seq, m.Expires)
		q.sum += m.Hash()
		q.noteRun(position / q.set.RunLength * q.set.RunLength)
	}
}

// Sum returns the share of the messages in the digest of their table.
func (q *Queue) Sum() uint64 { return q.sum }

// Audit recounts what the queue derives from its messages, and adds the queue to a census of holders.
func (q *Queue) Audit(census held.Census) {
	var last Message
	var bytes int64
	expiring, initial := 0, 0
	for last = range q.messages.All {
		stored := q.set.held.Get(last.Seq)
		census.Holders[last.Seq]++
		bytes += int64(stored.Size)
		initial += int(codec.Bit(last.Initial))
		expiring += int(codec.Bit(stored.Expires() != 0))
	}

	charge := q.counters.Charge
	assert.True(q.Len() == 0 || last == q.messages.last, "a queue unpacks to what was pushed", last.Seq, q.messages.last.Seq)
	assert.True(q.bytes == bytes, "bytes of a queue == those of its messages", uint64(q.bytes), uint64(bytes))
	assert.True(q.expiring == expiring, "expiring == queued messages with a lifetime", uint64(q.expiring), uint64(expiring))
	assert.True(q.initial == initial, "initial == queued retained messages of new subscriptions", uint64(q.initial), uint64(initial))
	assert.True(charge >= 0 && (q.Backlog() > 0 || charge == 0), "only a backlog is charged", uint64(charge))
}
