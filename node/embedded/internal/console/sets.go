package console

import "hash/crc32"

// streamSets says which streams a Report has counted, so that the counts of several servers can be joined. The servers count different
// streams: when a leader steps down, a server without a replica goes on believing in that leader. If n1 counts A and B, and n2 counts A
// and C, then neither the sum nor the maximum is the right count, 3.
//
// The key names the count. A stream is represented by the checksum of its name, which keeps reports short.
type streamSets map[string][]uint32

// The names of the sets that belong to the counts of a Report.
const (
	unavailableSet = "unavailable"
	unreportedSet  = "unreported"
	unservedSet    = "unserved"
)

// setMax bounds a set. If a server counts more streams, the joined count is a lower bound.
const setMax = 1000

func (sets streamSets) add(set, account, stream string) {
	if len(sets[set]) < setMax {
		sets[set] = append(sets[set], crc32.ChecksumIEEE([]byte(account+" "+stream)))
	}
}

// distinctStreams counts the streams that any of the reports has in a set.
func distinctStreams(reports []*Report, set string) int {
	seen := map[uint32]bool{}
	for _, r := range reports {
		for _, stream := range r.Sets[set] {
			seen[stream] = true
		}
	}
	return len(seen)
}
