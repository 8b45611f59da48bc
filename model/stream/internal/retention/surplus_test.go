package retention

import (
	"strconv"
	"testing"

	"weir/model/jsapi"
	"weir/model/stream/internal/index"
)

// TestNewSubjectLimitReadsTheRowsOnce lowers the limit of subjects whose messages are partly listed and partly tallied.
func TestNewSubjectLimitReadsTheRowsOnce(t *testing.T) {
	const subjects, each, chunks = 500, 300, 3
	for _, limit := range []uint64{1, each / 2, each - 1} {
		f := newFixture(jsapi.StreamConfig{}, "rrr")
		for i := range subjects * each {
			f.store(strconv.Itoa(i%subjects), index.Attrs{})
		}
		before := f.index.Searches()
		s := newSurplus(f.index, limit, f.totalLimits(f.config))
		for done := false; !done; {
			done = s.step(100)
		}
		if searches := f.index.Searches() - before; searches > chunks {
			t.Errorf("limit %d: %d searches of %d chunks", limit, searches, chunks)
		}
		rare, frequent := 3-min(3, limit), subjects*(each-limit)
		if got := s.all(); got.Len() != rare+frequent || got.CountRange(1, rare) != rare || got.CountRange(4, 3+frequent) != frequent {
			t.Errorf("limit %d: the %d messages that were found are not the oldest %d", limit, got.Len(), rare+frequent)
		}
	}
}
