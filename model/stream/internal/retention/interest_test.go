package retention

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/seqset"
	"weir/model/stream/internal/index"
	"weir/spec/gate"
)

func (f *fixture) putConsumer(name string, filters ...string) {
	config := jsapi.ConsumerConfig{AckPolicy: jsapi.AckExplicit, FilterSubjects: filters}
	f.consumers.Apply(new(command.PutConsumerArgs{Name: name, Config: config.AppendJSON(nil)}.Command()))
}

// sweepEach defines Sweep: it asks about one message after the other, and tells every consumer of the removal.
func (in *Interest) sweepEach() {
	var gone seqset.Set
	for budget := in.entry.Scale.Of(SweepMax); budget > 0 && len(in.sweeps) > 0; budget-- {
		s := &in.sweeps[0]
		seq, ok := s.view.From(s.from).Next(s.from)
		if !ok || seq > s.to {
			in.views.Release(s.view)
			in.sweeps = slices.Delete(in.sweeps, 0, 1)
			continue
		}
		s.from = seq + 1
		if !in.views.Owed(seq, in.index.Subject(seq)) {
			gone.Add(seq)
		}
	}
	in.remover.removeAll(&gone, consumer.Limited)
}

// sweptStream has consumers with random filters and positions, some of them refiltered, and queued sweeps.
func sweptStream(seed uint64) *fixture {
	random := rand.New(rand.NewPCG(seed, 0))
	f := newFixture(jsapi.StreamConfig{}, "") // with limits retention, so that nothing is swept yet
	f.entry.Rules = rules.Latest
	messages := []int{30, 300, SweepMax - 1, SweepMax, 2 * SweepMax}[seed%5]
	subjects := 2 + random.IntN(12)
	pick := func() string { return fmt.Sprintf("s.%d.%d", random.IntN(subjects), random.IntN(2)) }
	filters := func() []string {
		return [][]string{{pick()}, {pick(), "own"}, {fmt.Sprintf("s.%d.*", random.IntN(subjects))}, {"s.*.0", "own"}}[random.IntN(4)]
	}
	for range messages {
		f.store(pick(), index.Attrs{})
	}
	for i := range uint64(1 + random.IntN(40)) {
		f.putConsumer(fmt.Sprint(i), filters()...)
		f.consumers.Apply(&command.Command{Kind: command.Reset, Consumer: i + 1, StreamSeq: uint64(1 + random.IntN(messages))})
		f.consumers.Apply(&command.Command{Kind: command.Deliver, Consumer: i + 1, Count: uint64(random.IntN(5))})
		if random.IntN(4) == 0 {
			f.putConsumer(fmt.Sprint(i), filters()...)
		}
	}
	for _, selected := range [][]string{nil, filters(), filters(), nil}[random.IntN(2):] {
		from := uint64(1 + random.IntN(2)*random.IntN(messages))
		f.interest.sweeps = append(f.interest.sweeps, sweep{view: f.consumers.Views.Acquire(selected), from: from, to: uint64(messages)})
	}
	return f
}

func TestSweepEqualsAskingAboutEachMessage(t *testing.T) {
	digest := func(f *fixture) uint64 { return f.interest.Digest(f.index.Digest(f.consumers.Digest())) }
	for seed := range gate.Sample(t, 60) {
		got, want := sweptStream(seed), sweptStream(seed)
		for step := 0; want.interest.Sweeps() > 0; step++ {
			got.interest.Sweep()
			want.interest.sweepEach()
			if digest(got) != digest(want) || !reflect.DeepEqual(got.entry.Out.Effects, want.entry.Out.Effects) {
				t.Fatalf("seed %d: step %d leaves another state or other effects", seed, step)
			}
		}
	}
}

func TestDeletingAConsumerDoesNotVisitTheOthers(t *testing.T) {
	const consumers, own = 2000, 3
	f := newFixture(jsapi.StreamConfig{Retention: jsapi.InterestRetention}, "")
	f.entry.Rules = rules.Latest
	for i := range SweepMax / 2 {
		f.store(fmt.Sprint("shared.", i%7), index.Attrs{})
	}
	for i := range consumers {
		for range own {
			f.store(fmt.Sprint("own.", i), index.Attrs{})
		}
	}
	for i := range consumers {
		f.putConsumer(fmt.Sprint(i), "shared.*", fmt.Sprint("own.", i))
	}

	const deleted = 200
	before := f.index.Len()
	f.consumers.ResetLoad()
	for i := range deleted {
		f.consumers.Apply(new(command.DeleteConsumerArgs{Name: fmt.Sprint(i)}.Command()))
	}
	if removed := before - f.index.Len(); removed != deleted*own {
		t.Errorf("%d messages are removed, want %d", removed, deleted*own)
	}
	if f.consumers.Spent() {
		t.Errorf("deleting %d consumers has used up a slice", deleted)
	}
}
