package search_test

import (
	"cmp"
	"fmt"
	"math"
	"testing"

	"github.com/anishathalye/porcupine"
	"pgregory.net/rapid"

	"weir/linearizability/check"
	"weir/linearizability/history"
	"weir/linearizability/internal/search"
	"weir/linearizability/models"
	_ "weir/spec/testseed"
)

// rounds repeats a property, because a case takes microseconds, and a mistake in the pruning may show in one of a thousand.
const rounds = 30

// plainSearch gives Porcupine the whole history and the bare model.
func plainSearch(p search.Problem) bool {
	type progress struct {
		*models.State
		placed uint64 // one bit for each operation
	}
	var ops []porcupine.Operation
	for i, r := range p.Records {
		ops = append(ops, porcupine.Operation{Input: i, Call: r.Call, Return: r.Return})
	}
	return porcupine.CheckOperations(porcupine.Model{
		Init: func() any { return progress{State: models.NewState(p.Limits)} },
		Step: func(state, input, _ any) (bool, any) {
			s, r, now := state.(progress), p.Records[input.(int)], history.Never
			for i, other := range p.Records {
				if s.placed>>i&1 == 0 {
					now = min(now, other.Return)
				}
			}
			next := s.StepAt(r, now)
			return next != nil || r.Optional(), progress{cmp.Or(next, s.State), s.placed | 1<<input.(int)}
		},
		Equal: func(a, b any) bool { return a.(progress).Equal(b.(progress).State) },
		Hash:  func(state any) uint64 { return state.(progress).Hash() },
	}, ops)
}

// spoil changes an answer or its time, which may or may not make the history wrong.
func spoil(t *rapid.T, records []history.Record) {
	r := &records[len(records)-1-rapid.IntRange(0, len(records)-1).Draw(t, "spoiled")]
	other := rapid.SampledFrom(records).Draw(t, "other")
	switch {
	case r.Outcome == history.Unknown:
		r.Call = other.Call
	case rapid.Bool().Draw(t, "moved"):
		r.Call, r.Return = other.Call, other.Call+5
	case r.Kind == history.Info || r.Kind == history.Purge:
		r.Messages ^= 1
	case r.Reads() && other.Stored():
		r.Seq, r.Value = other.Seq, other.ID
	case r.Reads() || r.Observed:
		r.Seq, r.Value = 0, 0
	}
}

func listing(limits models.Limits, records []history.Record) string {
	text := fmt.Sprintf("%+v", limits)
	for _, r := range records {
		text += fmt.Sprintf("\n%d to %d: %s", r.Call, r.Return, models.Describe(&r))
	}
	return text
}

func TestPruningPiecesAndSegmentsDoNotChangeTheVerdict(t *testing.T) {
	verdicts := map[bool]int{}
	rapid.Check(t, func(t *rapid.T) {
		for range rounds {
			s, records := drawHistory(t)
			spoil(t, records)
			records = history.Resolve(records, &history.Final{Last: math.MaxUint64}, false)

			p := search.Problem{Limits: s.limits, LastSeq: math.MaxUint64, Steps: math.MaxInt, Bytes: math.MaxInt}
			p.Limits.StaysExpired = p.Limits.ExpiresOutOfOrder && rapid.Bool().Draw(t, "stays expired")
			p.PieceLength, p.SegmentLength = rapid.IntRange(0, 4).Draw(t, "piece"), rapid.IntRange(0, 4).Draw(t, "segment")
			for i := range records {
				p.Records = append(p.Records, &records[i])
			}
			plain := plainSearch(p)
			if pruned := search.Run(p).Found; pruned != plain {
				t.Fatalf("pruned: %v, plain: %v\n%s", pruned, plain, listing(p.Limits, records))
			}
			verdicts[plain]++
		}
	})
	if !t.Failed() && 20*min(verdicts[true], verdicts[false]) < verdicts[true]+verdicts[false] {
		t.Errorf("one verdict is rare: %v", verdicts)
	}
}

func TestHistoriesOfACorrectServerAreLinearizable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		for range rounds {
			s, records := drawHistory(t)
			final := &history.Final{Last: s.last}
			for _, m := range s.messages {
				final.Messages = append(final.Messages, history.Message{Seq: m.Seq, Subject: m.Subject, Value: m.ID})
			}

			l := s.limits
			rules := &check.Rules{
				MaxMsgs: l.MaxMsgs, MaxMsgsPerSubject: l.MaxMsgsPerSubject, MaxAge: l.MaxAge, MaxBytes: l.MaxBytes,
				ExpiresOutOfOrder: l.ExpiresOutOfOrder, Complete: rapid.Bool().Draw(t, "complete"),
			}
			for _, v := range check.SearchOrder(records, final, rules, check.StepsMax) {
				t.Fatalf("%s, with the read-back %v\n%s", v.Detail, final, listing(l, records))
			}
			for _, final := range []*history.Final{final, nil} {
				if result := check.Decide(records, final, rules, check.Options{}); result.Verdict != check.Linearizable {
					for _, v := range result.Violations {
						t.Log(v.Class, v.Detail)
					}
					t.Fatalf("%v, with the read-back %v\n%s", result, final, listing(l, records))
				}
			}
		}
	})
}
