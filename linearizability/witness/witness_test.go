package witness

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"weir/linearizability/history"
	_ "weir/spec/testseed"
)

func op(kind history.Kind, subject string, seq uint64, changes ...func(*Op)) *Op {
	o := &Op{Record: history.Record{Kind: kind, Outcome: history.OK, Subject: subject, Seq: seq, Value: seq}}
	if kind == history.Ack || kind == history.DeleteMsg || kind == history.ConsumerInfo {
		o.At, o.Seq = seq, 0
	}
	for _, change := range changes {
		change(o)
	}
	return o
}

func TestFind(t *testing.T) {
	const put, get, deliver, ack = history.Publish, history.GetLast, history.Deliver, history.Ack
	slow := func(o *Op) { o.Return = 1000 }
	early := func(o *Op) { o.Call = -1000 }
	id := func(o *Op) { o.MsgID = "x" }
	again := func(o *Op) { o.Attempt = 2 }
	first := func(o *Op) { o.Attempt = 1 }
	workers := Stream{Pull: true, AckWaitNanos: 100}
	create := func(o *Op) { o.ExpectSubject.Set = true }
	onlySecond := &history.Final{Last: 2, Messages: []history.Message{{Seq: 2, Subject: "a", Value: 2}}}
	for _, c := range []struct {
		name   string
		stream Stream
		ops    []*Op
		want   string
	}{
		{"stale", Stream{}, []*Op{op(put, "a", 1), op(put, "a", 2), op(get, "a", 1)}, "stale read 1 2"},
		{"concurrent", Stream{}, []*Op{op(put, "a", 2, slow), op(get, "a", 1)}, ""},
		{"dated by another key", Stream{}, []*Op{op(put, "a", 2, slow), op(put, "b", 3), op(get, "a", 1)}, "stale read 0 1 2"},
		{"reads go back", Stream{}, []*Op{op(get, "a", 9), op(get, "a", 8)}, "stale read 0 1"},
		{"stale info", Stream{}, []*Op{op(put, "a", 9), op(history.Info, "", 8)}, "stale read 0 1"},
		{"expired", Stream{Retention: DropsOldest}, []*Op{op(put, "a", 1), op(get, "a", 0)}, ""},
		{"purged before", Stream{}, []*Op{op(history.Purge, "", 0), op(put, "a", 1), op(get, "a", 0)}, "stale read 1 2"},
		{"rewound", Stream{}, []*Op{op(put, "a", 5), op(put, "a", 4)}, "sequence went back 0 1"},
		{"conflict", Stream{}, []*Op{op(put, "a", 5), op(get, "b", 5)}, "sequence used twice 0 1"},
		{"lock taken twice", Stream{}, []*Op{op(put, "a", 1, create), op(put, "a", 2, create)}, "lost update 0 1"},
		{"duplicate", Stream{WindowNanos: 100}, []*Op{op(put, "a", 1, id), op(put, "a", 2, id)}, "duplicate stored 0 1"},
		{"window over", Stream{WindowNanos: 100}, []*Op{op(put, "a", 1, id), op(put, "a", 2, id, slow)}, ""},
		{"lost", Stream{Final: onlySecond}, []*Op{op(put, "a", 1)}, "lost message 0"},
		{"replaced", Stream{Final: onlySecond, Retention: KeepsLast}, []*Op{op(put, "a", 1)}, ""},
		{"end lost", Stream{Final: onlySecond, Retention: DropsAny}, []*Op{op(put, "a", 3)}, "lost message 0"},
		{"redelivered", Stream{}, []*Op{op(deliver, "a", 1), op(ack, "", 1), op(deliver, "a", 1, again)}, "redelivery after ack 0 1 2"},
		{"requested before the ack", Stream{}, []*Op{op(deliver, "a", 1), op(ack, "", 1), op(deliver, "a", 1, again, early)}, ""},
		{"new consumer", Stream{}, []*Op{op(deliver, "a", 1), op(ack, "", 1), op(history.ResetConsumer, "", 0), op(deliver, "a", 1)}, ""},
		{"recounted", Stream{}, []*Op{op(deliver, "a", 1), op(deliver, "a", 1)}, "delivery not counted 0 1"},
		{"two subscribers", Stream{}, []*Op{op(deliver, "a", 1, first), op(deliver, "a", 1, first, early)}, ""},
		{"two workers", workers, []*Op{op(deliver, "a", 1, first), op(deliver, "a", 1, first, early)}, "delivery not counted 0 1"},
		{"count falls", workers, []*Op{op(deliver, "a", 1, again), op(deliver, "a", 1, first)}, "delivery not counted 0 1"},
		{"first delivery is slow", workers, []*Op{op(deliver, "a", 1, again), op(deliver, "a", 1, first, early)}, ""},
		{"early", workers, []*Op{op(deliver, "a", 1, first), op(deliver, "a", 1, again)}, "early redelivery 0 1"},
		{"ack wait over", workers, []*Op{op(deliver, "a", 1, first), op(deliver, "a", 1, again, slow)}, ""},
		{"floor falls", workers, []*Op{op(history.ConsumerInfo, "", 2), op(history.ConsumerInfo, "", 1)}, "ack floor went back 0 1"},
		{"concurrent floors", workers, []*Op{op(history.ConsumerInfo, "", 2), op(history.ConsumerInfo, "", 1, early)}, ""},
		{"kept", Stream{Pull: true, Drained: true, Final: onlySecond}, []*Op{op(ack, "", 1), op(ack, "", 2)}, "finished job kept 1"},
		{"floor", Stream{Drained: true}, []*Op{op(put, "a", 1), op(history.ConsumerInfo, "", 1), op(ack, "", 1)}, "ack floor ahead 0 1"},
		{"dropped", Stream{Drained: true}, []*Op{op(put, "a", 1), op(put, "a", 2), op(ack, "", 2)}, "lost job 0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			for i, o := range c.ops {
				o.Call, o.Return = o.Call+int64(10*i), o.Return+int64(10*i+5)
			}
			got := ""
			for _, f := range Find(c.ops, c.stream) {
				got += string(f.Class)
				for _, o := range f.Proof {
					got += fmt.Sprint(" ", slices.Index(c.ops, o))
				}
				if alone := Find(f.Proof, c.stream); len(alone) == 0 || alone[0].Class != f.Class {
					t.Errorf("the proof alone gives %v", alone)
				}
			}
			if got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// TestCorrectServerIsNeverAccused runs operations on a model of a stream, hides some of them and blurs the times of the rest.
func TestCorrectServerIsNeverAccused(t *testing.T) {
	kinds := []history.Kind{
		history.Publish, history.Publish, history.Publish, history.GetLast, history.GetLast, history.Info, history.Purge, history.DeleteMsg,
		history.ResetStream,
	}
	rapid.Check(t, func(t *rapid.T) {
		state, retention := &history.Final{}, Retention(rapid.IntRange(0, 2).Draw(t, "retention"))
		remove := func(gone func(history.Message) bool) { state.Messages = slices.DeleteFunc(state.Messages, gone) }
		var ops []*Op
		for i, kind := range rapid.SliceOfN(rapid.SampledFrom(kinds), 20, 60).Draw(t, "kinds") {
			o, last := op(kind, rapid.SampledFrom([]string{"a", "b"}).Draw(t, "subject"), 0), history.Message{}
			o.Call, o.Return = int64(10*i)-rapid.Int64Range(1, 30).Draw(t, "before"), int64(10*i)+rapid.Int64Range(1, 30).Draw(t, "after")
			for _, m := range state.Messages {
				if m.Subject == o.Subject {
					last = m
				}
			}
			switch kind {
			case history.Publish:
				state.Last++
				o.Seq, o.Value, o.ExpectSubject = state.Last, uint64(i+1), history.Expected{Set: true, Seq: last.Seq}
				remove(func(m history.Message) bool {
					return retention == KeepsLast && m == last || retention == DropsOldest && m.Seq+2 < o.Seq
				})
				state.Messages = append(state.Messages, history.Message{Seq: o.Seq, Subject: o.Subject, Value: o.Value})
			case history.GetLast:
				o.Seq, o.Value = last.Seq, last.Value
			case history.Info:
				o.Subject, o.Seq = "", state.Last
			case history.Purge:
				remove(func(m history.Message) bool { return m.Subject == o.Subject })
			case history.DeleteMsg:
				o.At = last.Seq
				remove(func(m history.Message) bool { return m == last })
			case history.ResetStream:
				*state = history.Final{}
			}
			if kind >= history.Purge || rapid.IntRange(0, 3).Draw(t, "hidden") < 3 {
				ops = append(ops, o)
			}
		}
		for _, f := range Find(ops, Stream{Retention: retention, Final: state}) {
			t.Fatalf("%s: %+v", f.Class, *f.Proof[len(f.Proof)-1])
		}
	})
}
