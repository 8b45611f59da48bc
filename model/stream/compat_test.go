package stream

import (
	"bytes"
	"encoding/json"
	"os"
	"testing"

	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/stream/internal/section"
)

// TestDataOfAnEarlierReleaseIsUnderstood reads logs and checkpoints that together have every kind of section. Loading a checkpoint and
// replaying its log must both lead to the digest that the checkpoint holds. The file must never be regenerated.
func TestDataOfAnEarlierReleaseIsUnderstood(t *testing.T) {
	data, err := os.ReadFile("testdata/version4.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	kinds := map[uint64]bool{}
	for line := range bytes.Lines(data) {
		var stored struct {
			Config   *jsapi.StreamConfig
			Log      [][]byte
			Sections map[uint64][]byte
		}
		if err := json.Unmarshal(line, &stored); err != nil {
			t.Fatal(err)
		}
		o := Options{Account: "A", Name: "S", Config: stored.Config, Incarnation: 16}
		replayed, loaded := New(o), New(o)
		for _, entry := range stored.Log {
			replayed.Apply(replayed.Applied()+1, entry, &effect.List{})
		}
		for id, content := range stored.Sections { // order-free: sections may arrive in any order
			kinds[section.Kind(id)] = true
			if err := loaded.RestoreSection(id, content); err != nil {
				t.Fatal(err)
			}
		}
		if err := loaded.Restored(); err != nil || loaded.Digest() != replayed.Digest() {
			t.Errorf("loaded %#x, %v; replayed %#x", loaded.Digest(), err, replayed.Digest())
		}
	}
	if len(kinds) != 10 {
		t.Errorf("the file has %d kinds of sections, want 10", len(kinds))
	}
}
