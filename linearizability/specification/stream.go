// Package specification says what a JetStream stream does. It is one copy of a stream that takes one request at a time, with no disk, no
// network and no replicas. The rest of Weir exists to make a cluster whose servers crash behave like this file.
//
// A stream is a log of messages. Each message has a subject, and a sequence number that is never used again. A Key-Value bucket is a
// stream whose subjects are the keys, and a work queue is a stream that removes a message when a worker acknowledges it.
//
// # Which histories are right
//
// A history lists the requests of clients. Each request has the time of its call and, if the answer arrived, the answer and the time of its
// return. In this history, two clients compete for a lease. Each publishes with a TTL of 10, on the condition that "lock" has no message:
//
//	call  return  request          answer
//	0     1       publish "lock"   sequence 1
//	2     13      get last "lock"  no message
//	3     4       publish "lock"   sequence 2
//
// The get is right, because it may have taken effect at time 13, when both messages can have expired. The second publish is wrong, because
// it took effect by time 4, when message 1 was still there. Had it returned at time 10, the whole history would be right.
//
// A history is right, or linearizable, if one Stream that begins empty can give all of its answers under these rules:
//
//   - A request with an answer takes effect exactly once, at an instant from its call to its return, both included.
//   - A request without an answer takes effect once at any instant from its call on, or never.
//   - Requests that take effect at the same instant do so one after the other, in any order.
//   - Between any two requests, the stream may take the steps Expire and ForgetID, as often as it likes. It never has to.
//
// # What is left out
//
//   - Sizes, and so max_bytes. A real server may also refuse a request for lack of space or permission, which then changes nothing.
//   - Changes of the configuration, purges up to a sequence, rollups of the whole stream, and wildcards other than "all subjects".
//   - Interest retention, mirrors, sources, schedules, and the markers that a server can write when a key expires.
//   - A second consumer, redeliveries and pending counts. A real consumer may also choose a message before a client asks for it.
//   - An Input together with an ID, in a batch, or with further inputs. A real stream also remembers only a million inputs of each
//     consumer, and refuses older ones.
//   - Invalid requests, such as a counter with a condition, or a batch with a condition on a subject that the batch has already written.
//   - Clocks that are wrong.
//
// The tests of this package compare the specification with the server's state machine, and with the checker behind "weir check". That
// checker accepts a few kinds of wrong histories on purpose, which docs/histories.md lists as its leniencies.
package specification

import "slices"

// Time is an instant or a span on the one clock that the clients and the stream share. Its unit does not matter.
type Time int

// Config is the configuration of a stream. A limit of 0 means that there is no limit.
type Config struct {
	// MaxMsgs limits the number of messages. A full stream removes its oldest message, or with DiscardNew refuses the new one.
	MaxMsgs    int
	DiscardNew bool
	// MaxMsgsPerSubject is how many of its newest messages each subject keeps. A Key-Value bucket calls that its history.
	MaxMsgsPerSubject int
	// MaxAge is the age at which any message may expire.
	MaxAge Time
	// DuplicateWindow is for how long the stream must remember the ID of a message.
	DuplicateWindow Time
	// WorkQueue makes an ack remove its message.
	WorkQueue bool
}

// Stream is the whole state. A new stream has only its Config.
type Stream struct {
	Config
	// LastSeq is the last sequence that was assigned. Removing messages does not lower it.
	LastSeq int
	// Messages are the stored messages, oldest first.
	Messages []Message
	// Remembered are the messages whose IDs the stream still knows. Removing a message does not make the stream forget its ID.
	Remembered []Message
	// Effects are the messages that were stored with an Input. Only a purge of the whole stream forgets them.
	Effects  []Message
	Consumer Consumer
}

