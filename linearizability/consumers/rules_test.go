package consumers_test

import (
	"testing"

	"weir/linearizability/check"
	"weir/linearizability/consumers"
	"weir/linearizability/history"
)

// In each case the stream has three messages, and no client has got the second delivery, which had the second message.
func TestDrainedConsumerHasBroughtEveryMessageToAClient(t *testing.T) {
	only := func(seq uint64) func(uint64) bool { return func(other uint64) bool { return other == seq } }
	removed := func(seq uint64) int64 {
		if seq == 2 {
			return 0
		}
		return history.Never
	}
	for _, c := range []struct {
		name                 string
		cumulative           bool
		maxDeliver           int
		givenUp, lostInBreak func(uint64) bool
		removableFrom        func(uint64) int64
		lost                 bool
	}{
		{name: "explicit", lost: true},
		{name: "explicit, in a break", lostInBreak: only(2), lost: true},
		{name: "reported", maxDeliver: 1, givenUp: only(2)},
		{name: "not reported", maxDeliver: 1, givenUp: only(1), lost: true},
		{name: "reported too early", maxDeliver: 2, givenUp: only(2), lost: true},
		{name: "nobody listens to reports", maxDeliver: 1},
		{name: "covered", cumulative: true, lost: true},
		{name: "covered and removed", cumulative: true, removableFrom: removed},
		{name: "covered, in a break", cumulative: true, lostInBreak: only(2)},
		{name: "covered, beside a break", cumulative: true, lostInBreak: only(3), lost: true},
		{name: "covered on its only attempt", cumulative: true, maxDeliver: 1, givenUp: only(1)},
		{name: "covered with an attempt left", cumulative: true, maxDeliver: 2, lost: true},
	} {
		h := consumers.History{
			Config:  consumers.Config{Drained: true, Cumulative: c.cumulative, MaxDeliver: c.maxDeliver},
			Stream:  consumers.Stream{Messages: []consumers.Message{{Seq: 1}, {Seq: 2}, {Seq: 3}}, RemovableFrom: c.removableFrom},
			GivenUp: c.givenUp, LostInBreak: c.lostInBreak,
			Deliveries: []consumers.Delivery{{Return: 1, Seq: 1, Attempt: 1, ConsumerSeq: 1}, {Return: 3, Seq: 3, Attempt: 1, ConsumerSeq: 3}},
			Acks:       []consumers.Ack{{Call: 4, Return: 5, Seq: 3}},
		}
		if !c.cumulative {
			h.Acks = append(h.Acks, consumers.Ack{Call: 2, Return: 3, Seq: 1})
		}
		found := h.Check()
		if c.lost != (len(found) > 0) || c.lost && found[0].Class != "consumer-lost" {
			t.Errorf("%s: found %v, want a loss: %t", c.name, found, c.lost)
		}
	}
}

func TestConfirmedCumulativeAckEndsTheEarlierMessages(t *testing.T) {
	h := consumers.History{
		Config: consumers.Config{Cumulative: true},
		Deliveries: []consumers.Delivery{
			{Return: 1, Seq: 1, Attempt: 1, ConsumerSeq: 1},
			{Return: 2, Seq: 2, Attempt: 1, ConsumerSeq: 2},
			{Call: 5, Return: 6, Seq: 1, Attempt: 2, ConsumerSeq: 3},
		},
		Acks: []consumers.Ack{{Call: 3, Return: 4, Seq: 2}},
	}
	if found := h.Check(); len(found) != 1 || found[0].Class != "consumer-redelivered" {
		t.Errorf("found %v, want a redelivery after the ack", found)
	}
}

// A reader gets message 1 several times, and refuses some of these deliveries. Each event takes a tenth of the ack wait.
func TestRepeatsUseUpNoAttemptUnderCumulativeAcks(t *testing.T) {
	const ackWait = 100
	for _, c := range []struct {
		name       string
		explicit   bool
		maxDeliver int
		// events has d for a delivery, r for a delivery after a failure, n for a nak, w for an ack wait, and f for an info whose ack
		// floor has passed the message. With drained, the consumer then reports that nothing is left.
		events  string
		drained bool
		want    check.Class
	}{
		{name: "repeats beyond max_deliver", maxDeliver: 2, events: "drrndrnf", drained: true},
		{name: "the first deliveries are lost", maxDeliver: 2, events: "rndnf"},
		{name: "timeouts", maxDeliver: 2, events: "drwdwf", drained: true},
		{name: "given up at the first nak", maxDeliver: 2, events: "drnf", want: "consumer-floor"},
		{name: "given up after one ack wait", maxDeliver: 2, events: "drwf", want: "consumer-floor"},
		{name: "drained at the first nak", maxDeliver: 2, events: "drn", drained: true, want: "consumer-lost"},
		{name: "an attempt too many", maxDeliver: 2, events: "drndnd", want: "consumer-max-deliver"},
		{name: "an attempt too many after a failure", maxDeliver: 2, events: "rndnd", want: "consumer-max-deliver"},
		{name: "early without a failure", maxDeliver: 2, events: "dd", want: "consumer-early"},
		{name: "at most once", maxDeliver: 1, events: "dr", want: "consumer-max-deliver"},
		{name: "explicit acks", explicit: true, maxDeliver: 2, events: "dndnr", want: "consumer-max-deliver"},
	} {
		h := consumers.History{
			Config: consumers.Config{Cumulative: !c.explicit, MaxDeliver: c.maxDeliver, AckWaits: []int64{ackWait}, Drained: c.drained},
			Stream: consumers.Stream{Messages: []consumers.Message{{Seq: 1}}},
		}
		var now int64
		var count uint64
		for _, event := range c.events {
			now += ackWait / 10
			switch event {
			case 'd', 'r':
				count++
				h.Deliveries = append(h.Deliveries,
					consumers.Delivery{Return: now, Seq: 1, Attempt: count, ConsumerSeq: count, MayBeRepeat: event == 'r'})
			case 'n':
				h.Acks = append(h.Acks, consumers.Ack{Call: now, Return: now, Seq: 1, Nak: true})
			case 'w':
				now += ackWait
			case 'f':
				state := history.ConsumerState{ConsumerSeq: count, DeliveredSeq: 1}
				h.Infos = append(h.Infos, consumers.Info{Call: now, Return: now, Floor: 1, ConsumerState: state})
			}
		}

		var got check.Class
		if found := h.Check(); len(found) > 0 {
			got = found[0].Class
		}
		if got != c.want {
			t.Errorf("%s: found %q, want %q", c.name, got, c.want)
		}
	}
}
