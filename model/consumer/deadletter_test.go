package consumer

import (
	"strings"
	"testing"

	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rules"
)

// TestRepeatedTermKeepsAMessageWithoutDeadLetter retries a Term after the stream has refused the copy.
func TestRepeatedTermKeepsAMessageWithoutDeadLetter(t *testing.T) {
	var log fakeLog
	seq := log.store("job", 1, 10)
	config := &jsapi.ConsumerConfig{AckPolicy: jsapi.AckExplicit, Metadata: map[string]string{jsapi.MetadataDeadLetter: "dead"}}
	s, b := New(Params{ID: 1, Name: "C", Config: config}, &log, 1), &Batch{Time: 1, Index: 1, Out: new(effect.List), Retains: true}
	d := Delivery{StreamSeq: seq, ConsumerSeq: 1, Deliveries: 1}
	s.Deliver(b, Request{Count: 1})
	s.Term(b, d, "")
	failure, _ := s.Failures().Next(seq)
	s.GiveUp(b, failure, false)
	if s.Term(b, d, ""); !s.Owes(seq) || len(b.Acked) > 0 {
		t.Error("the second Term releases the only copy of the message")
	}
	if s.Ack(b, d); s.Owes(seq) {
		t.Error("an Ack does not release the message")
	}
}

// TestDeadLetterFieldsCannotBeForged uses spellings that some client libraries take for the server's fields.
func TestDeadLetterFieldsCannotBeForged(t *testing.T) {
	f := Failure{Seq: 1, Deliveries: 2, Subject: "job", Consumer: "C"}
	want := string(f.DeadLetterHeader([]byte("NATS/1.0\r\nKept: 1\r\n\r\n"), rules.Latest))
	for _, line := range []string{
		"Weir-Dead-Letter-Subject: x", "weir-dead-letter-subject: x", " Weir-Dead-Letter-Reason: x",
		"A: b\nWeir-Dead-Letter-Sequence: 9", "A: b\rWeir-Dead-Letter-Consumer: x",
		"Weir-Dead-Letter-Msg-Id: x", "weir-dead-letter-term-reason: x",
	} {
		if got := f.DeadLetterHeader([]byte("NATS/1.0\r\n"+line+"\r\nKept: 1\r\n\r\n"), rules.Latest); string(got) != want {
			t.Errorf("%q: got %q", line, got)
		}
	}
}

// TestProgressKeepsTerminatedMessages restores one message that waits for its dead letter, and one whose dead letter was refused.
func TestProgressKeepsTerminatedMessages(t *testing.T) {
	var log fakeLog
	refused, waiting := log.store("job", 1, 10), log.store("job", 1, 10)
	config := &jsapi.ConsumerConfig{AckPolicy: jsapi.AckExplicit, Metadata: map[string]string{jsapi.MetadataDeadLetter: "dead"}}
	params := Params{ID: 1, Name: "C", Config: config}
	s, b := New(params, &log, 1), &Batch{Time: 1, Index: 1, Out: new(effect.List), Retains: true, Rules: rules.Latest}
	s.Deliver(b, Request{Count: 2})
	s.Term(b, Delivery{StreamSeq: refused, ConsumerSeq: 1, Deliveries: 1}, "")
	s.Term(b, Delivery{StreamSeq: waiting, ConsumerSeq: 2, Deliveries: 1}, "declined")
	s.GiveUp(b, Failure{Seq: refused}, false)
	progress, err := ParseProgress(new(s.Capture().Progress()).AppendBinary(nil))
	if err != nil {
		t.Fatal(err)
	}
	restored := New(params, &log, 2)
	restored.Resume(&progress, rules.Latest)
	if f, _ := restored.Failures().Next(0); f.Seq != waiting || !f.Terminated || f.TermReason != "declined" {
		t.Errorf("the first failure is %+v", f)
	}
	if !restored.Owes(refused) {
		t.Error("the message without a dead letter is released")
	}
}