// Draft is a message as a client publishes it. All fields after Sent are optional.
type Draft struct {
	Subject string
	// Value stands for the payload.
	Value int
	// Sent is the time of the publish's call. The age of the message counts from then, because no server can give it an earlier timestamp.
	Sent Time

	// ID makes a retry safe: the stream does not store a second message with an ID that it remembers.
	ID string
	// Input names a message of another stream from which a worker has computed this one, as the header Weir-Once does. Each input has at
	// most one effect on the stream, however late it comes again.
	Input string
	// ExpectLast is the LastSeq that the stream must have. ExpectOnSubject is the sequence that the newest stored message of Subject must
	// have, or 0 if there must be no such message. These conditions are JetStream's compare-and-set.
	ExpectLast, ExpectOnSubject *int
	// TTL is the age at which this message may expire.
	TTL Time
	// Rollup removes all older messages of Subject.
	Rollup bool
	// Incr is added to the counter that Subject names.
	Incr int
	// DeletesKey says that the message is the marker by which a Key-Value bucket deletes a key. It is stored like any other message.
	DeletesKey bool
}

// Message is a stored message. The zero value, whose Seq is 0, stands for "no message".
type Message struct {
	Draft
	Seq int
	// Total is the value of the counter after this message.
	Total int
}

// Clone returns a copy that can change independently.
func (s *Stream) Clone() *Stream {
	c := *s
	c.Messages, c.Remembered = slices.Clone(s.Messages), slices.Clone(s.Remembered)
	c.Effects = slices.Clone(s.Effects)
	c.Consumer.Skipped, c.Consumer.Acked = slices.Clone(s.Consumer.Skipped), slices.Clone(s.Consumer.Acked)
	return &c
}

// Publishing

// PubAck is the answer to a publish.
type PubAck struct {
	Result Result
	Seq    int
	// Total is the new value of a counter. After a batch, a real client must read the last message to learn it.
	Total int
}

// Result says how a publish has ended. Only Stored changes the stream.
type Result string

// The results, each with the meaning of the other fields of a PubAck.
const (
	Stored           Result = "stored"              // Seq and Total are those of the last message of the publish.
	Duplicate        Result = "duplicate"           // Seq is that of the earlier message with the same ID or Input.
	WrongSequence    Result = "wrong last sequence" // Seq is what the broken condition should have named.
	DuplicateInBatch Result = "duplicate in batch"
	OtherSubject     Result = "input has had its effect on another subject"
	Full             Result = "full"
)

// Publish stores one message, or several as an atomic batch: all of them under consecutive sequences, or none.
//
// The first reason not to store a message decides the answer. A real server may look at the ID and the two conditions in another order.
func (s *Stream) Publish(drafts ...Draft) (ack PubAck) {
	// Storing one message of a batch may remove older messages, by a limit or a rollup. The rest of the batch is checked, and its totals
	// are computed, as if nothing had been removed yet. So grown only gains messages, while next becomes the new state.
	grown, next := s.Clone(), s.Clone()

	for _, d := range drafts {
		original := newest(grown.Remembered, withID(d.ID))
		effect := newest(grown.Effects, withInput(d.Input))
		previous := grown.GetLast(d.Subject)
		switch {
		case effect.Seq != 0 && effect.Subject != d.Subject:
			return PubAck{Result: OtherSubject} // This is no repetition, so to call it a duplicate would lose it.
		case effect.Seq != 0:
			return PubAck{Result: Duplicate, Seq: effect.Seq}
		case original.Seq != 0 && len(drafts) > 1:
			return PubAck{Result: DuplicateInBatch}
		case original.Seq != 0:
			return PubAck{Result: Duplicate, Seq: original.Seq}
		case d.ExpectOnSubject != nil && *d.ExpectOnSubject != previous.Seq:
			return PubAck{Result: WrongSequence, Seq: previous.Seq}
		case d.ExpectLast != nil && *d.ExpectLast != grown.LastSeq:
			return PubAck{Result: WrongSequence, Seq: grown.LastSeq}
		case !next.HasRoom(d):
			return PubAck{Result: Full}
		}

		// A counter lives only in its messages, so it begins again at 0 once they are all gone.
		m := Message{Draft: d, Seq: grown.LastSeq + 1, Total: previous.Total + d.Incr}
		grown.append(m)
		next.append(m)
		next.removeDisplaced(m)
		ack = PubAck{Result: Stored, Seq: m.Seq, Total: m.Total}
	}

	*s = *next
	return ack
}

