// Package witness finds violations in the history of one stream and reduces each to the operations that prove it, three at most.
//
// Unlike package check it accepts partial histories, such as the traffic of one application: the stream may hold older messages, and
// other clients may write and read unobserved. Only purges, deletions and resets must all be part of the history. Every finding is then a
// real violation, though a partial history can hide others.
//
// Proofs are short because JetStream reveals the order of writes. An operation that reports sequence n shows that all sequences up to
// n were assigned by the time it returned, so any operation that starts later and behaves as if one of them were not contradicts it.
package witness

import (
	"cmp"
	"slices"

	"weir/linearizability/history"
)

// Op is a recorded operation. Value identifies the payload of the message at Seq, for publishes too; 0 means unknown.
type Op struct {
	history.Record
	// Server is the name of the server that the client was connected to.
	Server string
	// Consumer names the consumer of a Deliver, Ack, ResetConsumer or ConsumerInfo.
	Consumer string
	// Attempt is the delivery count of a Deliver, from 1.
	Attempt uint64
	// ConsumerSeq is the consumer sequence of a Deliver, or 0 if it was not recorded.
	ConsumerSeq uint64 `json:",omitempty"`
	// AfterFailure says that the stream's leader may have failed between a Deliver and the publish of its message.
	AfterFailure bool `json:",omitempty"`
	// Reported is the rest of the answer to a ConsumerInfo, or nil.
	Reported *history.ConsumerState `json:",omitempty"`
}

//go:generate go tool stringer -type=Retention -output=enum_string.go

// Retention says which messages a stream may remove without a request. Each value allows all that the smaller ones allow.
type Retention uint8

// The kinds of retention.
const (
	// KeepsAll removes nothing.
	KeepsAll Retention = iota
	// KeepsLast keeps the newest message of each subject, as a Key-Value bucket does.
	KeepsLast
	// DropsOldest removes the messages of a subject in order, by age or size.
	DropsOldest
	// DropsAny removes messages in any order, by acknowledgement or per-message TTL.
	DropsAny
)

// Stream holds the facts known about a stream besides its history.
type Stream struct {
	// Retention is the weakest that the stream had during the history.
	Retention Retention
	// WindowNanos is a time for which the stream is sure to remember message ids.
	WindowNanos int64
	// Final is a read-back made after the last operation, or nil. With KeepsAll and KeepsLast it must list all messages from the lowest
	// acknowledged sequence on; otherwise only Last is used.
	Final *history.Final
	// Drained says that the stream is a work queue whose consumer reported no work left, and that the history has all its acks.
	Drained bool
	// Pull says that all consumers are pull consumers, and that none was deleted or reset during the history.
	Pull bool
	// AckWaitNanos, with Pull, is a time for which a delivered message is sure not to be delivered again. It must be 0 if workers send NAKs.
	AckWaitNanos int64
}

// Class is a kind of violation.
type Class string

// The classes. Each comment lists the operations of the proof in order.
const (
	// Lost: an acknowledged publish whose message is missing from the read-back.
	Lost Class = "lost message"
	// Stale: an operation that shows a message, optionally one that dates it, and a later read that misses it.
	Stale Class = "stale read"
	// Rewound: an operation that shows a sequence, and a later publish that was not given a higher one.
	Rewound Class = "sequence went back"
	// Conflict: two operations that show different messages at one sequence.
	Conflict Class = "sequence used twice"
	// Overwritten: an operation that shows a message, and a conditional publish that was accepted as if it did not exist.
	Overwritten Class = "lost update"
	// Duplicated: two publishes with one message id that were both stored within the duplicate window.
	Duplicated Class = "duplicate stored"
	// Redelivered: a delivery, its confirmed ack, and another delivery that was requested after the confirmation.
	Redelivered Class = "redelivery after ack"
	// Recounted: two deliveries of a message with the same delivery count, or with a count that falls.
	Recounted Class = "delivery not counted"
	// Dropped: an acknowledged publish to a work queue that was drained without any worker acknowledging the message.
	Dropped Class = "lost job"
	// FloorAhead: a publish to a work queue, and a consumer info that counts the message as acknowledged before any ack was sent.
	FloorAhead Class = "ack floor ahead"
	// FloorFell: a consumer info, and a later one with a lower ack floor.
	FloorFell Class = "ack floor went back"
	// Early: a delivery, and another one of its message that arrived before the ack wait can have ended.
	Early Class = "early redelivery"
	// Kept: a confirmed ack of a job that is still in the read-back of its work queue.
	Kept Class = "finished job kept"
)

// Finding is one violation.
type Finding struct {
	// Class is the kind of violation.
	Class Class
	// Proof is a history that has the violation by itself. The offending operation is the last.
	Proof []*Op
}

// Find returns the violations in the history of one stream. It does not modify ops, which may be in any order.
func Find(ops []*Op, stream Stream) []Finding {
	var found []Finding
	parts := incarnations(ops)
	for i, part := range parts {
		s := newSearch(part, stream)
		if i == len(parts)-1 {
			s.findLost()
			s.findDropped()
		}
		s.findDisorder()
		s.findRedeliveries()
		if s.Pull {
			s.findMisdeliveries()
			s.findFallenFloors()
			s.findKept()
		}
		found = append(found, s.found...)
	}
	return found
}

// incarnations splits a history at each ResetStream, and sorts the parts by return time. An operation that overlaps a reset may belong to
// either side, so it is kept in both if it can only excuse a violation, and left out otherwise.
func incarnations(ops []*Op) [][]*Op {
	var calls, returns []int64
	for _, op := range ops {
		if op.Kind == history.ResetStream && op.Outcome != history.Rejected {
			calls, returns = append(calls, op.Call), append(returns, op.Return)
		}
	}
	slices.Sort(calls)
	slices.Sort(returns)
	parts := make([][]*Op, len(calls)+1)
	for _, op := range slices.SortedStableFunc(slices.Values(ops), func(a, b *Op) int { return cmp.Compare(a.Return, b.Return) }) {
		first, _ := slices.BinarySearch(returns, op.Call)
		last, _ := slices.BinarySearch(calls, op.Return)
		excuses := op.Kind == history.Purge || op.Kind == history.DeleteMsg || op.Kind == history.ResetConsumer
		for i := first; i <= last && (excuses || first == last); i++ {
			parts[i] = append(parts[i], op)
		}
	}
	return parts
}

// showsMessage reports whether the operation shows that the message at Seq is on Subject.
func (op *Op) showsMessage() bool {
	return op.Outcome == history.OK && op.Seq != 0 && op.Subject != "" && !op.Duplicate
}

// wrote reports whether the operation is an acknowledged publish that stored a message.
func (op *Op) wrote() bool { return op.Outcome == history.OK && op.Stored() }
