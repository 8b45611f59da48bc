package consumer

import (
	"testing"
	"time"

	"weir/model/deadline"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
)

func TestDueMessagesKeepTheirTurnWhenTheClockSteps(t *testing.T) {
	for _, by := range []int64{-500, 500} {
		log, b := &fakeLog{}, &Batch{Time: 1000, Rules: rules.Latest, Out: &effect.List{}}
		log.store("a", b.Time, 1)
		log.store("a", b.Time, 1)
		s := New(Params{ID: 1, Name: "C", Config: &jsapi.ConsumerConfig{AckPolicy: jsapi.AckExplicit, AckWait: time.Second}}, log, b.Time)
		s.Deliver(b, Request{Count: 2})
		b.Time += 100
		s.Nak(b, Delivery{StreamSeq: 2, ConsumerSeq: 2}, 0)

		b.Time += by
		s.StepClock(b, deadline.Step{By: by, Latest: b.Time})
		b.Time++
		s.Nak(b, Delivery{StreamSeq: 1, ConsumerSeq: 1}, 0)
		if got := s.AppendPreviews(nil, 1)[0].Seq; got != 2 {
			t.Errorf("after a step of %d, message %d comes first, want 2", by, got)
		}
	}
}