// HasRoom reports whether MaxMsgs lets the stream accept a message. A real server is stricter with a batch: it may refuse the batch if
// one message has room only because an earlier message of the batch has written the same subject or removed other messages.
func (s *Stream) HasRoom(d Draft) bool {
	if s.MaxMsgs == 0 || !s.DiscardNew {
		return true
	}

	onSubject := len(s.matching(on(d.Subject)))
	subjectFull := s.MaxMsgsPerSubject > 0 && onSubject >= s.MaxMsgsPerSubject
	switch {
	case subjectFull, d.Rollup && onSubject > 0:
		return true // The message replaces another, so the stream does not grow.
	case d.DeletesKey && onSubject > 0:
		// Without this overdraft, the owner of a full bucket could not delete a key. nats-server has none.
		overdraft := max(s.MaxMsgs/16, 16384)
		return len(s.Messages) < s.MaxMsgs+overdraft
	default:
		return len(s.Messages) < s.MaxMsgs
	}
}

func (s *Stream) append(m Message) {
	s.LastSeq = m.Seq
	s.Messages = append(s.Messages, m)
	if m.ID != "" {
		s.Remembered = append(s.Remembered, m)
	}
	if m.Input != "" {
		s.Effects = append(s.Effects, m)
	}
}

// removeDisplaced removes the older messages that must give way to a message which has just been appended.
func (s *Stream) removeDisplaced(m Message) {
	if s.MaxMsgsPerSubject > 0 {
		s.Purge(m.Subject, s.MaxMsgsPerSubject)
	}
	if s.MaxMsgs > 0 && !s.DiscardNew {
		s.Purge(AllSubjects, s.MaxMsgs)
	}
	// The rollup comes last, as in nats-server. So a full stream loses its oldest message even if the rollup would have made room.
	if m.Rollup {
		s.Purge(m.Subject, 1)
	}
}

// Reading

// AllSubjects is the filter that matches every message. Any other filter is a subject, and matches the messages of that subject.
const AllSubjects = ">"

// Get returns the message with a sequence, if it is still stored.
func (s *Stream) Get(seq int) Message { return newest(s.Messages, at(seq)) }

// GetLast returns the newest stored message of a filter. This is how a Key-Value bucket reads a key.
func (s *Stream) GetLast(filter string) Message { return newest(s.Messages, on(filter)) }

// Info returns the sequence of the oldest stored message, the last sequence that was assigned, and the number of stored messages.
func (s *Stream) Info() (first, last, count int) {
	switch {
	case len(s.Messages) > 0:
		first = s.Messages[0].Seq
	case s.LastSeq > 0:
		first = s.LastSeq + 1 // A stream that has become empty begins at its next message.
	}
	return first, s.LastSeq, len(s.Messages)
}

// Removing on request

// Delete removes the message with a sequence, and reports whether it was there.
func (s *Stream) Delete(seq int) bool {
	found := s.Get(seq).Seq != 0
	s.Messages = slices.DeleteFunc(s.Messages, at(seq))
	return found
}

// Purge removes the messages of a filter, oldest first, until at most keep of them are left. It returns how many it has removed.
func (s *Stream) Purge(filter string, keep int) (purged int) {
	messages := s.matching(on(filter))
	purged = max(len(messages)-keep, 0)
	for _, m := range messages[:purged] {
		s.Delete(m.Seq)
	}
	if filter == AllSubjects && keep == 0 {
		s.Effects = nil // Whoever empties the stream wants to compute it again.
	}
	return purged
}

// The passing of time
//
// No client asks for these two steps, and nothing else depends on the clock. A step may come late, because a cluster can be without a
// leader, but it never comes early. Until the stream takes the step, an old message or ID counts like any other.

// Expire removes a message if it is old enough at the time now, and reports whether it has done so.
func (s *Stream) Expire(now Time, seq int) bool {
	m := s.Get(seq)
	if m.Seq == 0 {
		return false
	}

	age := now - m.Sent
	byTTL := m.TTL > 0 && age >= m.TTL
	// A TTL can remove any message, but MaxAge works through the stream from its beginning.
	byMaxAge := s.MaxAge > 0 && age >= s.MaxAge && seq == s.Messages[0].Seq
	if !byTTL && !byMaxAge {
		return false
	}
	return s.Delete(seq)
}

