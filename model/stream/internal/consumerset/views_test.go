package consumerset

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/stream/internal/index"
	"weir/model/subject"
	"weir/spec/gate"
	"weir/spec/testseed"
)

// TestViewsAgreeWithTheIndexFromAnySequence has enough messages for tallies, and changes them while searches are under way.
func TestViewsAgreeWithTheIndexFromAnySequence(t *testing.T) {
	gate.Only(t, "tries many cases")

	random, f := rand.New(rand.NewPCG(testseed.Get(), 1)), newFixture(jsapi.LimitsRetention)
	store := func() { f.store(fmt.Sprintf("s.%d.%d", random.IntN(3), random.IntN(1<<random.IntN(10)))) }
	for range 200_000 {
		store()
	}
	somewhere := func() uint64 { return f.index.Last() + 1 - min(random.Uint64N(1<<random.IntN(20)), f.index.Last()) }

	for range 40 {
		filters := []string{fmt.Sprint("s.*.", random.IntN(600)), "s.1.*"}[:1+random.IntN(2)]
		v := f.Views.follow(filters)
		for range 4 {
			v.want(somewhere())
			for range random.IntN(10) {
				v.Fill(2 + random.IntN(200))
				store()
				if seq := somewhere(); f.index.Live().Contains(seq) {
					text := f.index.Subject(seq)
					f.index.Remove(seq)
					f.Removed(seq, text, consumer.Deleted)
				}
			}

			from := somewhere()
			seqs := v.From(from)
			for seq := from; seq <= f.index.Last(); seq++ {
				selects := func(filter string) bool { return subject.Matches(f.index.Subject(seq), filter) }
				if want := f.index.Live().Contains(seq) && slices.ContainsFunc(filters, selects); seqs.Contains(seq) != want {
					t.Fatalf("%v from %d: selects %d: %t", filters, from, seq, !want)
				}
			}
		}
		f.Views.Release(v)
	}
}

func TestConsumersNearTheEndDoNotIndexTheHistory(t *testing.T) {
	const last = 5000
	for _, c := range []struct {
		config  jsapi.ConsumerConfig
		pending uint64
	}{
		{jsapi.ConsumerConfig{DeliverPolicy: jsapi.DeliverNew}, 0},
		{jsapi.ConsumerConfig{DeliverPolicy: jsapi.DeliverLast}, 1},
		{jsapi.ConsumerConfig{DeliverPolicy: jsapi.DeliverByStartSequence, OptStartSeq: last - 9}, 5},
		{jsapi.ConsumerConfig{DeliverPolicy: jsapi.DeliverByStartTime, OptStartTime: new(jsapi.Time(last - 9))}, 5},
	} {
		f := newFixture(jsapi.LimitsRetention)
		for seq := uint64(1); seq <= last; seq++ {
			f.index.Add(seq, fmt.Appendf(nil, "s.%d.%d", seq%2, seq%1000), index.Attrs{Time: int64(seq)})
		}
		c.config.AckPolicy, c.config.FilterSubjects = jsapi.AckExplicit, []string{"s.1.*", "s.own"}
		for _, fill := f.PrepareView("c", &c.config); !fill(10); {
		}
		f.run(command.PutConsumerArgs{Name: "c", Config: c.config.AppendJSON(nil)})

		data, _ := f.AppendSection(nil, 1)
		loaded := New("S", f.index, f.entry, f.dirty)
		loaded.Configure(f.config)
		if err := (&Loader{lastID: 1, count: 1, sections: []encoded{{1, data}}}).Finish(loaded); err != nil {
			t.Fatal(err)
		}
		for _, m := range []*member{f.byID[0], loaded.byID[0]} {
			if pending := m.Count(m.view.filters, m.state.Cursor()); pending != c.pending || m.view.own.Len() > 16 {
				t.Errorf("%v: %d pending, want %d; %d indexed", c.config.DeliverPolicy, pending, c.pending, m.view.own.Len())
			}
		}
	}
}
