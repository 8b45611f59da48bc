package search_test

import (
	"math"
	"testing"

	"pgregory.net/rapid"

	"weir/linearizability/history"
	"weir/linearizability/internal/search"
)

// These histories are too long for the plain search, and long enough to return to several checkpoints in a row.
func TestSegmentsDoNotChangeTheVerdictOnLongerHistories(t *testing.T) {
	verdicts := map[bool]int{}
	rapid.Check(t, func(t *rapid.T) {
		for range 5 {
			s, records := drawHistoryOf(t, 40)
			if rapid.Bool().Draw(t, "spoiled") {
				spoil(t, records)
			}
			resolved := history.ResolveShared(history.Pointers(records), &history.Final{Last: math.MaxUint64}, false)

			p := search.Problem{Records: resolved, Limits: s.limits, LastSeq: math.MaxUint64, Steps: math.MaxInt, Bytes: math.MaxInt}
			whole := search.Run(p).Found
			p.PieceLength, p.SegmentLength = rapid.IntRange(1, 3).Draw(t, "piece"), rapid.IntRange(1, 8).Draw(t, "segment")
			if segmented := search.Run(p).Found; segmented != whole {
				t.Fatalf("in segments: %v, as a whole: %v\n%s", segmented, whole, listing(p.Limits, records))
			}
			verdicts[whole]++
		}
	})
	if !t.Failed() && 20*min(verdicts[true], verdicts[false]) < verdicts[true]+verdicts[false] {
		t.Errorf("one verdict is rare: %v", verdicts)
	}
}

// bucketHistory has puts and gets on ten keys, and ends with an info that counts a number of messages. Every seventh operation overlaps the
// next ones. Of every fifty, one put has had no effect and no answer.
func bucketHistory(operations int, counted uint64) (records []*history.Record) {
	var last uint64
	values := map[string]history.Record{}
	for i := range operations {
		r := history.Record{
			ID: uint64(i + 1), Kind: history.Publish, Subject: string(rune('a' + i/3%10)),
			Call: int64(10 * i), Return: int64(10*i + 5), Outcome: history.OK,
		}
		if i%7 == 0 {
			r.Return += 20
		}
		switch {
		case i%50 == 49:
			r.Outcome, r.Return = history.Unknown, history.Never
		case i%3 == 2:
			r.Kind, r.Seq, r.Value = history.GetLast, values[r.Subject].Seq, values[r.Subject].ID
		default:
			last++
			r.Seq = last
			values[r.Subject] = r
		}
		records = append(records, &r)
	}

	end := int64(10*operations + 100)
	return append(records, &history.Record{
		ID: uint64(operations + 1), Kind: history.Info, Call: end, Return: end, Outcome: history.OK,
		Seq: last, First: history.NotRecorded, Messages: counted,
	})
}

// Without segments, these histories would need more than 30 MiB.
func TestALongHistoryNeedsTheMemoryOfAFewSegments(t *testing.T) {
	const operations = 10_000
	for counted, want := range map[uint64]bool{10: true, 11: false} {
		p := search.Problem{Records: bucketHistory(operations, counted), Steps: 1000 * operations, Bytes: 6 << 20, SegmentLength: 256}
		p.Limits.MaxMsgsPerSubject, p.LastSeq = 1, p.Records[operations].Seq
		s := search.Run(p)
		if s.Found != want || s.Exhausted != "" {
			t.Fatalf("with %d messages: found %v, exhausted %q", counted, s.Found, s.Exhausted)
		}
		if want {
			continue
		}
		if stuck, _ := s.Stuck(); stuck.Kind != history.Info {
			t.Errorf("stuck at operation %d, want the info", stuck.ID)
		}
	}
}