// ForgetID forgets an ID if its duplicate window has passed at the time now, and reports whether it has done so. A retry with that ID is
// then stored as a new message.
func (s *Stream) ForgetID(now Time, id string) bool {
	original := newest(s.Remembered, withID(id))
	if original.Seq == 0 || now-original.Sent < s.DuplicateWindow {
		return false
	}
	s.Remembered = slices.DeleteFunc(s.Remembered, withID(id))
	return true
}

// Consuming

// Consumer is a cursor that moves through the messages of a filter. The workers of a queue acknowledge what it delivers. A watch of a
// Key-Value bucket is a consumer whose client sends no acks.
type Consumer struct {
	// Filter is "" until the consumer is created, and so matches no message.
	Filter string
	// Delivered is the sequence of the last delivered message.
	Delivered int
	// Skipped has the sequences that the DeliverPolicy has left out, and Acked those that were acknowledged.
	Skipped, Acked []int
}

// DeliverPolicy says which of the messages that are already stored a new consumer delivers. It does not affect later messages.
type DeliverPolicy string

// The policies.
const (
	DeliverAll            DeliverPolicy = "all"
	DeliverNew            DeliverPolicy = "new"              // none of them
	DeliverLastPerSubject DeliverPolicy = "last_per_subject" // the current value of each key
)

// CreateConsumer creates the consumer of the stream.
func (s *Stream) CreateConsumer(filter string, policy DeliverPolicy) {
	s.Consumer = Consumer{Filter: filter}
	for _, m := range s.Messages {
		outdated := m.Seq != s.GetLast(m.Subject).Seq
		if policy == DeliverNew || policy == DeliverLastPerSubject && outdated {
			s.Consumer.Skipped = append(s.Consumer.Skipped, m.Seq)
		}
	}
}

// Deliver returns the consumer's next message, if there is one. A message that was removed before its turn is never delivered.
func (s *Stream) Deliver() Message {
	for _, m := range s.matching(s.Consumer.wants) {
		if m.Seq > s.Consumer.Delivered {
			s.Consumer.Delivered = m.Seq
			return m
		}
	}
	return Message{}
}

// Ack acknowledges a message, and reports whether the consumer has got as far as that message. Repeating an ack does no harm.
func (s *Stream) Ack(seq int) bool {
	if seq > s.Consumer.Delivered {
		return false
	}
	s.Consumer.Acked = append(s.Consumer.Acked, seq)
	if s.WorkQueue {
		s.Delete(seq)
	}
	return true
}

// AckFloor returns the sequence up to which the consumer has finished its work. A real server may name another sequence, provided that no
// stored message of the consumer lies between the two.
func (s *Stream) AckFloor() int {
	for _, m := range s.matching(s.Consumer.wants) {
		if !slices.Contains(s.Consumer.Acked, m.Seq) {
			return min(m.Seq-1, s.Consumer.Delivered)
		}
	}
	return s.Consumer.Delivered
}

func (c Consumer) wants(m Message) bool {
	return on(c.Filter)(m) && !slices.Contains(c.Skipped, m.Seq)
}

// Finding messages

type predicate func(Message) bool

func at(seq int) predicate {
	return func(m Message) bool { return m.Seq == seq }
}

func on(filter string) predicate {
	return func(m Message) bool { return filter == AllSubjects || filter == m.Subject }
}

func withID(id string) predicate {
	return func(m Message) bool { return m.ID == id }
}

func withInput(input string) predicate {
	return func(m Message) bool { return m.Input == input }
}

// matching returns the stored messages that match, oldest first.
func (s *Stream) matching(matches predicate) (found []Message) {
	for _, m := range s.Messages {
		if matches(m) {
			found = append(found, m)
		}
	}
	return found
}

// newest returns the last of the messages that matches, or "no message".
func newest(messages []Message, matches predicate) Message {
	for _, m := range slices.Backward(messages) {
		if matches(m) {
			return m
		}
	}
	return Message{}
}
