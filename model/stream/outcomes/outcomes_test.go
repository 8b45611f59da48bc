package outcomes

import (
	"reflect"
	"strings"
	"testing"
	"unsafe"

	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/fields"
	"weir/model/jsapi"
	"weir/spec/gate"
	_ "weir/spec/testseed"
)

// entry builds the effects of a log entry as a leader and a state machine would.
type entry struct {
	runs    []command.Run
	effects effect.List
	length  uint64
}

// add appends a command with its result. A sender with the Number 0 is none.
func (e *entry) add(from command.Sender, result effect.Effect) {
	if n := len(e.runs); from.Number != 0 && (n == 0 || !e.runs[n-1].Extend(e.length, &from)) {
		e.runs = append(e.runs, command.Run{First: e.length, Count: 1, Sender: from})
	}
	e.effects.Add(effect.Store).Cmd = int32(e.length)
	result.Kind, result.Cmd = effect.Result, int32(e.length)
	*e.effects.Add(effect.Result) = result
	e.length++
}

type failer interface{ Fatal(...any) }

// applyTo notes the entry, whose time is its index.
func (e *entry) applyTo(t failer, table *Table, index uint64) {
	c, err := command.Parse(command.AppendForwarded(nil, e.runs))
	if err != nil {
		t.Fatal(err)
	}
	table.Note(c.Payload, e.effects.Effects, index, int64(index))
}

// fill notes count publishes of one process with the same result, in one entry.
func fill(t failer, table *Table, index uint64, from command.Sender, count uint64, result effect.Effect) {
	var e entry
	for range count {
		e.add(from, result)
		from.Number++
	}
	e.applyTo(t, table, index)
}

func restored(t failer, table *Table) (loaded Table) {
	r := fields.NewReader(table.AppendSection(nil))
	loaded.ReadSection(&r)
	if !r.Done() {
		t.Fatal("the section of a table is malformed")
	}
	return loaded
}

// TestReportsAgreeWithTheLog applies random entries, with restarts and erasures between them, and compares with a list of all results.
func TestReportsAgreeWithTheLog(t *testing.T) {
	type logged struct {
		index  uint64
		result effect.Effect
	}
	rapid.Check(t, func(t *rapid.T) {
		var table Table
		senders := [...]command.Sender{{Server: 1, Boot: 1}, {Server: 2, Boot: 1}, {Server: 2, Boot: 2}}
		log := map[command.Sender]logged{} // Oldest is 0 in the keys
		var seq, loaded uint64
		erased := false

		// The checkpoints up to this entry have no results.
		raisedAt := rapid.Uint64Range(0, 10).Draw(t, "raised")
		entries := rapid.Uint64Range(1, 30).Draw(t, "entries")
		for index := uint64(1); index <= entries; index++ {
			var e entry
			for range rapid.IntRange(0, 12).Draw(t, "commands") {
				seq++
				result := rapid.SampledFrom([]effect.Effect{
					{Seq: seq}, {Seq: seq}, {Seq: seq}, {Seq: seq / 2, Duplicate: true}, {Seq: seq, Total: "7"}, {Err: jsapi.NotStored()},
				}).Draw(t, "result")
				who := rapid.IntRange(0, len(senders)).Draw(t, "sender")
				if who == len(senders) {
					e.add(command.Sender{}, result)
					continue
				}

				s := &senders[who]
				s.Number += rapid.Uint64Range(1, 2).Draw(t, "step") // other messages take numbers too
				s.Oldest = min(s.Oldest+rapid.Uint64Range(0, 2).Draw(t, "answered"), s.Number)
				e.add(*s, result)
				log[command.Sender{Server: s.Server, Boot: s.Boot, Number: s.Number}] = logged{index, result}
			}
			e.applyTo(t, &table, index)

			switch event := rapid.IntRange(0, 9).Draw(t, "event"); {
			case event == 0:
				erased = table.Erase(seq) || erased
			case event <= 2 && index <= raisedAt:
				table, loaded = Table{}, index
			case event <= 2:
				table, loaded = restored(t, &table), index
			}
		}

		for i, s := range senders {
			report := table.Report(s.Server, s.Boot, s.Oldest, loaded, entries)
			if i == 0 && !erased && report.Forgotten != 0 {
				t.Fatalf("the restart of another server has cost the results up to %d", report.Forgotten)
			}
			for number := s.Oldest; number <= s.Number+1; number++ {
				want, inLog := log[command.Sender{Server: s.Server, Boot: s.Boot, Number: number}]
				got, found := report.Find(number)
				covered := want.index > report.CompleteAfter || want.index > raisedAt && number > report.Forgotten
				if found && !inLog || inLog && covered && !found {
					t.Fatalf("number %d: found is %t, but its entry is %d and the report is %+v", number, found, want.index, report)
				}
				w := want.result
				if found && (got.Seq != w.Seq || got.Duplicate != w.Duplicate || got.Total != w.Total || !reflect.DeepEqual(got.Err, w.Err)) {
					t.Fatalf("number %d: got %+v, want %+v", number, got, w)
				}
			}
		}
	})
}

var (
	first     = command.Sender{Server: 1, Boot: 1, Number: 1, Oldest: 1}
	increment = effect.Effect{Seq: 1, Total: "1000000"}
)

