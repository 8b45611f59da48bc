package judge_test

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/judge"
	"weir/cmd/internal/servertest/record"
	"weir/linearizability/check"
	"weir/linearizability/history"
	"weir/linearizability/historyfile"
	"weir/linearizability/witness"
)

// Revision 2 has no known writer. Only a search sees that it cannot be a revision of the key "a".
func TestKeysAreSearchedBeyondTheBudget(t *testing.T) {
	decide := func(expected uint64, everyOpinion bool) *judge.Verdict {
		log := record.NewLog()
		log.Configure(&jetstream.StreamConfig{Name: "S", MaxMsgsPerSubject: 1})
		update := history.Record{Subject: "a", ExpectSubject: history.Expected{Set: true, Seq: expected}}
		for i, r := range []history.Record{{Subject: "a"}, {Subject: "b"}, {Subject: "b"}, update} {
			r.Kind, r.Stream, r.Outcome = history.Publish, "S", history.OK
			r.ID, r.Seq, r.Call, r.Return = uint64(i+1), uint64(i+1), int64(10*i), int64(10*i+5)
			if r.Seq == 2 {
				r.Outcome, r.Seq, r.Return = history.Unknown, 0, history.Never
			}
			log.Add(&record.Op{Op: witness.Op{Record: r}})
		}
		left := []history.Message{{Seq: 3, Subject: "b", Value: 3}, {Seq: 4, Subject: "a", Value: 4}}
		final := &record.Final{Count: 2, Final: history.Final{Last: 4, Messages: left}}
		return judge.Decide(judge.Evidence{Log: log, Finals: map[string]*record.Final{"S": final}, SearchBytes: 1, EveryOpinion: everyOpinion})
	}

	if v := decide(2, true); len(v.Violations) != 1 || len(v.Undecided()) != 0 {
		t.Errorf("a wrong update: violations %q, undecided %q", v.Paragraphs(), v.Undecided())
	}
	for name, v := range map[string]*judge.Verdict{"a right update": decide(1, true), "no search of keys": decide(2, false)} {
		if open := v.Undecided(); len(v.Violations) != 0 || len(open) != 1 || !strings.HasPrefix(open[0], "S: undecided, because") {
			t.Errorf("%s: violations %q, undecided %q", name, v.Paragraphs(), open)
		}
	}
}

func TestAStreamThatIsKnownToBeUnsearchableLeavesNoGap(t *testing.T) {
	interest := func(name string) *historyfile.Stream {
		return &historyfile.Stream{Retention: historyfile.Interest, Rules: check.Rules{Name: name}}
	}
	v := judge.DecideSaved([]*historyfile.Stream{interest("KNOWN"), interest("OTHER")})
	if gaps := v.Gaps("KNOWN"); len(gaps) != 1 || !strings.Contains(gaps[0], "OTHER") {
		t.Errorf("got %q, want a gap only for OTHER", gaps)
	}
}
