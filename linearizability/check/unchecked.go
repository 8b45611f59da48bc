package check

import (
	"slices"

	"weir/linearizability/history"
)

// DeliveriesUnchecked is in Result.Unchecked if the verdict is that of the history without its deliveries.
const DeliveriesUnchecked = "the deliveries were left out, because the search used up its budget with them"

// Clauses for Result.Remarks.
const (
	totalsUnchecked    = "the total of a counter after an addition that reported none, because the search used up its budget with them"
	beginningUnchecked = `whether a watch should have begun with older messages, because its consumer has no "deliver_policy"`
)

// uncheckedLosses names the limits that excuse any loss in a history, only because the caller has left out an optional field.
func uncheckedLosses(records []*history.Record, final *history.Final, rules *Rules) (notes []string) {
	if final != nil && uint64(len(final.Messages)) == final.Last {
		return nil
	}

	undated := final != nil && rules.ReadBackBy == 0
	if undated && rules.MaxAge > 0 {
		notes = append(notes, `the final state was not checked for the loss of its oldest messages, because it has no "return" time, `+
			"so max_age may have removed them all")
	}
	expires := func(r *history.Record) bool { return r.TTL != 0 && r.TTL != history.Never }
	if undated && slices.ContainsFunc(records, expires) {
		notes = append(notes, `the final state was not checked for the loss of messages with a TTL, because it has no "return" time`)
	}
	sizeless := func(r *history.Record) bool { return r.Bytes <= 0 && (r.Stored() || optionalPublish(r)) }
	if rules.MaxBytes > 0 && slices.ContainsFunc(records, sizeless) {
		notes = append(notes, `the loss of messages up to a publish without "bytes" was not checked, because max_bytes may have removed them`)
	}
	return notes
}
