package session

import (
	"bytes"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"weir/node/broker/subs"
	"weir/node/internal/backpressure"
)

// A request can match both a subscription behind a congested leaf connection and a subscription elsewhere. If the first one is a stream, the
// sender has to be paused, or its upload closes the connection. If it only listens to a service, the sender must not be paused. Interest
// does not tell the two apart, but answers do.
//
// So such a request is charged provisionally. When an answer to it comes from elsewhere, the charges for its subject are lifted, and
// further requests to that subject are not charged for as long as such answers keep coming.

const (
	// trustShare is the divisor of the pending limit that gives the bytes of unanswered requests for which earlier answers can vouch.
	trustShare = 4
	// repliesPerSubject is the number of requests to one subject whose answers are awaited at a time.
	repliesPerSubject = 8
	// answerPatience is how long an answer is awaited, if other requests need its place. Clients usually give up by then.
	answerPatience = int64(5 * time.Second)
	// respondersLinger is how long a connection remembers its responders after its last provisional request.
	respondersLinger = int64(10 * time.Second)
	// subjectsKept is the number of subjects above which those without charges are forgotten.
	subjectsKept = 1024
)

// responders records from where the requests of one connection are answered. Subjects and reply subjects are kept as hashes.
type responders struct {
	subjects map[uint64]*requestSubject
	// byReply has an entry for each awaitedReply in use.
	byReply map[uint64]*requestSubject
	// sweepAt is the number of subjects at which those without charges are forgotten next.
	sweepAt int
	// usedAt is the monotonic time of the last provisional request.
	usedAt int64
}

// requestSubject is what a connection knows about its requests to one subject.
type requestSubject struct {
	replies [repliesPerSubject]awaitedReply
	copies  []requestCopies
}

// awaitedReply is a request that has had no answer. The zero value is a free place.
type awaitedReply struct {
	hash   uint64
	sentAt int64
}

// requestCopies are the requests to one subject that have entered one congested queue.
type requestCopies struct {
	queue backpressure.Queue
	// tab holds their charges. It is nil if there have been none since the last answer from elsewhere.
	tab *backpressure.Tab
	// unanswered is their size since the last answer from elsewhere.
	unanswered int
	// answeredElsewhere is set by such an answer, and cleared by one from behind the queue.
	answeredElsewhere bool
}

// ChargeFor charges the connection for a copy of its message that has entered a congested leaf connection or route, unless the
// message's destination is elsewhere.
func (s *Session) ChargeFor(m *subs.Message, egress subs.Egress, queue backpressure.Queue, size int) {
	switch m.DestinedFor(egress) {
	case subs.Destined:
		s.step.Backpressure.Charge(s.step.Mono, queue, s, size)
	case subs.DestinedForNow:
		// No answer is awaited. One from elsewhere would belong to another request with the same reply subject.
		s.chargeSubject(s.useResponders().subjectOf(hashSubject(m.To)), queue, size)
	case subs.MaybeDestined:
		s.chargeProvisionally(m, queue, size)
	}
}

// useResponders returns the records for a provisional request, and makes them if they are missing.
func (s *Session) useResponders() *responders {
	if s.responders == nil {
		s.responders = &responders{subjects: map[uint64]*requestSubject{}, byReply: map[uint64]*requestSubject{}, sweepAt: subjectsKept}
	}
	s.responders.usedAt = s.step.Mono
	return s.responders
}

// chargeProvisionally charges a request, and awaits its answer.
func (s *Session) chargeProvisionally(m *subs.Message, queue backpressure.Queue, size int) {
	r := s.useResponders()
	// Nothing shows to which of the requests with one reply subject an answer belongs, so they share the record of the first.
	reply := hashSubject(m.SenderReply())
	subject := r.byReply[reply]
	if subject == nil {
		subject = r.subjectOf(hashSubject(m.To))
		r.await(subject, reply, s.step.Mono)
	}
	s.chargeSubject(subject, queue, size)
}

// chargeSubject charges a request, unless earlier answers on its subject vouch for it.
func (s *Session) chargeSubject(subject *requestSubject, queue backpressure.Queue, size int) {
	c := subject.copiesIn(queue)
	c.unanswered += size + backpressure.MessageBytes
	// The service may have gone and left the subject to a stream, so its answers vouch only for a part of what the queue can hold.
	if c.answeredElsewhere && c.unanswered <= s.trustedBytes() {
		return
	}
	if c.tab == nil {
		c.tab = backpressure.NewTab(provisionalSender{s})
	}
	s.step.Backpressure.Charge(s.step.Mono, queue, c.tab, size)
}

func (s *Session) trustedBytes() int { return s.config.PendingBytesMax / trustShare }

// noteAnswer looks at a message for the connection, which may answer a request that was charged provisionally.
func (s *Session) noteAnswer(m *subs.Message) {
	r := s.responders
	if subject := r.takeAwaited(hashSubject(m.To)); subject != nil && !bytes.HasPrefix(m.Header, noRespondersStatus) {
		for i := range subject.copies {
			s.learn(&subject.copies[i], m)
		}
	}

	if s.reading.provisional == 0 && s.step.Mono-r.usedAt > respondersLinger {
		s.responders, s.reading.earned = nil, 0
	}
}

