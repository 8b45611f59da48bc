package replica

import (
	"testing"

	"weir/disk/wal"
)

func TestNoEntryIsUnappliedBeforeAReplayEnds(t *testing.T) {
	r, err := New(Config{
		Group: 9, ID: 1, Members: []Member{{ID: 1, Server: 1}}, Machine: &ledger{}, Load: &Load{},
		Replay: &Replay{Index: 2, Term: 1},
		Log:    wal.Group{HardState: wal.HardState{Term: 1, Commit: 2}, Entries: []wal.Entry{{Index: 3, Term: 1}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	if entries := r.Unapplied(); entries != nil {
		t.Errorf("the entries %v do not continue the empty state machine", entries)
	}
}
