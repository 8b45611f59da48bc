package multiraft

import (
	"errors"
	"testing"

	"weir/disk/wal"
	"weir/model/meta"
	"weir/node/event"
)

// TestLogWithoutDescriptionIsDamage: a server that treated such a log as absent would recreate the stream and delete its messages.
func TestLogWithoutDescriptionIsDamage(t *testing.T) {
	entry := &meta.Stream{Account: "$G", Name: "S", Group: 16, InitialJSON: []byte(`{"name":"S","subjects":["s"]}`)}
	found := &event.Group{ID: 16, Log: wal.Group{ID: 16, Entries: []wal.Entry{{Index: 1, Term: 1}}}}
	if first, err := initialStateOf(entry, 1, found); !errors.Is(err, wal.ErrCorrupt) {
		t.Errorf("got %+v, %v, want ErrCorrupt", first, err)
	}
	if first, err := initialStateOf(entry, 1, nil); err != nil || first.staleLog || len(first.metadata) == 0 {
		t.Errorf("a new stream begins with %+v, %v", first, err)
	}
}
