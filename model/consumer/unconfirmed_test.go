package consumer

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
)

func TestUnconfirmedDeliveriesComeAgain(t *testing.T) {
	type command func(*State, *Batch, *fakeLog)
	deliver := func(n uint64) command {
		return func(s *State, b *Batch, _ *fakeLog) { s.Deliver(b, Request{Count: n}) }
	}
	confirm := func(through uint64) command {
		return func(s *State, b *Batch, _ *fakeLog) { s.Ack(b, Delivery{ConsumerSeq: through}) }
	}
	release := func(from uint64) command {
		return func(s *State, b *Batch, _ *fakeLog) { s.Release(b, Delivery{ConsumerSeq: from}) }
	}
	doubt := func(s *State, b *Batch, _ *fakeLog) { s.Expedite(b, 0) }
	removeSecond := func(s *State, b *Batch, log *fakeLog) {
		log.remove(2)
		s.Removed(b, 2, true, Deleted)
	}
	makeOrdered := func(s *State, b *Batch, _ *fakeLog) { s.Update(b, &jsapi.ConsumerConfig{MemoryStorage: true}) }

	// The stream has the subjects a, b, b and c. A delivery is written as stream sequence/consumer sequence/delivery count.
	for _, c := range []struct {
		name     string
		config   jsapi.ConsumerConfig
		previous bool
		commands []command
		want     string
	}{
		{name: "not sent", commands: []command{deliver(3), release(2), deliver(9)}, want: "1/1/1 2/2/1 3/3/1 2/2/1 3/3/1 4/4/1"},
		{name: "in doubt", commands: []command{deliver(3), confirm(1), doubt, deliver(9)}, want: "1/1/1 2/2/1 3/3/1 2/4/2 3/5/2 4/6/1"},
		{name: "confirmed", commands: []command{deliver(2), confirm(9), release(1), doubt, deliver(1)}, want: "1/1/1 2/2/1 3/3/1"},
		{name: "removed", commands: []command{deliver(3), removeSecond, release(2), deliver(1)}, want: "1/1/1 2/2/1 3/3/1 3/2/1"},
		{name: "before the rule", previous: true, commands: []command{deliver(1), release(1), doubt, deliver(1)}, want: "1/1/1 2/2/1"},
		{
			name: "ordered", config: jsapi.ConsumerConfig{MemoryStorage: true},
			commands: []command{deliver(1), release(1), doubt, deliver(1)}, want: "1/1/1 2/2/1",
		},
		{
			name: "ordered after an update", config: jsapi.ConsumerConfig{MemoryStorage: true, Replicas: 3},
			commands: []command{deliver(2), release(2), makeOrdered, deliver(1), doubt, deliver(1)}, want: "1/1/1 2/2/1 2/2/1 3/3/1",
		},
		{
			name: "superseded values stay out", config: jsapi.ConsumerConfig{DeliverPolicy: jsapi.DeliverLastPerSubject},
			commands: []command{deliver(2), doubt, deliver(9)}, want: "1/1/1 3/2/1 1/3/2 3/4/2 4/5/1",
		},
		{
			name: "at most once", config: jsapi.ConsumerConfig{MaxDeliver: 1},
			commands: []command{deliver(2), release(2), doubt, deliver(1)}, want: "1/1/1 2/2/1 2/2/1",
		},
		{
			name: "at most twice", config: jsapi.ConsumerConfig{MaxDeliver: 2},
			commands: []command{deliver(1), doubt, deliver(2), doubt, deliver(2)}, want: "1/1/1 1/2/2 2/3/1 2/4/2 3/5/1",
		},
	} {
		log := &fakeLog{}
		for _, subject := range []string{"a", "b", "b", "c"} {
			log.store(subject, 1, 1)
		}
		b := &Batch{Time: 1, Out: &effect.List{}, Rules: rules.Latest}
		if c.previous {
			b.Rules = rules.V15
		}
		s := New(Params{ID: 1, Name: "C", Config: &c.config}, log, 1)

		for i, apply := range c.commands {
			apply(s, b, log)
			encoded := s.AppendState(nil)
			restored, err := RestoreState(encoded, log, Options{})
			if err != nil || restored.Digest() != s.Digest() || !bytes.Equal(restored.AppendState(nil), encoded) {
				t.Fatalf("%s: after command %d, the state does not survive a checkpoint: %v", c.name, i, err)
			}
			s = restored
		}

		var got []string
		for _, e := range b.Out.Effects {
			if e.Kind == effect.Handoff {
				got = append(got, fmt.Sprintf("%d/%d/%d", e.Seq, e.ConsumerSeq, e.Deliveries))
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: delivered %v, want %s", c.name, got, c.want)
		}
	}
}
