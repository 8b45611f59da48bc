package consumer

import (
	"slices"
	"testing"

	"weir/model/effect"
	"weir/model/jsapi"
	"weir/spec/gate"
)

// saturated returns a consumer without max_ack_pending that has delivered as much as a leader would propose.
func saturated(t *testing.T) (*State, *Batch) {
	config := explicit()
	config.MaxAckPending = -1
	s, b := New(Params{ID: 1, Config: config}, denseLog{n: 2 * AckPendingMax}, 0), &Batch{Index: 1, Out: new(effect.List)}
	for s.Deliverable() {
		s.Deliver(b, Request{Count: DeliverMax})
		b.Out.Effects = b.Out.Effects[:0]
	}
	if s.NumAckPending() != AckPendingMax {
		t.Fatalf("%d messages are pending, want %d", s.NumAckPending(), AckPendingMax)
	}
	return s, b
}

func TestAckPendingMaxLimitsOnlyTheLeader(t *testing.T) {
	gate.Only(t, "delivers very many messages")

	s, b := saturated(t)
	s.Ack(b, Delivery{StreamSeq: 1})
	if !s.Deliverable() || !slices.ContainsFunc(b.Out.Effects, func(e effect.Effect) bool { return e.Kind == effect.Wake }) {
		t.Error("an acknowledgement does not resume delivery")
	}
	if s.Deliver(b, Request{Count: 10}); s.NumAckPending() != AckPendingMax+9 {
		t.Errorf("a Deliver in the log leaves %d messages pending, want %d", s.NumAckPending(), AckPendingMax+9)
	}
}

func TestManyStaleHintsAreDroppedTogether(t *testing.T) {
	gate.Only(t, "builds a large state")

	s, _ := saturated(t)
	for seq := uint64(1); seq <= AckPendingMax; seq += 2 {
		s.finish(s.pending.find(seq))
	}
	if e := s.pending.nextDue(); e.seq != 2 || s.pending.deadlines.len() != s.pending.live {
		t.Errorf("message %d is due first; %d hints remain for %d messages", e.seq, s.pending.deadlines.len(), s.pending.live)
	}
}

func TestCaptureDoesNotListExhaustedMessages(t *testing.T) {
	const exhausted = 100_000
	s := New(Params{ID: 1, Config: explicit()}, denseLog{n: exhausted}, 0)
	s.exhausted.seqs.AddRange(1, exhausted)
	c := s.Capture()
	s.exhausted.clear()
	if listed, all := len(c.progress.Exhausted), len(c.Progress().Exhausted); listed > 0 || all != exhausted {
		t.Errorf("%d messages are listed at once and %d later, want 0 and %d", listed, all, exhausted)
	}
}

func TestFailedMessagesBeyondTheirBoundCountAsPending(t *testing.T) {
	config := explicit()
	config.MaxAckPending, config.Metadata = 1, map[string]string{jsapi.MetadataDeadLetter: "dead"}
	s, b := New(Params{ID: 1, Config: config}, denseLog{n: 2 * FailedMax}, 0), &Batch{Index: 1, Out: new(effect.List)}
	for seq := uint64(1); seq <= FailedMax+1; seq++ {
		s.Deliver(b, Request{Count: 2})
		s.Term(b, Delivery{StreamSeq: seq, ConsumerSeq: seq, Deliveries: 1}, "")
		if b.Out.Reset(); s.Deliverable() != (seq <= FailedMax) {
			t.Fatalf("with %d failed messages the next is deliverable: %t", seq, s.Deliverable())
		}
	}
	if s.Deliver(b, Request{Count: 1}); s.pending.live != FailedMax+1 {
		t.Fatalf("%d messages are pending, want %d", s.pending.live, FailedMax+1)
	}
	b.Index++ // an entry wakes a consumer only once
	b.Out.Reset()
	first, _ := s.Failures().Next(0)
	s.GiveUp(b, first, true)
	if !s.Deliverable() || !slices.ContainsFunc(b.Out.Effects, func(e effect.Effect) bool { return e.Kind == effect.Wake }) {
		t.Error("a dead letter does not resume delivery")
	}
}

// TestGradualUpdateLeavesExhaustedMessagesToTick lowers max_deliver below the delivery count of all messages but the last.
func TestGradualUpdateLeavesExhaustedMessagesToTick(t *testing.T) {
	const messages = 3*GiveUpMax + 1
	log, config := denseLog{n: messages}, explicit()
	config.MaxAckPending = -1
	s, b := New(Params{ID: 1, Config: config}, log, 0), &Batch{Index: 1, Out: new(effect.List), Gradual: true}
	for _, count := range []uint64{messages, messages - 1} {
		for range count {
			s.Deliver(b, Request{Count: 1})
		}
		b.Time += int64(config.AckWait)
		for s.Tick(b) > 0 {
		}
	}
	lower := *config
	lower.MaxDeliver = 2
	b.Out.Reset()
	s.Update(b, &lower)
	if len(b.Out.Effects) > 0 || s.NumAckPending() != messages || s.NumQueued() != 1 {
		t.Fatalf("%d effects, %d messages pending and %d queued", len(b.Out.Effects), s.NumAckPending(), s.NumQueued())
	}
	restored, err := RestoreState(s.AppendState(nil), log, Options{})
	if err != nil || restored.Digest() != s.Digest() {
		t.Fatalf("the checkpoint restores another state (%v)", err)
	}
	s = restored
	for next := uint64(1); next < messages; {
		if at, ok := s.Deadline(); !ok || at > b.Time {
			t.Fatalf("no Tick is due for message %d", next)
		}
		b.Out.Reset()
		s.Deliver(b, Request{Count: 10})
		before := s.NumAckPending()
		if s.Tick(b); before-s.NumAckPending() != GiveUpMax {
			t.Fatalf("a Tick gives up %d messages", before-s.NumAckPending())
		}
		for _, e := range b.Out.Effects {
			if e.Kind == effect.Handoff && e.Seq != messages || e.Kind == effect.MaxDeliveries && (e.Seq != next || e.Deliveries != 2) {
				t.Fatalf("before message %d is given up: %+v", next, e)
			}
			if e.Kind == effect.MaxDeliveries {
				next++
			}
		}
	}
	if s.NumAckPending() != 1 || s.AckFloor().Stream != messages-1 || !s.Owes(1) {
		t.Errorf("%d messages are pending above %d; the first is owed: %t", s.NumAckPending(), s.AckFloor().Stream, s.Owes(1))
	}
}
