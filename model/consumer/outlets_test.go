package consumer

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"weir/model/effect"
	"weir/model/jsapi"
)

func TestOutletsCoverOnlyTheDeliveriesSinceOneWasDropped(t *testing.T) {
	log := &fakeLog{}
	for range 5 {
		log.store("job", 1, 1)
	}
	b := &Batch{Time: 1, Out: &effect.List{}}
	config := &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckExplicit, AckWait: time.Hour}
	s := New(Params{ID: 1, Name: "C", Config: config}, log, 1)
	first, second := AppendOutlet(nil, Outlet{Server: 1, Boot: 1}), AppendOutlet(nil, Outlet{Server: 1, Boot: 2})

	for _, step := range []struct {
		what   string
		change func()
		want   []uint64
	}{
		{what: "no outlets", change: func() {}},
		{what: "the first outlet", change: func() { s.SetOutlets(b, 0, first) }, want: []uint64{2}},
		{what: "one more", change: func() { s.SetOutlets(b, 0, slices.Concat(first, second)) }, want: []uint64{2, 3}},
		{what: "one less", change: func() { s.SetOutlets(b, 0, second) }, want: []uint64{4}},
		{what: "a reset", change: func() { _, _ = s.Reset(b, 0) }, want: []uint64{1}},
	} {
		step.change()
		s.Deliver(b, Request{Count: 1})

		encoded := s.AppendState(nil)
		restored, err := RestoreState(encoded, log, Options{})
		if err != nil || restored.Digest() != s.Digest() || !bytes.Equal(restored.AppendState(nil), encoded) {
			t.Fatalf("after %s, the state does not survive a checkpoint: %v", step.what, err)
		}
		var got []uint64
		for _, d := range restored.AppendUnreceived(nil, 0) {
			got = append(got, d.StreamSeq)
		}
		if !slices.Equal(got, step.want) {
			t.Errorf("after %s, %v may be released, want %v", step.what, got, step.want)
		}
	}
}
