package shadow

import (
	"fmt"
	"slices"

	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/stream"
	"weir/spec/oracle"
)

// expected collects the effects that the oracle predicts for one entry.
type expected struct {
	ordinal  int32 // of the current command
	results  map[int32]result
	handoffs []oracle.Handoff
	idle     []*oracle.Consumer // consumers that had nothing to deliver before the entry
}

// result is the part of a command's result that reaches the client.
type result struct {
	seq, count uint64
	duplicate  bool
	errCode    int
	// errText matters too: clients read the last sequence of a failed conditional publish from it.
	errText string
}

func resultOf(e *effect.Effect) result {
	if e.Err != nil && e.Err.ErrCode == jsapi.CodeOnceInvalid {
		return result{errCode: int(e.Err.ErrCode)} // A server may word the reason as it likes.
	}
	if e.Err != nil {
		return result{errCode: int(e.Err.ErrCode), errText: e.Err.Description}
	}
	return result{seq: e.Seq, count: e.Count, duplicate: e.Duplicate}
}

// reset prepares for the next entry of the stream.
func (x *expected) reset(s *oracle.Stream) {
	*x = expected{results: map[int32]result{}}
	for _, c := range s.Consumers {
		if !c.Deliverable() {
			x.idle = append(x.idle, c)
		}
	}
}

// result records the result of the current command.
func (x *expected) result(e effect.Effect) { x.results[x.ordinal] = resultOf(&e) }

// compareEffects describes how the effects of an entry differ from the oracle's, or returns "". A correct state is not enough: the
// server answers clients and starts deliveries only because of effects.
func (s *Shadow) compareEffects(m *stream.Machine, effects []effect.Effect) string {
	var handoffs []oracle.Handoff
	var woken []uint64
	for i := range effects {
		switch e := &effects[i]; e.Kind {
		case effect.Result:
			if want, ok := s.expected.results[e.Cmd]; ok && resultOf(e) != want {
				return differ(fmt.Sprintf("the result of command %d is", e.Cmd), resultOf(e), want)
			}
		case effect.Handoff:
			handoffs = append(handoffs, oracle.Handoff{Seq: e.Seq, ConsumerSeq: e.ConsumerSeq, Deliveries: e.Deliveries, Pending: e.Pending})
		case effect.Wake:
			woken = append(woken, e.Consumer)
		}
	}
	if !slices.Equal(handoffs, s.expected.handoffs) {
		return differ("the deliveries are", handoffs, s.expected.handoffs)
	}
	for _, c := range s.expected.idle {
		if s.stream.Consumer(c.Name) == c && c.Deliverable() && !slices.Contains(woken, m.ReplicatedConsumer(c.Name).ID()) {
			return "consumer " + c.Name + " has something to deliver now and is not woken"
		}
	}
	return ""
}
