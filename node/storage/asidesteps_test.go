package storage

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"weir/disk/checkpoint"
	"weir/disk/memfs"
	"weir/disk/wal"
	"weir/node/event"
)

func TestGroupThatIsBeingSetAsideStaysWholeInACrash(t *testing.T) {
	asides := []event.Aside{{
		Group: 0x1a, Dir: event.AsideDir("today-1a"), Meta: []byte("stream"),
		Catalog: checkpoint.Update{Index: 1, Term: 1, Whole: true}, CatalogMeta: []byte("catalog"),
	}}
	logHalf := event.Op{Kind: event.Persist, Asides: asides, Writes: []wal.Write{{Group: 0x1a, Drop: true}}}
	filesHalf := event.Op{Kind: event.Drop, Asides: asides, Group: 0x1a}

	for name, c := range map[string]struct {
		done    []event.Op
		wholeIn string
	}{
		"files": {[]event.Op{filesHalf}, "data"},
		"log":   {[]event.Op{logHalf}, "data/" + asides[0].Dir},
		"both":  {[]event.Op{filesHalf, logHalf}, "data/" + asides[0].Dir},
	} {
		t.Run(name, func(t *testing.T) {
			fs := memfs.New(memfs.Options{})
			s, _ := open(t, fs)
			must(t, do(t, s, event.Op{Kind: event.Persist, Writes: []wal.Write{{Group: 0x1a, Entries: entries(1, 3)}}}))
			save(t, s, 0x1a, 2)
			must(t, do(t, s, event.Op{Kind: event.Persist, Writes: []wal.Write{{Group: 0x1a, Compact: 2}}}))
			for _, op := range c.done {
				must(t, do(t, s, op))
			}

			fs = fs.Crash(memfs.KeepAll, 0)
			s, _ = open(t, fs)
			must(t, s.Close())

			_, groups, err := Open(fs, c.wholeIn, Options{})
			must(t, err)
			whole := func(g event.Group) bool { return g.Damage == nil && g.Checkpoint.Index == 2 && len(g.Log.Entries) == 1 }
			if !slices.ContainsFunc(groups, whole) {
				t.Fatalf("%s has %+v", c.wholeIn, groups)
			}
		})
	}
}

func TestGroupIsSetAsideOnAFullDisk(t *testing.T) {
	const capacity = 64 << 20
	fs := memfs.New(memfs.Options{CapacityBytes: capacity})
	s, _, err := Open(fs, "data", Options{LogReserveBytes: LogReserveBytesDefault, Log: wal.Options{SegmentBytes: 64 << 10}})
	must(t, err)
	must(t, do(t, s, event.Op{Kind: event.Persist, Writes: []wal.Write{{Group: 0x1a, Entries: entries(1, 3)}}}))
	free, err := fs.Free()
	must(t, err)
	fs.SetCapacity(capacity - free)

	aside := event.Aside{Group: 0x1a, Dir: event.AsideDir("today-1a"), Catalog: checkpoint.Update{Index: 1, Term: 1, Whole: true}}
	aside.Meta, aside.CatalogMeta = []byte("stream"), []byte("catalog")
	must(t, do(t, s, event.Op{Kind: event.Persist, Asides: []event.Aside{aside}, Writes: []wal.Write{{Group: 0x1a, Drop: true}}}))

	found, err := wal.Scan(fs, "data/"+aside.Dir+"/"+logDir, nil)
	must(t, err)
	if !slices.ContainsFunc(found.Groups, func(g wal.Group) bool { return len(g.Entries) == 3 }) {
		t.Fatalf("the copy has %+v", found.Groups)
	}
}

func TestGroupIsSetAsideInBoundedPieces(t *testing.T) {
	const records, size = 60, 100 << 10
	fs := memfs.New(memfs.Options{})
	s, _ := open(t, fs)
	var want []wal.Entry
	for index := uint64(1); index <= records; index++ {
		next := []wal.Entry{{Term: 1, Index: index, Data: bytes.Repeat([]byte{byte(index)}, size)}}
		must(t, do(t, s, event.Op{Kind: event.Persist, Writes: []wal.Write{{Group: 0x1a, Entries: next}, {Group: 0x1b, Entries: next}}}))
		want = append(want, next...)
	}

	largest := 0
	fs.OnOp(func(op memfs.Op) { largest = max(largest, op.Len) })
	aside := event.Aside{Group: 0x1a, Dir: event.AsideDir("today-1a"), Catalog: checkpoint.Update{Index: 1, Term: 1, Whole: true}}
	aside.Meta, aside.CatalogMeta = []byte("stream"), []byte("catalog")
	must(t, do(t, s, event.Op{Kind: event.Persist, Asides: []event.Aside{aside}, Writes: []wal.Write{{Group: 0x1a, Drop: true}}}))
	if largest > records*size/2 {
		t.Errorf("%d bytes were read or written at once", largest)
	}

	found, err := wal.Scan(fs, "data/"+aside.Dir+"/"+logDir, nil)
	must(t, err)
	if !slices.ContainsFunc(found.Groups, func(g wal.Group) bool { return reflect.DeepEqual(g.Entries, want) }) {
		t.Error("the copy has other entries")
	}
}
