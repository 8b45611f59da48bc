package consumerset

import (
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/cost"
	"weir/model/deadline"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/stream/internal/index"
	"weir/model/stream/internal/section"
)

// fixture is a Set on a stream with the subjects s.*. It also stands in for the retention policy.
type fixture struct {
	*Set
	abandoned []string
}

func (f *fixture) RemoveAcked(bool)            {}
func (f *fixture) Abandoned(v *View, _ uint64) { f.abandoned = append(f.abandoned, v.Key()) }

func newFixture(retention jsapi.RetentionPolicy) *fixture {
	config, dirty := &jsapi.StreamConfig{Subjects: []string{"s.*"}, Retention: retention}, section.NewDirty()
	f := &fixture{Set: New("S", index.New(config, dirty), &consumer.Batch{Time: 1, Index: 1, Out: &effect.List{}}, dirty)}
	f.SetRetention(f)
	f.Configure(config)
	return f
}

func (f *fixture) run(args command.Args) *jsapi.Error {
	f.Apply(new(args.Command()))
	return f.entry.Out.Effects[len(f.entry.Out.Effects)-1].Err
}

func (f *fixture) upsert(name string, filters ...string) *jsapi.Error {
	config := jsapi.ConsumerConfig{AckPolicy: jsapi.AckExplicit, FilterSubjects: filters}
	return f.run(command.PutConsumerArgs{Name: name, Config: config.AppendJSON(nil)})
}

func (f *fixture) store(subjects ...string) {
	for _, text := range subjects {
		f.index.Add(f.index.Last()+1, []byte(text), index.Attrs{})
		f.Views.Observe([]byte(text))
		f.Stored(f.index.Last(), text)
	}
}

func TestEveryKindOfViewFollowsTheIndex(t *testing.T) {
	f := newFixture(jsapi.LimitsRetention)
	f.store("s.a")
	for i, filters := range [][]string{nil, {"s.>"}, {"s.a"}, {"*.a", "s.*"}} {
		f.upsert(strconv.Itoa(i), filters...)
	}
	check := func(when string, want ...uint64) {
		t.Helper()
		for i, m := range f.byID {
			if m.state.NumPending() != want[i] || m.view.Seqs().Len() != want[i] {
				t.Errorf("%s: %q has %d pending and sees %d, want %d", when, m.view.Key(), m.state.NumPending(), m.view.Seqs().Len(), want[i])
			}
		}
	}
	f.store("s.a", "s.b", "stray.a")
	check("stored", 4, 3, 2, 4)
	f.index.Remove(2)
	f.Removed(2, "s.a", consumer.Deleted)
	check("deleted", 3, 2, 1, 3)
	f.index.RemoveAll(new(f.index.Below(4)))
	f.Purged()
	check("purged", 1, 0, 0, 1)
}

func TestConsumersBeginAnewWhenTheirStreamRestartsItsSequences(t *testing.T) {
	f := newFixture(jsapi.LimitsRetention)
	f.upsert("c")
	f.entry.Index = 7
	f.Restarted()
	if got := f.BegunAt(f.byID[0].id); got != 7 {
		t.Errorf("the consumer began at entry %d, want 7", got)
	}
}

// A batch must leave the same state and effects as its messages one by one, with fewer visits.
func TestBatchCountsMessagesByView(t *testing.T) {
	const consumers, messages = 100, 100
	run := func(batch bool) *fixture {
		f := newFixture(jsapi.LimitsRetention)
		for i := range consumers {
			f.upsert(strconv.Itoa(i), [][]string{nil, {"s.a"}, {"*.b"}}[i%3]...)
		}
		late := jsapi.ConsumerConfig{DeliverPolicy: jsapi.DeliverByStartSequence, OptStartSeq: 5}
		f.run(command.PutConsumerArgs{Name: "late", Config: late.AppendJSON(nil)})
		if f.entry.Index++; batch {
			f.BeginBatch()
		}
		for range messages / 2 {
			f.store("s.a", "s.b")
		}
		f.index.Remove(messages)
		f.Removed(messages, "s.b", consumer.Limited)
		f.store("s.a", "s.a")
		f.EndBatch()
		return f
	}
	want, got := run(false), run(true)
	for i, m := range got.byID {
		if m.state.NumPending() != want.byID[i].state.NumPending() {
			t.Errorf("consumer %s has %d pending, want %d", m.name, m.state.NumPending(), want.byID[i].state.NumPending())
		}
	}
	if got.Digest() != want.Digest() || !reflect.DeepEqual(got.entry.Out.Effects, want.entry.Out.Effects) {
		t.Error("the batch leaves another state or other effects")
	}
	if saved := want.Views.load - got.Views.load; saved < consumers*messages*cost.Notify/2 {
		t.Errorf("the batch saves only %d visits", saved)
	}
}

