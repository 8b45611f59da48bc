package multiraft

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"weir/disk/wal"
	"weir/model/jsapi"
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

// TestLogMeansTheSameWhetherItIsComparedOrDecoded: a trailing space keeps the metadata from matching the catalog.
func TestLogMeansTheSameWhetherItIsComparedOrDecoded(t *testing.T) {
	first, second := []byte(`{"name":"S","max_msgs":1}`), []byte(`{"name":"S","max_msgs":2}`)
	for _, current := range [][]byte{first, second} {
		config, err := jsapi.ParseStreamConfig(current)
		if err != nil {
			t.Fatal(err)
		}
		members := []meta.Replica{{ID: 4, Server: 1}, {ID: 5, Server: 2}}
		entry := &meta.Stream{
			Account: "$G", Name: "S", Group: 16, Config: config, JSON: current, InitialJSON: first, InitialReplicas: members, Replicas: members,
		}
		for _, writer := range []uint64{3, 4, 6} {
			written := encodeMetadata(entry, writer, initialMembers(entry, 1))
			var states []initialState
			for _, metadata := range [][]byte{written, slices.Concat(written, []byte(" "))} {
				found := &event.Group{ID: 16, Log: wal.Group{ID: 16, Meta: metadata}}
				state, err := initialStateOf(entry, 1, found)
				if err != nil || state.config.MaxMsgs != 1 || state.staleLog != (writer != 4) || logIsAhead(entry, 1, found) != (writer > 4) {
					t.Fatalf("log %q of replica %d: got %+v, %v", metadata, writer, state, err)
				}
				state.metadata = bytes.TrimSpace(state.metadata)
				states = append(states, state)
			}
			if diff := cmp.Diff(states[0], states[1], cmp.AllowUnexported(initialState{})); diff != "" {
				t.Errorf("log of replica %d (-compared +decoded):\n%s", writer, diff)
			}
		}
	}
}
