package consumer

import (
	"encoding/binary"
	"slices"
	"sort"

	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/rules"
)

// A delivery is recorded before it is sent. Under the ack policy "none" no client says what has arrived, so the next leader would skip the
// messages that its predecessor has recorded and not sent. Such a delivery therefore stays unconfirmed until the leader knows that it has
// left, and says so with an Ack. Until then the delivery can be undone: by a Release if it has not left, and by an Expedite if nobody knows.
// Its message then comes again, before any newer message. A Release leaves no trace. After an Expedite a client may have had the message, so
// the message comes with a new consumer sequence and a higher delivery count.

// NeedsConfirmation reports whether the deliveries of a consumer stay unconfirmed at first. The clients of the other consumers without acks
// notice a gap, or their own server moves the consumer for them.
func NeedsConfirmation(c *jsapi.ConsumerConfig) bool {
	return c.AckPolicy == jsapi.AckNone && !c.Ordered() && !c.Direct && !c.IsStoredReader()
}

// unconfirmed holds the latest deliveries of a consumer without acks.
//
// Invariant: seqs[head:] ascends, has one message for each consumer sequence, and ends with the last delivery. The messages are listed
// because last_per_subject or an earlier filter may have passed over those between them. They need not be in the stream any more.
type unconfirmed struct {
	seqs []uint64
	head int
	// hash is the exclusive or of the hashes of seqs[head:].
	hash uint64
	// A message up to doubtedThrough may have reached a client as often as doubts says, apart from its present delivery. Both are 0 once
	// that message is confirmed.
	doubtedThrough, doubts uint64
}

func (u *unconfirmed) all() []uint64 { return u.seqs[u.head:] }

// deliveries returns the delivery count of a message that is unconfirmed or about to be delivered.
func (u *unconfirmed) deliveries(seq uint64) uint64 {
	if seq > u.doubtedThrough {
		return 1
	}
	return u.doubts + 1
}

func (u *unconfirmed) add(seq uint64) {
	// Moving only when half of the room is unused keeps the cost for each message constant.
	if len(u.seqs) == cap(u.seqs) && 2*u.head >= len(u.seqs) {
		u.seqs, u.head = append(u.seqs[:0], u.all()...), 0
	}
	u.seqs = append(u.seqs, seq)
	u.hash ^= mix(seq)
}

// dropFirst forgets the n oldest deliveries, and returns the last of their messages. n must be positive.
func (u *unconfirmed) dropFirst(n int) (through uint64) {
	for _, through = range u.all()[:n] {
		u.hash ^= mix(through)
	}
	u.head += n
	if through >= u.doubtedThrough {
		u.doubtedThrough, u.doubts = 0, 0
	}
	return through
}

// dropLast forgets the n newest deliveries, and returns their messages. The result is valid until the next add.
func (u *unconfirmed) dropLast(n int) []uint64 {
	kept := len(u.seqs) - n
	dropped := u.seqs[kept:]
	for _, seq := range dropped {
		u.hash ^= mix(seq)
	}
	u.seqs = u.seqs[:kept]
	return dropped
}

func (u *unconfirmed) isZero() bool { return len(u.all()) == 0 && u.doubts == 0 }

func (u *unconfirmed) digest(h uint64) uint64 {
	if u.isZero() {
		return h
	}
	return mix(mix(mix(h^u.hash)^u.doubtedThrough) ^ u.doubts)
}

// append encodes doubtedThrough, doubts, the number of messages and their distances.
func (u *unconfirmed) append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, u.doubtedThrough)
	dst = binary.AppendUvarint(dst, u.doubts)
	return appendSequences(dst, u.all())
}

func (u *unconfirmed) read(r *fields.Reader, delivered Position) {
	u.doubtedThrough, u.doubts = r.Uvarint(), r.Uvarint()
	u.seqs = readAscending(r)
	u.hash = newSkipList(u.seqs).hash
	if n := len(u.seqs); u.isZero() || n > 0 && (uint64(n) > delivered.Consumer || u.seqs[n-1] > delivered.Stream) {
		r.Fail()
	}
}

// NumUnconfirmed returns how many of the latest deliveries are not known to have left. It is 0 unless NeedsConfirmation holds.
func (s *State) NumUnconfirmed() int { return len(s.unconfirmed.all()) }

// Confirmed returns the consumer sequence before the first unconfirmed delivery.
func (s *State) Confirmed() uint64 { return s.delivered.Consumer - uint64(s.NumUnconfirmed()) }

// UnconfirmedAs returns the consumer sequence of the unconfirmed delivery of a message.
func (s *State) UnconfirmedAs(seq uint64) (consumerSeq uint64, found bool) {
	at, found := slices.BinarySearch(s.unconfirmed.all(), seq)
	return s.Confirmed() + 1 + uint64(at), found
}

// noteUnconfirmed follows a delivery without acks.
func (s *State) noteUnconfirmed(b *Batch, seq uint64) {
	switch {
	case s.policy.needsConfirmation && b.Rules.Has(rules.UnconfirmedComeAgain):
		s.unconfirmed.add(seq)
	case !s.unconfirmed.isZero():
		s.unconfirmed = unconfirmed{} // an update has made it an ordered consumer
	}
}

// confirm notes that the deliveries up to a consumer sequence have left.
func (s *State) confirm(b *Batch, through uint64) {
	if through = min(through, s.delivered.Consumer); through > s.Confirmed() {
		s.ackSent(b, s.unconfirmed.dropFirst(int(through-s.Confirmed())))
	}
}

// undoFrom undoes the unconfirmed deliveries from a consumer sequence on. It costs O(these + the messages that are selected).
func (s *State) undoFrom(b *Batch, from uint64) {
	from = max(from, s.Confirmed()+1)
	if from > s.delivered.Consumer {
		return
	}

	before := s.urgency()
	undone := s.unconfirmed.dropLast(int(s.delivered.Consumer - from + 1))
	b.Visits += uint64(len(undone))
	again := slices.DeleteFunc(slices.Clone(undone), func(seq uint64) bool { return !s.log.Matches(s.policy.filters, seq) })
	s.delivered.Consumer, s.creditLimit = from-1, 0 // a restored state has its limit at the last delivery, which would become credit
	if len(again) > 0 {
		s.forgetUnsentFrom(b, again[0])
		s.delivered.Stream = again[0] - 1
		s.numPending += uint64(len(again))
		s.skip.add(again)
	}
	s.floor.Consumer, s.floor.Stream = s.delivered.Consumer, s.delivered.Stream
	s.wake(b, before)
	s.check()
}

// undoDoubtful undoes all unconfirmed deliveries, although they may have reached a client. So each counts as an attempt, and a delivery
// that may have been the last one that max_deliver allows is confirmed instead.
func (s *State) undoDoubtful(b *Batch) {
	u := &s.unconfirmed
	// The counts descend, because the messages that have been doubted before come first.
	spent := sort.Search(len(u.all()), func(i int) bool { return !s.policy.exhausted(u.deliveries(u.all()[i])) })
	s.confirm(b, s.Confirmed()+uint64(spent))

	seqs := u.all()
	if len(seqs) == 0 {
		return
	}
	u.doubts, u.doubtedThrough = u.deliveries(seqs[0]), max(u.doubtedThrough, seqs[len(seqs)-1])
	used := s.delivered.Consumer
	s.undoFrom(b, 0)
	s.delivered.Consumer, s.floor.Consumer = used, used
}
