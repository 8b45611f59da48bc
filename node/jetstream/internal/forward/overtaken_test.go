package forward

import (
	"fmt"
	"testing"

	"weir/node/broker/bridge"
)

func TestOnlyADeliveryThatALaterLeaderHasRepeatedIsOvertaken(t *testing.T) {
	const group, term = 1, 5
	ack := func(consumer string, seq int) []byte {
		return fmt.Appendf(nil, "$JS.ACK.S.%s.1.%d.9.9.0", consumer, seq)
	}
	var o overtaken
	expect := func(want bool, of uint64, consumer string, seq int) {
		t.Helper()
		if got := o.isRepeated(0, group, of, ack(consumer, seq)); got != want {
			t.Errorf("message %d of %s, from term %d, is overtaken: %t", seq, consumer, of, got)
		}
	}
	repeat := func(first, last int) {
		for seq := first; seq <= last; seq++ {
			o.notePassed(0, group, &bridge.Delivery{Term: term, Traits: bridge.Repeated}, ack("C", seq))
		}
	}

	repeat(1, repetitionsMax+1)
	expect(true, term-1, "C", 1)
	expect(true, term-1, "C", repetitionsMax+1)
	expect(false, term-1, "C", repetitionsMax+2)
	expect(false, term-1, "D", 1)
	expect(false, term, "C", 1)

	// Beyond the bound, a late delivery arrives rather than being lost.
	repeat(repetitionsMax+2, 2*repetitionsMax+1)
	expect(false, term-1, "C", 1)
	expect(true, term-1, "C", repetitionsMax+1)
}

func TestRepetitionIsForgottenAfterTwoGenerations(t *testing.T) {
	const group, term = 1, 5
	ack := []byte("$JS.ACK.S.C.2.1.9.9.0")
	var o overtaken
	o.notePassed(0, group, &bridge.Delivery{Term: term, Traits: bridge.Repeated}, ack)
	for generations, want := range []bool{true, true, false} {
		if got := o.isRepeated(int64(generations)*int64(repetitionsAge), group, term-1, ack); got != want {
			t.Errorf("after %d generations, the delivery is overtaken: %t", generations, got)
		}
	}
}

func TestMessageWithoutAnAckSubjectNeitherOvertakesNorIsOvertaken(t *testing.T) {
	const group, term = 1, 5
	repeated := &bridge.Delivery{Term: term, Traits: bridge.Repeated}
	var o overtaken
	o.notePassed(0, group, repeated, nil)
	o.notePassed(0, group, repeated, []byte("$JS.ACK.S.C.2.1.9.9.0"))
	if len(o.recent.messages) != 1 || o.isRepeated(0, group, term-1, nil) {
		t.Errorf("a message without an ack subject counts as a delivery, among %v", o.recent.messages)
	}
}
