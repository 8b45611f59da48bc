package features

import (
	"strconv"
	"strings"
)

// Gathered is a message that a stream has of one of its sources: the source and the sequence there.
type Gathered struct {
	Stream    string
	OriginSeq uint64
}

// OriginOf reads the field Nats-Stream-Source.
func OriginOf(field string) (origin Gathered) {
	if parts := strings.Fields(field); len(parts) >= 2 {
		origin.Stream = parts[0]
		origin.OriginSeq, _ = strconv.ParseUint(parts[1], 10, 64)
	}
	return origin
}
