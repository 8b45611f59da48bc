package check

import (
	"slices"

	"weir/linearizability/history"
	"weir/linearizability/models"
)

// DeliveriesUnchecked is in Result.Unchecked if the verdict is that of the history without its deliveries.
const DeliveriesUnchecked = "the deliveries, because the search used up its budget with them; record a shorter history"

// Further clauses for Result.Unchecked.
const (
	totalsUnchecked = "the total of a counter after an addition that reported none, because the search used up its budget with them; " +
		"record fewer additions without a total"
	beginningUnchecked = `whether a watch should have begun with older messages, because its consumer has no "deliver_policy"; add that field`
)

// uncheckedBeyond names what the model has accepted because it had reached a bound.
func uncheckedBeyond(reached models.Bounds) (clauses []string) {
	if reached.Totals {
		clauses = append(clauses, "the total of a counter, because its expiring messages allow too many totals; record the total of each addition")
	}
	if reached.Limits {
		clauses = append(clauses, "whether publishes keep to the stream's limits, because too many messages may or may not have left the stream; "+
			"record reads that show which messages are gone")
	}
	if reached.Pending {
		clauses = append(clauses, "whether a watch reports too few pending messages, because the stream has too many messages to count; "+
			`record "messages" only for the last 16 initial values`)
	}
	return clauses
}

// uncheckedLosses names the limits that excuse any loss in a history, only because the caller has left out an optional field.
func uncheckedLosses(records []*history.Record, final *history.Final, rules *Rules) (notes []string) {
	if final != nil && uint64(len(final.Messages)) == final.Last {
		return nil
	}

	undated := final != nil && rules.ReadBackBy == 0
	if undated && rules.MaxAge > 0 {
		notes = append(notes, `the loss of the oldest messages, because the final state has no "return" time, `+
			"so max_age may have removed them all; add that field")
	}
	expires := func(r *history.Record) bool { return r.TTL != 0 && r.TTL != history.Never }
	if undated && slices.ContainsFunc(records, expires) {
		notes = append(notes, `the loss of messages with a TTL, because the final state has no "return" time; add that field`)
	}
	sizeless := func(r *history.Record) bool { return r.Bytes <= 0 && (r.Stored() || optionalPublish(r)) }
	if rules.MaxBytes > 0 && slices.ContainsFunc(records, sizeless) {
		notes = append(notes, `the loss of messages up to a publish without "bytes", because max_bytes may have removed them; add that field`)
	}
	return notes
}
