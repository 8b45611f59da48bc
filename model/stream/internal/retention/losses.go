package retention

import (
	"weir/model/consumer"
	"weir/model/jsapi"
)

// historyDepth is the most values that a key-value bucket keeps of one key.
const historyDepth = 64

// replacesValues reports whether max_msgs_per_subject keeps the latest values of each subject, so that nobody misses the older ones.
// Otherwise it bounds a backlog, like max_msgs.
func replacesValues(config *jsapi.StreamConfig) bool {
	return config.MaxMsgsPerSubject == 1 || config.Retention == jsapi.LimitsRetention && config.MaxMsgsPerSubject <= historyDepth
}

// keepsOneValue is replacesValues for max_msgs.
func keepsOneValue(config *jsapi.StreamConfig) bool {
	return config.MaxMsgs == 1 && config.Retention == jsapi.LimitsRetention
}

// setEvicting sets consumer.Batch.Evicting and returns its former value, which the caller must put back: a delete marker is stored in the
// middle of an expiry.
func (r *Remover) setEvicting(evicting bool) (before bool) {
	before, r.entry.Evicting = r.entry.Evicting, evicting
	return before
}

// tally follows each removal of which the consumers have been notified.
func (r *Remover) tally(removed uint64) {
	if r.entry.Evicting && r.entry.Queue {
		r.unconsumed.Add(removed-min(removed, r.entry.Tallied), r.entry.Time)
	}
	r.entry.Tallied = 0
}

// Unconsumed counts the messages that were evicted from a work queue or interest stream, and that no consumer counts in its Outcomes.
func (r *Remover) Unconsumed() consumer.Tally { return r.unconsumed }