func TestBoundsCostOnlyTheSenderThatReachesThem(t *testing.T) {
	gate.Only(t, "builds a large state")

	if size := unsafe.Sizeof(Result{}); size > resultBytes {
		t.Errorf("a result takes %d bytes", size)
	}

	long := jsapi.CodeStreamWrongLastMsgID.With(strings.Repeat("x", 60_000))
	for _, c := range []struct {
		result effect.Effect
		fit    uint64
	}{
		{increment, ResultsMax},
		{effect.Effect{Err: long}, bytesMax / uint64(resultBytes+len(long.Description))},
	} {
		var table Table
		fill(t, &table, 1, command.Sender{Server: 2, Boot: 1, Number: 1, Oldest: 1}, 1, increment)
		from := first
		for ; from.Number <= c.fit; from.Number += min(1024, c.fit+1-from.Number) {
			fill(t, &table, 2, from, min(1024, c.fit+1-from.Number), c.result)
		}
		if r := table.Report(1, 1, 1, 0, 2); uint64(len(r.Results)) != c.fit || r.Forgotten != 0 || r.CompleteAfter != 0 {
			t.Errorf("at the bound, %d results are complete after number %d and index %d", len(r.Results), r.Forgotten, r.CompleteAfter)
		}

		fill(t, &table, 3, from, 1, c.result)
		if r := table.Report(1, 1, 1, 0, 3); uint64(len(r.Results)) != c.fit || r.Forgotten != 1 || r.CompleteAfter != 3 {
			t.Errorf("beyond the bound, %d results are complete after number %d and index %d", len(r.Results), r.Forgotten, r.CompleteAfter)
		}
		if r := table.Report(2, 1, 1, 0, 3); len(r.Results) != 1 || r.Forgotten != 0 || r.CompleteAfter != 0 {
			t.Errorf("the report for another sender is %+v", r)
		}
	}
}

func TestRestartsOfASenderLeaveABoundedTrace(t *testing.T) {
	var table Table
	from := first
	for ; from.Boot <= bootsMax+2; from.Boot++ {
		fill(t, &table, from.Boot, from, 3, increment)
	}

	previous, running := table.Report(1, from.Boot-2, 1, 0, 9), table.Report(1, from.Boot-1, 1, 0, 9)
	if len(table.senders) != bootsMax || len(previous.Results) != 0 || previous.Forgotten != 3 {
		t.Errorf("%d processes are known, and the report for the last but one is %+v", len(table.senders), previous)
	}
	if len(running.Results) != 3 || running.Forgotten != 0 || running.CompleteAfter != 0 {
		t.Errorf("the report for the running process is %+v", running)
	}
}

// A busy stream saves only the results that are under way, and a stream at rest does not keep those of its last burst.
func TestResultsTakeRoomOnlyWhileTheyAreNeeded(t *testing.T) {
	const pipeline = 4000
	var table Table
	from := first
	for index := uint64(1); index <= 200; index++ {
		fill(t, &table, index, from, 500, increment)
		from.Number += 500
		from.Oldest = max(from.Number, pipeline) - pipeline + 1
	}
	if size := len(table.AppendSection(nil)); size > 16*pipeline {
		t.Errorf("with %d increments under way, the section has %d bytes", pipeline, size)
	}

	table = restored(t, &table)
	due := table.Deadline()
	if due != 200+idleNanos || table.Expire(due-1) || !table.Expire(due) {
		t.Fatalf("the results do not expire at their deadline %d", due)
	}
	if s := &table.senders[0]; cap(s.list) > spareResults || s.forgotten != from.Number-1 || table.Deadline() != 0 {
		t.Errorf("afterwards there is room for %d results, and those up to %d are forgotten", cap(s.list), s.forgotten)
	}

	fill(t, &table, 201, from, 100, increment)
	if table.Deadline() != 0 {
		t.Error("a few results would wake an idle stream")
	}
}

func TestErasureLeavesNoTotalAndNoID(t *testing.T) {
	for _, result := range []effect.Effect{{Seq: 5, Total: "314159"}, {Err: jsapi.CodeStreamWrongLastMsgID.With("314159")}} {
		var table Table
		fill(t, &table, 1, first, 1, result)
		fill(t, &table, 2, command.Sender{Server: 1, Boot: 1, Number: 2, Oldest: 1}, 1, effect.Effect{Seq: 6, Total: "7"})
		table.Erase(5)

		report := table.Report(1, 1, 1, 0, 2)
		if strings.Contains(string(table.AppendSection(nil)), "314159") || len(report.Results) != 1 || report.Forgotten != 1 {
			t.Errorf("after the erasure, the report is %+v", report)
		}
	}
}

func TestNotingAllocatesNothing(t *testing.T) {
	var table Table
	runs := []command.Run{{Count: 1, Sender: first}}
	effects := []effect.Effect{{Kind: effect.Result, Seq: 1, Duplicate: true}}
	var encoded []byte
	allocations := testing.AllocsPerRun(1000, func() {
		runs[0].Number++
		runs[0].Oldest++
		encoded = command.AppendForwarded(encoded[:0], runs)
		table.Note(encoded[2:], effects, 1, 1)
	})
	if allocations != 0 || len(table.senders[0].results()) != 1 {
		t.Errorf("%v allocations each, and %d results are left", allocations, len(table.senders[0].results()))
	}
}

func TestTruncatedSectionIsRefused(t *testing.T) {
	var table Table
	fill(t, &table, 1, first, 2, effect.Effect{Total: "7", Err: jsapi.NotStored()})
	section := table.AppendSection(nil)
	for length := range len(section) {
		r := fields.NewReader(section[:length])
		if new(Table).ReadSection(&r); r.Done() {
			t.Errorf("the first %d of %d bytes pass for a section", length, len(section))
		}
	}
}