// Removals in a batch must leave the same state and advisories as outside of one, without changing every consumer each time.
func TestBatchRemovesWithoutCounting(t *testing.T) {
	const consumers, messages = 30, 300
	run := func(batch bool) *fixture {
		f, random := newFixture(jsapi.LimitsRetention), rand.New(rand.NewPCG(1, 2))
		for range messages / 2 {
			f.store("s.a", "s.b")
		}
		for i := range consumers {
			f.upsert(strconv.Itoa(i), [][]string{nil, {"s.a"}, {"*.b"}}[i%3]...)
			f.Apply(&command.Command{Kind: command.Deliver, Consumer: uint64(i + 1), Count: uint64(i / 3 * 15)})
		}
		lasts := jsapi.ConsumerConfig{DeliverPolicy: jsapi.DeliverLastPerSubject, FilterSubject: "s.*"}
		f.run(command.PutConsumerArgs{Name: "lasts", Config: lasts.AppendJSON(nil)})
		f.upsert("16", "s.b")
		if f.entry.Index++; batch {
			f.BeginBatch()
		}
		for i := range messages {
			f.store([]string{"s.a", "s.b"}[random.IntN(2)])
			first := f.index.First()
			if text := f.index.Subject(first); i%100 != 99 {
				f.index.Remove(first)
				f.Removed(first, text, consumer.Limited)
				continue
			}
			gone := f.index.Below(first + 3)
			f.index.RemoveAll(&gone)
			f.RemovedAll(&gone, consumer.Limited)
		}
		if f.batch.uncounted != batch {
			t.Errorf("in a batch: %t, but uncounted: %t", batch, f.batch.uncounted)
		}
		f.EndBatch()
		f.entry.Out.Effects = slices.DeleteFunc(f.entry.Out.Effects, func(e effect.Effect) bool { return e.Kind != effect.Terminated })
		return f
	}
	want, got := run(false), run(true)
	for i, m := range got.byID {
		if m.state.NumPending() != want.byID[i].state.NumPending() || m.held != 0 {
			t.Errorf("consumer %s has %d pending, want %d", m.name, m.state.NumPending(), want.byID[i].state.NumPending())
		}
	}
	if got.Digest() != want.Digest() || !reflect.DeepEqual(got.entry.Out.Effects, want.entry.Out.Effects) {
		t.Error("the batch leaves another state or other advisories")
	}
}

func TestBatchAroundItsBoundOnAdvisories(t *testing.T) {
	const consumers, messages = 16, batchReportsMax/16 + 1
	f := newFixture(jsapi.LimitsRetention)
	f.store(slices.Repeat([]string{"s.a"}, messages)...)
	for i := range consumers {
		f.upsert(strconv.Itoa(i))
		f.Apply(&command.Command{Kind: command.Deliver, Consumer: uint64(i + 1), Count: messages})
	}
	f.BeginBatch()
	for seq := uint64(1); seq <= messages; seq++ {
		f.index.Remove(seq)
		f.Removed(seq, "s.a", consumer.Limited)
	}
	f.EndBatch()
	reports := slices.DeleteFunc(f.entry.Out.Effects, func(e effect.Effect) bool { return e.Kind != effect.Terminated })
	if len(reports) != batchReportsMax || f.AckPending() != 0 || f.entry.Quiet {
		t.Errorf("%d advisories, and %d messages are left pending", len(reports), f.AckPending())
	}
}

func TestViewsAreSharedAndReleased(t *testing.T) {
	f := newFixture(jsapi.InterestRetention)
	f.upsert("x", "s.a")
	if f.upsert("y", "s.a"); len(f.Views.byKey) != 1 {
		t.Errorf("equal filters use %d views", len(f.Views.byKey))
	}
	f.upsert("y", "s.b")
	if err := f.run(command.DeleteConsumerArgs{Name: "x", ID: 2}); !jsapi.CodeConsumerNotFound.Is(err) {
		t.Errorf("deleting with another consumer's ID: %v", err)
	}
	f.run(command.DeleteConsumerArgs{Name: "x", ID: 1})
	f.run(command.DeleteConsumerArgs{Name: "y"})
	if len(f.Views.byKey)+f.Views.routes.Len()+len(f.refiltered) != 0 || !slices.Equal(f.abandoned, []string{"s.a", "s.a", "s.b"}) {
		t.Errorf("%d views remain; abandoned: %v", len(f.Views.byKey), f.abandoned)
	}
}

