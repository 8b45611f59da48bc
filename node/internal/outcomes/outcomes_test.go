package outcomes

import (
	"testing"

	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/spec/ident"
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

func (e *entry) applyTo(t interface{ Fatal(...any) }, table *Table, index uint64) {
	c, err := command.Parse(command.AppendForwarded(nil, e.runs))
	if err != nil {
		t.Fatal(err)
	}
	e.effects.Forwarded = c.Payload
	table.Applied(index, &e.effects)
}

// TestReportsAgreeWithTheLog applies random entries, of which a snapshot may skip some, and compares with a list of all results.
func TestReportsAgreeWithTheLog(t *testing.T) {
	type logged struct {
		index  uint64
		result effect.Effect
	}
	rapid.Check(t, func(t *rapid.T) {
		var table Table
		senders := [...]command.Sender{{Server: 1, Boot: 1}, {Server: 2, Boot: 1}}
		log := map[command.Sender]logged{} // Oldest is 0 in the keys
		seq := uint64(0)

		entries := rapid.Uint64Range(1, 30).Draw(t, "entries")
		for index := uint64(1); index <= entries; index++ {
			var e entry
			for range rapid.IntRange(0, 12).Draw(t, "commands") {
				seq++
				result := rapid.SampledFrom([]effect.Effect{
					{Seq: seq}, {Seq: seq}, {Seq: seq}, {Seq: seq, Duplicate: true}, {Seq: seq, Total: "7"}, {Err: jsapi.NotStored()},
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
			if rapid.IntRange(0, 9).Draw(t, "skipped") > 0 {
				e.applyTo(t, &table, index)
			}
		}
		table.Reach(entries)

		for _, s := range senders {
			report := table.Report(s.Server, s.Boot, s.Oldest)
			for number := s.Oldest; number <= s.Number+1; number++ {
				want, inLog := log[command.Sender{Server: s.Server, Boot: s.Boot, Number: number}]
				got, found := report.Find(number)
				if found != (inLog && want.index > report.CompleteAfter) {
					t.Fatalf("number %d: found is %t, but its entry is %d and the report complete after %d", number, found, want.index, report.CompleteAfter)
				}
				w := want.result
				if found && (got.Seq != w.Seq || got.Duplicate != w.Duplicate || got.Total != w.Total || got.Err != w.Err) {
					t.Fatalf("number %d: got %+v, want %+v", number, got, w)
				}
			}
		}
	})
}

func TestReportSaysWhatWasForgotten(t *testing.T) {
	const server = ident.Server(1)
	var table Table
	for number := uint64(1); number <= ResultsMax+1; number++ {
		var e entry
		e.add(command.Sender{Server: server, Boot: 1, Number: number, Oldest: 1}, effect.Effect{Seq: 1, Duplicate: true})
		e.applyTo(t, &table, number)
	}
	if report := table.Report(server, 1, 1); len(report.Results) != ResultsMax/2 || report.CompleteAfter != ResultsMax/2+1 {
		t.Errorf("beyond the bound, %d results are complete after %d", len(report.Results), report.CompleteAfter)
	}

	var e entry
	e.add(command.Sender{Server: server, Boot: 2, Number: 1, Oldest: 1}, effect.Effect{Seq: 2})
	e.applyTo(t, &table, ResultsMax+2)
	if report := table.Report(server, 1, 1); len(report.Results) != 0 || report.CompleteAfter != ResultsMax+1 {
		t.Errorf("after a restart of the sender, %d results are complete after %d", len(report.Results), report.CompleteAfter)
	}
}
