package console

import (
	"hash/crc32"
	"slices"
)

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
		sets[set] = append(sets[set], checksum(account, stream))
	}
}

// remove takes the streams that have a leader out of a set, and returns how many those were.
func (sets streamSets) remove(set string, served leaders) int {
	before := len(sets[set])
	if before > 0 {
		sets[set] = slices.DeleteFunc(sets[set], func(stream uint32) bool { return served[stream] != "" })
	}
	return before - len(sets[set])
}

func checksum(account, stream string) uint32 {
	return crc32.ChecksumIEEE([]byte(asJSON(account + " " + stream)))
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
