package consumers

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"weir/linearizability/check"
	"weir/linearizability/history"
	_ "weir/spec/testseed"
)

// drawHistory returns a short history in which the messages mostly arrive in order.
func drawHistory(t *rapid.T) *History {
	number := func(most int) int { return rapid.IntRange(0, most).Draw(t, "number") }
	h := &History{Config: Config{
		Filter:   rapid.SampledFrom([]string{"", "a.x", "a.*", "*.x", "b.>", ">", "c"}).Draw(t, "filter"),
		OwedFrom: int64(number(1) * number(8)), MaxDeliver: number(2), MaxAckPending: number(2), Cumulative: number(1) == 1, Drained: number(1) == 1,
	}}

	removable := map[uint64]int64{}
	h.Stream.RemovableFrom = func(seq uint64) int64 { return cmp.Or(removable[seq], history.Never) }
	var consumerSeq uint64
	for seq := range uint64(number(8)) {
		m := Message{Seq: seq + 1, Subject: rapid.SampledFrom([]string{"a.x", "a.y", "b.x", "b.x.y", ""}).Draw(t, "subject"), Sent: int64(number(8))}
		h.Stream.Messages = slices.Insert(h.Stream.Messages, number(int(seq)), m)
		removable[m.Seq] = int64(number(8))

		if (&checker{History: h}).selects(m.Subject) && number(2) > 0 {
			consumerSeq += 1 + uint64(number(3)/3)
			h.Deliveries = append(h.Deliveries, Delivery{
				Return: int64(number(8)), Seq: m.Seq, Attempt: 1, ConsumerSeq: consumerSeq, Previous: uint64(number(int(seq))),
			})
		}
		if number(2) > 0 {
			h.Acks = append(h.Acks, Ack{Call: int64(number(8)), Return: 9, Seq: m.Seq})
		}
		if number(4) == 4 {
			state := history.ConsumerState{ConsumerSeq: consumerSeq, DeliveredSeq: history.NotRecorded}
			h.Infos = append(h.Infos, Info{Return: int64(number(8)), Floor: m.Seq, ConsumerState: state})
		}
	}
	return h
}

// withEveryMessage returns a history for which the checker holds all messages of the stream.
func withEveryMessage(h History) *History {
	// A nak at the end of time changes nothing, but the checker adds the message that it names.
	h.Acks = slices.Clone(h.Acks)
	for _, m := range h.Stream.Messages {
		h.Acks = append(h.Acks, Ack{Call: history.Never, Seq: m.Seq, Nak: true})
	}
	return &h
}

func TestTheIndexDoesNotChangeTheViolations(t *testing.T) {
	verdicts := map[bool]int{}
	rapid.Check(t, func(t *rapid.T) {
		for range 30 {
			h := drawHistory(t)
			for _, rules := range []func(*History) []check.Violation{(*History).Check, (*History).CheckWatch} {
				got, want := rules(h), rules(withEveryMessage(*h))
				if !reflect.DeepEqual(got, want) {
					t.Fatalf("got %v, want %v for %+v", got, want, h)
				}
				verdicts[want == nil]++
			}
		}
	})
	if !t.Failed() && 20*min(verdicts[true], verdicts[false]) < verdicts[true]+verdicts[false] {
		t.Errorf("one verdict is rare: %v", verdicts)
	}
}

func TestAConsumerCostsOnlyTheMessagesThatItMayOwe(t *testing.T) {
	const messages, delivered = 1000, 500
	var stream Stream
	for seq := uint64(1); seq <= messages; seq++ {
		stream.Messages = append(stream.Messages, Message{Seq: seq, Subject: fmt.Sprintf("k.%d.v", seq), Sent: int64(seq)})
	}
	limited := stream
	limited.RemovableFrom = func(seq uint64) int64 { return int64(seq + 1) }

	for name, h := range map[string]History{
		"a subject":       {Stream: stream, Config: Config{Filter: "k.500.v", Drained: true}},
		"a wildcard":      {Stream: stream, Config: Config{Filter: "*.500.>", Drained: true}},
		"new messages":    {Stream: stream, Config: Config{OwedFrom: delivered}},
		"a stream of one": {Stream: limited},
	} {
		h.Stream, h.Deliveries = h.Stream.Indexed(), []Delivery{{Return: delivered, Seq: delivered, Attempt: 1, ConsumerSeq: 1}}
		if held := len(newChecker(&h).messages); held != 1 {
			t.Errorf("%s: the checker holds %d messages, want 1", name, held)
		}
		if candidates := len(h.Stream.index.candidates(h.Filter)); h.Filter != "" && candidates != 1 {
			t.Errorf("%s: the filter is compared with %d messages, want 1", name, candidates)
		}
	}
}
