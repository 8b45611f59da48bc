package consumer

import (
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/assert"
)

// A consumer promises that a message is delivered until it is acknowledged, but in at most max_deliver attempts, and that at most
// max_ack_pending messages are unacknowledged. These promises must hold across a change of leader, so a delivery is a command in the
// stream's log.
//
// The leader's Deliver command says only how many messages are wanted. This file chooses the messages when the command is applied, and
// records each as pending, with its delivery count and the deadline for its ack. Every replica does the same, but only the leader sends the
// messages, when it gets the Handoff effects. If the leader dies before it has sent one, the next leader releases the delivery if it can
// find that out (outlets.go). Otherwise the deadline passes, and the message is delivered again like any other that was not acknowledged.
//
// The word "pending" has two meanings here, as in the JetStream API. State.pending holds the messages that are delivered and await an ack
// (num_ack_pending). State.numPending counts the messages that have never been delivered (num_pending).

// Request holds the arguments of Deliver.
type Request struct {
	// Token is copied to the effects, so that the leader can match them with its proposal.
	Token uint64
	// Count is the maximum number of messages. It is capped at DeliverMax.
	Count uint64
	// MaxBytes bounds the total size, counted as clients do: subject, ack reply, header and payload. 0 means no bound.
	MaxBytes uint64
	// Span is how many stream sequences Deliver may examine in its search for messages that match the consumer's filters. It is raised to
	// at least ScanMax, and capped at SpanMax.
	Span uint64
}

// delivery is the state of a Deliver in progress.
type delivery struct {
	req   Request
	batch *Batch
	// n and bytes are the number and total size of the messages delivered so far.
	n, bytes uint64
	// held counts the messages that were held back because their subjects were busy: with order_per_subject, a message waits while an
	// earlier one of its subject is unacknowledged (order.go).
	held uint64
	// budget is how many messages may still be examined.
	budget int
}

// Deliver applies a Deliver command. It delivers redeliveries first, in the order in which they became due, and then new messages. It
// emits a Handoff for each message, then Delivered and a Result.
//
// StopCount with fewer messages than requested means that the work limit was reached; another Deliver may find more.
func (s *State) Deliver(b *Batch, req Request) {
	before := s.delivered.Consumer
	d := delivery{req: req, batch: b, budget: int(min(max(req.Span, ScanMax), SpanMax))}
	stop := s.deliverAll(&d)
	if d.n > 0 {
		s.delivered.Last = b.Time
	}
	assert.True(s.delivered.Consumer == before+d.n+d.held, "each delivery has its own consumer sequence",
		s.delivered.Consumer, before, d.n)

	// Delivered is emitted even if nothing was found, because it tells the leader that its proposal has ended.
	e := b.Out.Add(effect.Delivered)
	e.Cmd = b.Cmd
	e.Consumer = s.id
	e.Token = req.Token
	e.Count = d.n
	e.Stop = stop
	s.result(b, true)
	s.check()
}

// deliverAll delivers messages until a limit is reached or none is left, and returns the reason for stopping.
func (s *State) deliverAll(d *delivery) effect.Stop {
	if s.paused {
		return effect.StopPaused
	}

	// All streams of a server wait while a command is applied, so the work of one Deliver is bounded, whatever it asks for.
	count := min(d.req.Count, DeliverMax)
	for d.n < count && d.held < HoldMax {
		if e := s.pending.nextQueued(); e != nil {
			fits := s.redeliver(d, e)
			if !fits {
				return effect.StopBytes
			}
			continue
		}

		if s.numPending == 0 {
			return effect.StopEmpty
		}
		// max_ack_pending stops only new messages. A redelivery adds nothing to the pending set, and may be the only way to get an ack.
		if s.policy.full(s.inFlight()) {
			return effect.StopPending
		}

		cursor := s.cursor
		seq, found := s.nextNew(d)
		if !found {
			return effect.StopCount // the search has used up its budget, and the next Deliver continues from the cursor
		}
		fits := s.deliverNew(d, seq)
		if !fits {
			// A subject that an update adds must begin after the last delivery, and not at a message that no client has seen.
			if d.batch.Rules.Has(rules.UnfitMessageKeepsCursor) {
				s.cursor = cursor
			}
			return effect.StopBytes
		}
	}
	return effect.StopCount
}

// redeliver delivers a pending message again. It returns false if that would exceed MaxBytes.
func (s *State) redeliver(d *delivery, e *entry) bool {
	assert.True(!s.policy.spent(e), "attempts < max_deliver", e.attempts(), s.policy.maxDeliver)
	h := handoff{seq: e.seq, deliveries: uint64(e.deliveries) + 1, pending: s.numPending}
	if !s.emitHandoff(d, h) {
		return false
	}

	// The ack wait begins anew. It counts from the time of the entry, so that all replicas compute the same deadline.
	to := *e
	to.deliveries++
	to.redeliveredAs = s.delivered.Consumer
	to.phase = waiting
	to.settled = false
	to.last = d.batch.Time
	to.deadline = s.policy.deadline(d.batch.Time, to.attempts())
	s.pending.update(e, to)
	return true
}

