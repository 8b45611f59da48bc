package index

import (
	"testing"

	"weir/model/jsapi"
	"weir/model/stream/internal/section"
)

func TestSetbacksAreBounded(t *testing.T) {
	x := New(&jsapi.StreamConfig{}, section.NewDirty())
	const ahead = 1_000_000
	for seq := uint64(1); seq <= SetbacksMax+1; seq++ {
		x.Add(seq, []byte("a"), Attrs{Time: ahead})
		x.AddSetback(int64(seq))
	}

	if len(x.timeline) != SetbacksMax || x.RoomForSetback() {
		t.Errorf("the index has %d setbacks", len(x.timeline))
	}
	if got := [...]int64{x.EffectiveTime(1), x.EffectiveTime(2), x.EffectiveTime(3)}; got != [...]int64{2, 2, 3} {
		t.Errorf("the first messages have the effective times %d", got)
	}
	if got := [...]uint64{x.SeqAtTime(100), x.SeqAtTime(ahead - 1), x.SeqAtTime(ahead)}; got != [...]uint64{100, x.Last() + 1, 1} {
		t.Errorf("lookups find %d", got)
	}
}