func TestWorkQueueFiltersMustNotOverlap(t *testing.T) {
	f := newFixture(jsapi.WorkQueueRetention)
	if a, b := f.upsert("a", "s.a"), f.upsert("b", "s.b"); a != nil || b != nil {
		t.Fatal(a, b)
	}
	for _, name := range []string{"new", "b"} {
		if err := f.upsert(name, "*.a"); !jsapi.CodeConsumerWQConsumerNotUnique.Is(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestBulkRemovalReportsABoundedNumberOfTerminations(t *testing.T) {
	const each = consumer.BulkReportsMax / 2
	f := newFixture(jsapi.LimitsRetention)
	f.store(slices.Repeat([]string{"s.a"}, each)...)
	for i := range 3 {
		f.upsert(strconv.Itoa(i))
		f.Apply(&command.Command{Kind: command.Deliver, Consumer: uint64(i + 1), Token: 1, Count: each})
	}
	f.entry.Out.Reset()
	gone := f.index.Below(each + 1)
	f.index.RemoveAll(&gone)
	f.RemovedAll(&gone, consumer.Deleted)
	reports := slices.DeleteFunc(f.entry.Out.Effects, func(e effect.Effect) bool { return e.Kind != effect.Terminated })
	if len(reports) != consumer.BulkReportsMax {
		t.Errorf("%d terminations reported, want %d", len(reports), consumer.BulkReportsMax)
	}
	for _, m := range f.byID {
		if n := m.state.NumAckPending(); n != 0 {
			t.Errorf("consumer %s still waits for %d acknowledgements", m.state.Name(), n)
		}
	}
}

func TestDeadlineIsTheEarliestOfAllConsumers(t *testing.T) {
	f, rng := newFixture(jsapi.LimitsRetention), rand.New(rand.NewPCG(1, 1))
	armedMax := 0
	for step := range 5000 {
		f.entry.Time++
		f.entry.Out.Reset()
		name := strconv.Itoa(rng.IntN(20))
		switch m, kind := f.findName(name), rng.IntN(8); {
		case m == nil || kind == 0:
			config := jsapi.ConsumerConfig{AckPolicy: jsapi.AckExplicit, AckWait: time.Duration(1 + rng.IntN(200))}
			f.run(command.PutConsumerArgs{Name: name, Config: config.AppendJSON(nil)})
		case kind == 1:
			f.run(command.DeleteConsumerArgs{Name: name})
		case kind == 2:
			f.Tick(f.entry.Time, 0)
		case kind == 3:
			f.store("s.a")
		default:
			f.Apply(&command.Command{Kind: command.Deliver, Consumer: m.id, Token: 1, Count: 1})
		}
		if rng.IntN(3) > 0 {
			continue // let changes accumulate
		}
		var want int64
		for _, state := range f.All() {
			at, _ := state.Deadline()
			want = deadline.Earliest(want, at)
		}
		if got := f.Deadline(); got != want {
			t.Fatalf("step %d: deadline %d, want %d", step, got, want)
		}
		armedMax = max(armedMax, len(f.deadlines.armed))
	}
	if armedMax < 8 {
		t.Errorf("at most %d consumers had timers at once", armedMax)
	}
}

// An archive can date a delivery so that its ack wait ends at the time 0, which otherwise stands for no deadline.
func TestRestoredTimerRunsWhateverItsTime(t *testing.T) {
	for _, due := range []int64{math.MinInt64 / 2, -1, 0, 1} {
		f := newFixture(jsapi.LimitsRetention)
		f.Configure(f.config.ForRestore("test"))
		f.store("s.a")
		config := jsapi.ConsumerConfig{AckPolicy: jsapi.AckExplicit, AckWait: time.Second}
		progress := consumer.Progress{
			Delivered: consumer.Position{Consumer: 1, Stream: 1},
			Pending:   []consumer.Outstanding{{Seq: 1, ConsumerSeq: 1, Time: due - int64(time.Second), Deliveries: 1}},
		}
		f.run(command.RestoreConsumerArgs{Name: "c", Config: config.AppendJSON(nil), Progress: progress.AppendBinary(nil)})
		if at := f.Deadline(); at != 1 {
			t.Errorf("due at %d: the deadline is %d, want 1", due, at)
		}
		if f.Tick(f.entry.Time, 0); f.ByName("c").NumQueued() != 1 {
			t.Errorf("due at %d: the message is not redelivered", due)
		}
	}
}

func TestFindIDAgreesWithAScan(t *testing.T) {
	const ids = 8
	for present := range 1 << ids {
		var byID []*member
		want := map[uint64]*member{}
		for id := range uint64(ids) {
			if present>>id&1 == 1 {
				want[id] = &member{id: id}
				byID = append(byID, want[id])
			}
		}
		for id := range uint64(ids + 1) {
			if got := findID(byID, id); got != want[id] {
				t.Fatalf("among the IDs %08b, looking for %d yields %+v", present, id, got)
			}
		}
	}
}
