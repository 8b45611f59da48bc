package search_test

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"weir/linearizability/check"
	"weir/linearizability/history"
)

// The rules of package check may object to such a history, for example to a value without a publish. The search must not.
func TestOmittedPublishesAndUndeclaredTTLsPassTheSearch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		for range rounds {
			s, records := drawHistory(t)
			final := &history.Final{Last: s.last}
			for _, m := range s.messages {
				final.Messages = append(final.Messages, history.Message{Seq: m.Seq, Subject: m.Subject, Value: m.ID})
			}

			// Without enough unanswered publishes, the history would not be searched at all.
			for i, r := range records {
				kept := slices.ContainsFunc(s.messages, func(m history.Record) bool { return m.ID == r.ID })
				if r.Kind == history.Publish && !kept && rapid.Bool().Draw(t, "omitted") {
					subject := rapid.SampledFrom([]string{"a", "b"}).Draw(t, "subject")
					records[i] = history.Record{ID: r.ID + 100, Kind: history.Publish, Subject: subject, Call: r.Call, Return: history.Never}
				}
			}

			l := s.limits
			rules := &check.Rules{MaxMsgs: l.MaxMsgs, MaxMsgsPerSubject: l.MaxMsgsPerSubject, Vanishes: l.MaxAge > 0 || l.MaxBytes > 0}
			rules.ExpiresOutOfOrder = s.expiredBeforeOlder
			if rapid.Bool().Draw(t, "declared") {
				rules.MaxAge, rules.MaxBytes, rules.ExpiresOutOfOrder = l.MaxAge, l.MaxBytes, l.ExpiresOutOfOrder
			}
			for _, v := range check.Check(records, final, rules) {
				if v.Class == check.NoOrder {
					t.Fatalf("%s, with the read-back %v\n%s", v.Detail, final, listing(l, records))
				}
			}
		}
	})
}
