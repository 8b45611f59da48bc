package specification

import "slices"

// kind is the kind of a request, as history files name it.
type kind string

const (
	publish      kind = "publish"
	getLast      kind = "get-last"
	getSeq       kind = "get-seq"
	info         kind = "info"
	purge        kind = "purge"
	deleteMsg    kind = "delete-msg"
	create       kind = "consumer"
	watch        kind = "watch"
	deliver      kind = "deliver"
	ack          kind = "ack"
	consumerInfo kind = "consumer-info"
	final        kind = "final"
)

type request struct {
	kind   kind
	drafts []Draft
	filter string
	policy DeliverPolicy
	// at is the sequence that the request names. For a watch, it is that of the previous delivery.
	at, keep int
}

// answer has the results of all kinds of requests, in a form that == compares.
type answer struct {
	PubAck
	value, first, count int
	refused             bool
	// contents has the values of the final state, by sequence.
	contents [24]int8
}

func showing(m Message) answer { return answer{PubAck: PubAck{Seq: m.Seq}, value: m.Value} }

// serve carries out a request.
func (r *request) serve(s *Stream) (a answer) {
	switch r.kind {
	case publish:
		a.PubAck = s.Publish(r.drafts...)
	case getLast:
		a = showing(s.GetLast(r.filter))
	case getSeq:
		a = showing(s.Get(r.at))
	case info:
		a.first, a.Seq, a.count = s.Info()
	case purge:
		a.count = s.Purge(r.filter, r.keep)
	case deleteMsg:
		a.refused = !s.Delete(r.at)
	case create:
		s.CreateConsumer(r.filter, r.policy)
	case deliver, watch:
		if r.kind == deliver || r.at == s.Consumer.Delivered {
			a = showing(s.Deliver())
		}
	case ack:
		a.refused = !s.Ack(r.at)
	case consumerInfo:
		a.Seq = s.AckFloor()
	case final:
		a.Seq = s.LastSeq
		for _, m := range s.Messages {
			a.contents[m.Seq] = int8(m.Value)
		}
	}
	return a
}

// operation is a request with what its client has seen.
type operation struct {
	request
	answer
	called, returned Time
	unanswered       bool
}

func (o *operation) is(kinds ...kind) bool { return slices.Contains(kinds, o.kind) }

// fits reports whether the client can have been given an answer.
func (o *operation) fits(a answer) bool { return o.unanswered || o.answer == a }

// seqOf returns the sequence of a member of a publish that was stored.
func (o *operation) seqOf(member int) int { return o.Seq - len(o.drafts) + 1 + member }

type history struct {
	Config
	operations []*operation
}

// find returns the first operation that matches, or nil.
func (h *history) find(matches func(*operation) bool) *operation {
	if i := slices.IndexFunc(h.operations, matches); i >= 0 {
		return h.operations[i]
	}
	return nil
}

func (h *history) creation() *operation {
	return h.find(func(o *operation) bool { return o.kind == create })
}

// writer returns the publish of a value and its draft, or zero values.
func (h *history) writer(value int) (*operation, Draft) {
	for _, o := range h.operations {
		for _, d := range o.drafts {
			if d.Value == value {
				return o, d
			}
		}
	}
	return nil, Draft{}
}
