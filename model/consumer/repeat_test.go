package consumer

import (
	"errors"
	"math"
	"slices"
	"testing"
	"time"

	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
)

// cumulativeState returns a consumer with the ack policy "all" that has delivered its only message once.
func cumulativeState(maxDeliver int, version rules.Version) (*State, *Batch) {
	config := &jsapi.ConsumerConfig{AckPolicy: jsapi.AckAll, MaxDeliver: maxDeliver, BackOff: []time.Duration{10, 20, 30}}
	s := New(Params{ID: 1, Name: "C", Config: config}, denseLog{n: 1}, 1)
	b := &Batch{Time: 1, Out: &effect.List{}, Rules: version}
	s.Deliver(b, Request{Count: 1})
	return s, b
}

func TestRepeatsUseUpNoAttempt(t *testing.T) {
	const old = rules.Version(rules.RepeatsUseNoAttempt) - 1
	for _, c := range []struct {
		name       string
		maxDeliver int
		version    rules.Version
		// events has x for an Expedite, d for a Deliver, n for a Nak, r for a Release, and 1 for an update to a max_deliver of 1.
		events string
		// waits has the ack wait of each delivery: those of the events, and those that follow if each is refused.
		waits []int64
	}{
		{name: "no failure", maxDeliver: 3, waits: []int64{20, 30}},
		{name: "two repeats", maxDeliver: 3, events: "xdxd", waits: []int64{10, 10, 20, 30}},
		{name: "the last attempt", maxDeliver: 2, events: "ndxdxd", waits: []int64{20, 20, 20}},
		{name: "two failures before a delivery", maxDeliver: 2, events: "xxd", waits: []int64{10, 20}},
		{name: "refused before the failure", maxDeliver: 2, events: "nxd", waits: []int64{20}},
		{name: "released before the failure", maxDeliver: 2, events: "rxd", waits: []int64{10, 20}},
		{name: "released after the failure", maxDeliver: 2, events: "xrd", waits: []int64{10, 20}},
		{name: "a repeat is released", maxDeliver: 2, events: "xdrd", waits: []int64{10, 10, 20}},
		{name: "at most once", maxDeliver: 1, events: "xd"},
		{name: "at most once after an update", maxDeliver: 3, events: "x1d"},
		{name: "old rules", maxDeliver: 3, version: old, events: "xdxdxd", waits: []int64{20, 30}},
	} {
		if c.version == 0 {
			c.version = rules.Latest
		}
		s, b := cumulativeState(c.maxDeliver, c.version)
		var waits []int64
		count := uint64(1)
		for _, event := range c.events + "ndndndnd" {
			latest := Delivery{StreamSeq: 1, ConsumerSeq: s.Delivered().Consumer, Deliveries: count}
			switch event {
			case 'x':
				s.Expedite(b, 0)
			case 'n':
				s.Nak(b, latest, 0)
			case 'r':
				s.Release(b, latest)
				count--
			case '1':
				once := *s.Config()
				once.MaxDeliver = 1
				s.Update(b, &once)
			case 'd':
				s.Deliver(b, Request{Count: 1})
			}
			if s.Delivered().Consumer > latest.ConsumerSeq {
				count++
				due, _ := s.Deadline()
				waits = append(waits, due-b.Time)
				if !s.AwaitsAck(1, count) {
					t.Errorf("%s: the delivery count has not risen to %d", c.name, count)
				}
			}

			// Each state goes through a checkpoint.
			s.Audit()
			restored, err := RestoreState(s.AppendState(nil), s.log, s.options)
			if err != nil || restored.Digest() != s.Digest() {
				t.Fatalf("%s: the checkpoint differs: %v", c.name, err)
			}
			s = restored
		}
		if !slices.Equal(waits, c.waits) {
			t.Errorf("%s: the deliveries have the ack waits %v, want %v", c.name, waits, c.waits)
		}
	}
}

func TestInterruptionsAreCountedOnlyAsFarAsTheyFit(t *testing.T) {
	s, b := cumulativeState(3, rules.Latest)
	for range math.MaxUint16 + 1 {
		b.Out.Reset()
		s.Expedite(b, 0)
		s.Deliver(b, Request{Count: 1})
	}
	if e := s.pending.first(); e.interrupted != math.MaxUint16 || e.attempts() != 2 {
		t.Errorf("the entry is %+v", e)
	}
}

func TestDigestAndCheckpointGuardTheInterruptions(t *testing.T) {
	s, _ := cumulativeState(3, rules.Latest)
	e := s.pending.first()
	before := e.digest()
	e.interrupted = 2
	if e.digest() == before {
		t.Error("the digest leaves out the interrupted deliveries")
	}
	if _, err := RestoreState(s.AppendState(nil), s.log, s.options); !errors.Is(err, ErrMalformed) {
		t.Errorf("more interruptions than deliveries are read: %v", err)
	}
}

func TestResumeTakesOnlyPossibleInterruptions(t *testing.T) {
	for _, c := range []struct {
		name                  string
		ack                   jsapi.AckPolicy
		version               rules.Version
		interrupted, attempts uint64
	}{
		{name: "all", ack: jsapi.AckAll, version: rules.Latest, interrupted: 2, attempts: 1},
		{name: "more than the deliveries", ack: jsapi.AckAll, version: rules.Latest, interrupted: 1 << 40},
		{name: "explicit", ack: jsapi.AckExplicit, version: rules.Latest, interrupted: 2, attempts: 3},
		{name: "old rules", ack: jsapi.AckAll, version: rules.Version(rules.RepeatsUseNoAttempt) - 1, interrupted: 2, attempts: 3},
	} {
		archived := Progress{
			Delivered: Position{Consumer: 3, Stream: 1},
			Pending:   []Outstanding{{Seq: 1, ConsumerSeq: 1, Deliveries: 3, Interrupted: c.interrupted}},
		}
		p, err := ParseProgress(archived.AppendBinary(nil))
		if err != nil {
			t.Fatal(err)
		}
		s := New(Params{ID: 1, Name: "C", Config: &jsapi.ConsumerConfig{AckPolicy: c.ack}}, denseLog{n: 1}, 1)
		s.Resume(&p, c.version)
		if attempts := s.pending.first().attempts(); attempts != c.attempts {
			t.Errorf("%s: the message has had %d attempts, want %d", c.name, attempts, c.attempts)
		}

		s.Expedite(&Batch{Time: 1, Out: &effect.List{}, Rules: c.version}, 0)
		s.Audit()
	}
}