// learn applies an answer to the requests in one queue.
func (s *Session) learn(c *requestCopies, answer *subs.Message) {
	link, isLink := c.queue.(*leaf)
	// A routed message does not say from which server it comes, and loses its origin in a service import.
	originLost := answer.Routed && answer.Imported
	fromBehind := originLost || answer.Routed && len(answer.Origin) > 0
	if isLink {
		// The cluster behind the link may have sent the PubAck over its connection to another server.
		mayBeOwnPubAck := originLost && isPubAck(answer)
		fromBehind = answer.From == link.session.params.ID || bytes.Equal(answer.Origin, link.origin) || mayBeOwnPubAck
	}
	if fromBehind {
		c.answeredElsewhere = false
		return
	}
	// Streams on several leaf nodes can capture one subject, and the PubAck of the fastest says nothing about the others. This server
	// does not know which leaf nodes are behind a route.
	mayLeadToStreams := !isLink || link.mayHaveStreams
	mayBeStoredToo := mayLeadToStreams && isPubAck(answer)
	if mayBeStoredToo {
		return
	}

	lifted := c.unanswered
	if c.tab != nil {
		lifted = max(lifted, c.tab.Bytes())
		c.tab.Void()
	}
	if !c.answeredElsewhere {
		// A caller that puts an ID into each subject is charged for every request. It needs room for those that the service is working on.
		s.earn(lifted)
	}
	c.tab, c.unanswered, c.answeredElsewhere = nil, 0, true
}

var (
	noRespondersStatus = []byte("NATS/1.0 503")
	pubAckPrefix       = []byte(`{"stream":`)
	errorPrefix        = []byte(`{"error":{`)
	streamAfterError   = []byte(`},"stream":`)
)

// isPubAck reports whether a message is a stream's answer to a publish. A refusal names its stream, unlike the error of a service.
func isPubAck(m *subs.Message) bool {
	if len(m.Reply) > 0 {
		return false
	}
	if bytes.HasPrefix(m.Payload, errorPrefix) {
		return bytes.Contains(m.Payload, streamAfterError)
	}
	return bytes.HasPrefix(m.Payload, pubAckPrefix)
}

// subjectOf returns the record of a subject, and makes it if it is missing. The allowance of the connection bounds those with charges.
func (r *responders) subjectOf(hash uint64) *requestSubject {
	if subject := r.subjects[hash]; subject != nil {
		return subject
	}

	if len(r.subjects) >= r.sweepAt {
		uncharged := func(_ uint64, subject *requestSubject) bool { return !subject.charged() }
		maps.DeleteFunc(r.subjects, uncharged)
		maps.DeleteFunc(r.byReply, uncharged)
		r.sweepAt = max(subjectsKept, 2*len(r.subjects))
	}
	subject := &requestSubject{}
	r.subjects[hash] = subject
	return subject
}

// await records a reply subject that is not awaited yet. If all places are taken, it replaces only the last. The older requests stay because
// their answers come first, and the newest one because a connection that is paused now may get no other answer.
func (r *responders) await(subject *requestSubject, reply uint64, now int64) {
	place := &subject.replies[repliesPerSubject-1]
	for i := range subject.replies {
		if other := &subject.replies[i]; other.hash == 0 || now-other.sentAt > answerPatience {
			place = other
			break
		}
	}
	delete(r.byReply, place.hash)
	*place = awaitedReply{hash: reply, sentAt: now}
	r.byReply[reply] = subject
}

// takeAwaited ends the wait for an answer, and returns the subject of its request. It returns nil if no answer is awaited on reply.
func (r *responders) takeAwaited(reply uint64) *requestSubject {
	subject := r.byReply[reply]
	if subject == nil {
		return nil
	}

	delete(r.byReply, reply)
	for i := range subject.replies {
		if subject.replies[i].hash == reply {
			subject.replies[i] = awaitedReply{}
		}
	}
	return subject
}

// copiesIn returns the record for a queue, and makes it if it is missing. The pointer is valid until the next call.
func (subject *requestSubject) copiesIn(queue backpressure.Queue) *requestCopies {
	for i := range subject.copies {
		if subject.copies[i].queue == queue {
			return &subject.copies[i]
		}
	}

	// A leaf node that is too slow reconnects again and again, each time with a new queue.
	subject.copies = slices.DeleteFunc(subject.copies, func(c requestCopies) bool { return !backpressure.Congested(c.queue) })
	subject.copies = append(subject.copies, requestCopies{queue: queue})
	return &subject.copies[len(subject.copies)-1]
}

func (subject *requestSubject) charged() bool {
	return slices.ContainsFunc(subject.copies, func(c requestCopies) bool { return c.tab != nil && c.tab.Bytes() > 0 })
}

// hashSubject never returns 0.
func hashSubject(subject []byte) uint64 {
	h := fnv.New64a()
	_, _ = h.Write(subject) // never fails
	return h.Sum64() | 1<<63
}
