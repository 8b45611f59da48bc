package sim_test

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"weir/linearizability/check"
	"weir/linearizability/history"
	"weir/linearizability/historyfile"
	"weir/linearizability/models"
	"weir/sim"
	"weir/sim/plan"
	"weir/sim/verdict"
	"weir/spec/gate"
	_ "weir/spec/testseed"
)

// forgery replaces one operation of a history.
type forgery struct {
	stream *historyfile.Stream
	record history.Record
}

func (f forgery) decide() check.Result {
	var records []history.Record
	for _, op := range f.stream.Ops {
		if op.ID == f.record.ID {
			records = append(records, f.record)
		} else {
			records = append(records, op.Record)
		}
	}
	return check.Decide(records, f.stream.Final, &f.stream.Rules, check.Options{})
}

// forge adds the answers to a history that no order can explain, by their kind. It argues without the model.
func forge(s *historyfile.Stream, forgeries map[string][]forgery) {
	written, lasting, named := map[uint64]history.Record{}, map[uint64]bool{}, map[uint64]bool{}
	previous, deletedAt := map[uint64]history.Record{}, map[uint64]int64{}
	latest := map[string]history.Record{}
	for _, m := range s.Final.Messages {
		lasting[m.Seq] = true
	}
	for _, op := range s.Ops {
		if op.Stored() {
			written[op.Seq], previous[op.Seq], latest[op.Subject] = op.Record, latest[op.Subject], op.Record
		}
		if op.Kind == history.DeleteMsg {
			named[op.At] = true
			if op.Outcome == history.OK {
				deletedAt[op.At] = op.Return
			}
		}
	}

	for _, op := range s.Ops {
		add := func(kind string, impossible bool, seq, value, messages uint64) {
			if impossible && op.Outcome == history.OK {
				r := op.Record
				r.Seq, r.Value, r.Messages = seq, value, messages
				forgeries[kind] = append(forgeries[kind], forgery{s, r})
			}
		}
		w, older := written[op.Seq], previous[op.Seq]
		storedBefore := w.ID != 0 && w.Return < op.Call
		thereAllAlong := storedBefore && lasting[op.Seq] && op.Return < s.Rules.ReadBackAt

		switch op.Kind {
		case history.GetLast:
			// Only a delete removes a message before an older one of its subject.
			add("stale get", storedBefore && older.ID != 0 && older.Seq < op.Seq && !named[op.Seq], older.Seq, older.ID, 0)
			add("key not found", thereAllAlong, 0, 0, 0)
		case history.GetSeq:
			add("sequence not found", thereAllAlong, 0, 0, 0)
			add("deleted message found", deletedAt[op.At] != 0 && deletedAt[op.At] < op.Call, op.At, written[op.At].ID, 0)
		case history.Info:
			add("info counts more than its range", true, op.Seq, 0, op.Seq+2-op.First)
			add("info counts nothing", op.Messages > 0, op.Seq, 0, 0)
		case history.Purge:
			add("purge counts more than is gone", true, 0, 0, s.Final.Last-uint64(len(lasting))+1)
		}
	}
}

// savedHistories runs a plan, and passes its histories through a file.
func savedHistories(t *testing.T, p *plan.Plan) []*historyfile.Stream {
	var file bytes.Buffer
	if err := historyfile.Write(&file, verdict.Files(p, sim.Run(p, sim.Options{}).Seen)); err != nil {
		t.Fatal(err)
	}
	streams, err := historyfile.Read(&file)
	if err != nil {
		t.Fatal(err)
	}
	return streams
}

func TestAFalsifiedAnswerIsRejected(t *testing.T) {
	gate.Only(t, "simulates several seeds")

	const kinds, leastSeeds, mostSeeds = 7, 6, 100
	forgeries := map[string][]forgery{}
	for seed := uint64(0); seed < leastSeeds || len(forgeries) < kinds; seed++ {
		if seed == mostSeeds {
			t.Fatalf("only %d kinds of answers can be falsified", len(forgeries))
		}
		p := plan.Generate(seed, plan.Options{Nodes: 1})
		if len(p.Ops) == 0 {
			continue
		}
		for _, s := range savedHistories(t, p) {
			if result, _ := s.Decide(check.Options{}); result.Verdict != check.Linearizable {
				t.Fatalf("seed %d, %s: %v", seed, s.Rules.Name, result)
			}
			if s.Final != nil && !s.Rules.ExpiresOutOfOrder {
				forge(s, forgeries)
			}
		}
	}

	rapid.Check(t, func(t *rapid.T) {
		kind := rapid.SampledFrom(slices.Sorted(maps.Keys(forgeries))).Draw(t, "kind")
		f := forgeries[kind][rapid.IntRange(0, len(forgeries[kind])-1).Draw(t, "answer")]
		if result := f.decide(); result.Verdict != check.Violated {
			t.Fatalf("%s: %v", models.Describe(&f.record), result)
		}
	})
}

func TestTheHistoriesOfScenariosAreSearched(t *testing.T) {
	gate.Only(t, "simulates several seeds")

	// One scenario has servers of its own, and the other uses those of the plan.
	for _, name := range []string{"rescue", "handovers"} {
		p := plan.Generate(0, plan.Options{Nodes: 3, Scenario: name})
		result := sim.Run(p, sim.Options{})
		if result.Class() != "" {
			t.Fatalf("%s: %s", name, result.Findings[0].Detail)
		}

		for _, s := range result.Seen.Recorded {
			if i := slices.IndexFunc(s.Records, func(r history.Record) bool { return r.Stored() }); i >= 0 {
				s.Records[i].Seq++
			}
		}
		if len(verdict.Scenarios(p, result.Seen)) == 0 {
			t.Errorf("%s: a wrong acknowledgement passes", name)
		}
	}
}