// nextNew finds the next undelivered message. The search begins at the stream sequence s.cursor, and moves that cursor past the messages
// that do not match the consumer's filters. It returns false if the budget runs out.
func (s *State) nextNew(d *delivery) (seq uint64, found bool) {
	// The messages that the deliver policy last_per_subject has selected lie before the cursor, so they come first.
	if seq, ok := s.skip.first(); ok {
		return seq, true
	}
	if d.budget <= 0 {
		return 0, false
	}

	seq, found = s.log.Next(s.policy.filters, s.cursor, d.budget)
	assert.True(seq >= s.cursor, "search goes on from the cursor", seq, s.cursor)
	d.budget -= int(min(seq-s.cursor, uint64(d.budget))) + 1
	s.cursor = seq
	return seq, found
}

// deliverNew delivers or holds a new message. It returns false if that would exceed MaxBytes.
func (s *State) deliverNew(d *delivery, seq uint64) bool {
	assert.True(s.numPending > 0, "a message that is found is counted", seq)
	busy := s.pending.chains != nil && s.pending.chains.busy(seq)
	if busy {
		s.delivered.Consumer++ // the ack floor needs a consumer sequence for every pending message
		d.held++
	} else if !s.emitHandoff(d, handoff{seq: seq, deliveries: s.unconfirmed.deliveries(seq), pending: s.numPending - 1}) {
		return false
	}
	s.takeNew(d.batch, seq, busy)
	return true
}

// takeNew moves the consumer past a new message, which has got the latest consumer sequence. It is held if its subject is busy.
func (s *State) takeNew(b *Batch, seq uint64, busy bool) {
	s.numPending--
	fromSkipList := s.skip.remove(seq)
	if !fromSkipList {
		assert.True(seq == s.cursor, "new messages come from the cursor", seq, s.cursor)
		s.cursor = seq + 1
	}
	assert.True(seq > s.delivered.Stream, "new messages ascend", seq, s.delivered.Stream)
	s.delivered.Stream = seq

	// With the ack policy "none" a message counts as acknowledged as soon as it is delivered.
	if s.policy.ack == jsapi.AckNone {
		s.floor.Consumer = s.delivered.Consumer
		s.floor.Stream = seq
		s.keepUnsent(b, seq)
		s.noteUnconfirmed(b, seq)
		return
	}

	e := entry{seq: seq, cseq: s.delivered.Consumer, last: b.Time, deadline: s.policy.deadline(b.Time, 1), deliveries: 1}
	if busy {
		// No client has the message yet, so it has no delivery to count and no ack to wait for.
		e.phase = held
		e.deadline = never
		e.deliveries = 0
	}
	if s.pending.live == 0 {
		s.outcomes.FailingSince = 0 // no message that timed out or got a NAK is pending any more
	}
	s.pending.add(e)
	if s.pending.chains != nil {
		s.pending.chains.add(seq)
	}
}

// handoff describes a message that is about to be delivered.
type handoff struct {
	seq, deliveries, pending uint64
}

// emitHandoff assigns the next consumer sequence and emits a Handoff. It returns false if that would exceed MaxBytes.
func (s *State) emitHandoff(d *delivery, h handoff) bool {
	stored, exists := s.log.Time(h.seq)
	assert.True(exists, "a message that is handed out exists", h.seq)

	// Clients count the subject for the ack as part of a message's size, so its length is computed here, before the leader builds it.
	if d.req.MaxBytes > 0 {
		meta, _ := s.log.Meta(h.seq)
		reply := jsapi.AckReply{Delivered: h.deliveries, StreamSeq: h.seq, ConsumerSeq: s.delivered.Consumer + 1,
			TimeNanos: stored, Pending: h.pending}
		size := uint64(len(meta.Subject) + meta.Size + s.replySize(&reply))
		if size > d.req.MaxBytes-d.bytes {
			return false
		}
		d.bytes += size
	}

	s.delivered.Consumer++
	d.n++
	e := d.batch.Out.Add(effect.Handoff)
	e.Cmd = d.batch.Cmd
	e.Consumer = s.id
	e.Token = d.req.Token
	e.Seq = h.seq
	e.ConsumerSeq = s.delivered.Consumer
	e.Deliveries = h.deliveries
	e.Pending = h.pending
	e.Time = stored
	return true
}

// ackReplyFixed is the length of the parts of an ack reply that do not vary: "$JS.ACK." and six dots.
const ackReplyFixed = len("$JS.ACK.") + 6

// replySize is the length of the ack reply subject of a delivery, in the form that jsapi.AppendAckReply writes.
func (s *State) replySize(r *jsapi.AckReply) int {
	size := ackReplyFixed + len(s.options.Stream) + len(s.name)
	size += digits(r.Delivered) + digits(r.StreamSeq) + digits(r.ConsumerSeq) + digits(r.Pending)
	if r.TimeNanos < 0 {
		return size + 1 + digits(-uint64(r.TimeNanos))
	}
	return size + digits(uint64(r.TimeNanos))
}

func digits(v uint64) int {
	n := 1
	for v >= 10 {
		v /= 10
		n++
	}
	return n
}
