package recorder

import (
	"slices"
	"strings"

	"weir/linearizability/history"
	"weir/model/jsapi"
)

// shortenReplacedValues lets a replaced value of a bucket leave when the last value of its key may expire, because that takes the key's
// history along. The model knows only a TTL for each message, so the replaced value gets the TTL that ends at the same time.
func (x *resolver) shortenReplacedValues() {
	if !strings.HasPrefix(x.name, jsapi.KeyValuePrefix) || x.Counts.MaxMsgsPerSubject == 1 && len(x.counts) == 1 {
		return
	}

	var all []uint64
	byKey := map[string][]uint64{}
	for seq := uint64(1); seq <= x.last; seq++ {
		if writer, found := x.writers[seq]; found && strings.HasPrefix(x.Records[writer].Subject, "$KV.") {
			key := x.Records[writer].Subject
			all, byKey[key] = append(all, seq), append(byKey[key], seq)
		}
	}

	for _, seq := range all {
		replaced := &x.Records[x.writers[seq]]
		values := byKey[replaced.Subject]
		storedBefore, _ := slices.BinarySearch(values, x.RemovedAfter[seq]+1)
		if storedBefore == 0 || values[storedBefore-1] <= seq {
			continue // it has stayed, or has left as the last value
		}

		last := &x.Records[x.writers[values[storedBefore-1]]]
		if last.TTL == 0 || last.TTL >= history.Never-last.Call {
			continue
		}
		ttl := max(last.Call-last.ClockError+last.TTL-(replaced.Call-replaced.ClockError), anyTime)
		if replaced.TTL == 0 || ttl < replaced.TTL {
			replaced.TTL = ttl
		}
	}
}
