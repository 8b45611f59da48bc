package storage

import (
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/wal"
	"weir/node/event"
	"weir/spec/ident"
)

func TestShedLogLeavesTheNextStartLessToRead(t *testing.T) {
	const segmentBytes, appends, group = 16 << 10, 40, 16
	for _, lazy := range []bool{false, true} {
		fs := memfs.New(memfs.Options{})
		s, _, err := Open(fs, "data", Options{Log: wal.Options{SegmentBytes: segmentBytes, Lazy: lazy}})
		must(t, err)
		persist := func(w wal.Write) { must(t, do(t, s, event.Op{Kind: event.Persist, Writes: []wal.Write{w}})) }
		for i := range uint64(appends) {
			persist(wal.Write{Group: group, Entries: []wal.Entry{{Term: 1, Index: i + 1, Data: []byte(strings.Repeat("x", segmentBytes/4))}}})
		}
		persist(wal.Write{Group: group, Compact: appends - 1})
		s.ShedLog()
		must(t, s.Close())
		found, err := wal.Scan(fs, "data/"+logDir, nil)
		must(t, err)
		if len(found.Segments) > 2 || len(found.Groups) != 1 || len(found.Groups[0].Entries) != 1 {
			t.Errorf("lazy %v: a start reads %d segments, and finds %d groups", lazy, len(found.Segments), len(found.Groups))
		}
	}
}

// TestGroupsThatEndAtOnceCostTheLogNothing appends what a start does that replays the creation and deletion of many streams.
func TestGroupsThatEndAtOnceCostTheLogNothing(t *testing.T) {
	const catalog, old, renewed, firstEnded, ended = 1, 16, 17, 18, 200
	create := func(id ident.Group, description string) wal.Write {
		return wal.Write{Group: id, Meta: []byte(description), HasHardState: true, HardState: wal.HardState{Term: 1, Vote: 1}}
	}
	commit := wal.Write{Group: catalog, HasHardState: true, HardState: wal.HardState{Term: 1, Vote: 1, Commit: 1}}

	writes := []wal.Write{create(renewed, "first"), commit, {Group: renewed, Drop: true}, create(renewed, "second")}
	for id := ident.Group(firstEnded); id < firstEnded+ended; id++ {
		if id%2 == 0 { // the others are memory streams
			writes = append(writes, create(id, strings.Repeat("x", 500)))
		}
		writes = append(writes, commit, wal.Write{Group: id, Drop: true})
	}
	writes = append(writes, commit, wal.Write{Group: old, Drop: true})

	fs := memfs.New(memfs.Options{})
	s, _ := open(t, fs)
	first := create(catalog, "catalog")
	first.Entries = entries(1, 1)
	must(t, do(t, s, event.Op{Kind: event.Persist, Writes: []wal.Write{first, create(old, "old")}}))
	before := s.log.Stats()
	must(t, do(t, s, event.Op{Kind: event.Persist, Writes: writes}))
	if after := s.log.Stats(); after.Syncs-before.Syncs != 1 || after.Bytes-before.Bytes > 500 {
		t.Errorf("it took %d syncs and %d bytes", after.Syncs-before.Syncs, after.Bytes-before.Bytes)
	}
	must(t, s.Close())

	s, groups := open(t, fs)
	must(t, s.Close())
	if len(groups) != 2 || groups[0].Log.HardState.Commit != 1 || string(groups[1].Log.Meta) != "second" {
		t.Errorf("recovered %+v", groups)
	}
}