func TestEachRoundFindsAsManyFinalTimeoutsAsItMay(t *testing.T) {
	const messages, limit = 4 * TickMax, 256
	config := explicit()
	config.MaxAckPending, config.MaxDeliver, config.Metadata = -1, 1, map[string]string{jsapi.MetadataDeadLetter: "dead"}
	s, b := New(Params{ID: 1, Config: config}, denseLog{n: messages}, 0), &Batch{Index: 1, Out: new(effect.List)}
	for s.Deliverable() {
		s.Deliver(b, Request{Count: DeliverMax})
	}
	b.Time += int64(config.AckWait)
	for s.NumAckPending() > 0 {
		seqs := s.Failures().FinalTimeouts(b.Time, limit)
		if len(seqs) != limit {
			t.Fatalf("%d of %d timeouts are found, want %d", len(seqs), s.NumAckPending(), limit)
		}
		for _, seq := range seqs {
			f, _ := s.Failures().Of(seq, b.Time)
			s.GiveUp(b, f, true)
		}
	}
}

// TestTermReasonWaitsForItsDeadLetter saves and loads the consumer between a Term and its dead letter.
func TestTermReasonWaitsForItsDeadLetter(t *testing.T) {
	long := strings.Repeat("€", TermReasonMax)
	notUTF8 := strings.Repeat("\x80", 2*TermReasonMax)
	for _, test := range []struct {
		version            rules.Version
		reason, id, wanted string
	}{
		{version: rules.Latest, reason: "declined", id: "order-1", wanted: "declined"},
		{version: rules.Latest, reason: "a\r\nNats-Rollup: all", id: "order-1", wanted: "a  Nats-Rollup: all"},
		{version: rules.Latest, reason: long, id: "order-1", wanted: long[:TermReasonMax-1]},
		{version: rules.Latest, reason: notUTF8, id: "order-1", wanted: notUTF8[:TermReasonMax-3]},
		{version: rules.Version(rules.DeadLettersExplain) - 1, reason: "declined"},
	} {
		var log fakeLog
		seq := log.store("job", 1, 10)
		silent := log.store("job", 1, 10)
		config := &jsapi.ConsumerConfig{AckPolicy: jsapi.AckExplicit, Metadata: map[string]string{jsapi.MetadataDeadLetter: "dead"}}
		s, b := New(Params{ID: 1, Name: "C", Config: config}, &log, 1), &Batch{Time: 1, Index: 1, Out: new(effect.List), Rules: test.version}
		s.Deliver(b, Request{Count: 2})
		s.Term(b, Delivery{StreamSeq: seq, ConsumerSeq: 1, Deliveries: 1}, test.reason)
		s.Term(b, Delivery{StreamSeq: silent, ConsumerSeq: 2, Deliveries: 1}, "")

		loaded, err := RestoreState(s.AppendState(nil), &log, Options{})
		if err != nil || loaded.Digest() != s.Digest() {
			t.Fatalf("the loaded consumer differs: %v", err)
		}
		failure, _ := loaded.Failures().Next(seq)
		hdr := failure.DeadLetterHeader([]byte("NATS/1.0\r\nNats-Msg-Id: order-1\r\n\r\n"), test.version)
		if string(header.Get(hdr, header.DeadLetterTermReason)) != test.wanted || string(header.Get(hdr, header.DeadLetterMsgID)) != test.id {
			t.Errorf("version %d, reason %.20q: the header is %q", test.version, test.reason, hdr)
		}
		if other, ok := loaded.Failures().Next(silent); !ok || other.TermReason != "" {
			t.Errorf("the Term without a reason has become %+v", other)
		}

		loaded.GiveUp(b, failure, true)
		if len(loaded.pending.reasons.bySeq) > 0 || loaded.pending.reasons.hash != 0 {
			t.Error("the reason outlives its dead letter")
		}
	}
}

func TestProgressBoundsTheReasonsOfTerms(t *testing.T) {
	const kept = capturedReasonsMax / TermReasonMax
	config := explicit()
	config.MaxAckPending, config.Metadata = -1, map[string]string{jsapi.MetadataDeadLetter: "dead"}
	s, b := New(Params{ID: 1, Config: config}, denseLog{n: kept + 1}, 0), &Batch{Index: 1, Out: new(effect.List), Rules: rules.Latest}
	for s.Deliverable() {
		s.Deliver(b, Request{Count: DeliverMax})
	}
	for seq := uint64(1); seq <= kept+1; seq++ {
		s.Term(b, Delivery{StreamSeq: seq, ConsumerSeq: seq, Deliveries: 1}, strings.Repeat("x", TermReasonMax))
	}
	if p := s.Capture().Progress(); len(p.Terminated) != kept+1 || len(p.Reasons) != kept {
		t.Errorf("%d Terms have %d reasons", len(p.Terminated), len(p.Reasons))
	}
}
