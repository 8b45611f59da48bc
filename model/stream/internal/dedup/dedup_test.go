package dedup

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"weir/model/stream/internal/section"
	_ "weir/spec/testseed"
)

func TestWindowAgreesWithMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const window = 1000
		table := New(section.NewDirty())
		table.SetDuration(window, 0)
		naive := make(map[string]record)
		now := int64(0)
		for seq := uint64(1); seq < 400; seq++ {
			now += rapid.SampledFrom([]int64{0, 1, 5, 5, 700}).Draw(t, "time")
			for range rapid.SampledFrom([]int{1, 1, 1, 300}).Draw(t, "burst") {
				id := fmt.Sprintf("id%d", (now*7+int64(seq))%997)
				entry := record{Identity: ByID([]byte(id)), seq: seq, time: now}
				old, known := naive[id]
				known = known && now-old.time < window
				got, found := table.Find(entry.Identity, now)
				if found != known || found && got != old.seq {
					t.Fatalf("id %s at %d: found %v at %d, the map says %v at %d", id, now, found, got, known, old.seq)
				}
				if !known {
					table.Insert(entry.Identity, seq, now)
					naive[id] = entry
				}
				seq++
			}
			if rapid.IntRange(0, 5).Draw(t, "tick") == 0 {
				table.Evict(now, 4096)
			}
		}
		table.Evict(now+window, EntriesMax)
		if table.Len() != 0 || len(table.index) != 0 || table.chunks != nil || table.sum != 0 {
			t.Fatalf("%d entries, %d keys, sum %#x are left of an expired table", table.Len(), len(table.index), table.sum)
		}
	})
}
