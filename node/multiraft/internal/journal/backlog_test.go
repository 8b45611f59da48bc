package journal

import (
	"testing"

	"weir/disk/wal"
	"weir/node/event"
)

func TestBacklogCountsTheAppendsUnderWay(t *testing.T) {
	s := &stage{}
	j := New(&s.step, s, 1e9)
	mebibyte := []wal.Entry{{Data: make([]byte, 1<<20)}}

	var out event.Outputs
	for !j.Backlogged() && len(out.Storage) < 1000 {
		j.Append(wal.Write{Group: 2, Entries: mebibyte})
		j.Flush(&out, false)
	}
	if len(out.Storage) != 128 {
		t.Fatalf("backlogged at %d MiB, want 128", len(out.Storage))
	}

	if j.Persisted(&event.Completion{Ticket: out.Storage[0].Ticket}); j.Backlogged() {
		t.Error("still backlogged after an append has completed")
	}
}
