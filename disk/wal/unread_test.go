package wal

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/spec/gate"
)

// recoverCopy describes all that Open finds in a copy of a log, with the unread entries read.
func recoverCopy(t *testing.T, fs *memfs.FS, opts Options) string {
	_, found, err := Open(fs.Crash(memfs.KeepAll, 0), "wal", opts)
	text := fmt.Sprintln(err, found.Incomplete)
	for _, d := range found.Damaged {
		text += fmt.Sprintln("damaged", d.Group)
	}

	for _, g := range found.Groups {
		if opts.BufferBytes > 0 && len(g.Entries) > 0 {
			t.Fatalf("group %d has entries in memory", g.ID)
		}
		for u := g.Unread; u != nil && u.First+uint64(len(g.Entries)) <= u.Last; {
			entries, err := u.Read(u.First + uint64(len(g.Entries)))
			must(t, err)
			g.Entries = append(g.Entries, entries...)
		}
		text += fmt.Sprintln(g.ID, describe(g))
	}
	return text
}

func TestBufferSizeDoesNotChangeWhatIsRecovered(t *testing.T) {
	whole, bounded := Options{SegmentBytes: 32 << 10}, Options{SegmentBytes: 32 << 10, BufferBytes: pageBytes}
	for seed := range gate.Sample(t, 12) {
		gen, state := generator{rng: rand.New(rand.NewPCG(seed, 5))}, twin{}
		fs := memfs.New(memfs.Options{Seed: seed})
		l, _, err := Open(fs, "wal", whole)
		must(t, err)

		for step := range 60 {
			writes := gen.writes(state)
			for _, w := range writes {
				if len(w.Entries) > 0 && gen.rng.IntN(20) == 0 {
					w.Entries[0].Data = []byte(strings.Repeat("large", pageBytes/2))
				}
				state.apply(w)
			}
			must(t, l.Append(writes))

			image := fs.Crash(memfs.KeepAll, 0)
			if rots := []memfs.Rot{memfs.RotBit, memfs.RotZeros, memfs.RotUnreadable}; step%4 < len(rots) {
				must(t, image.Damage("wal/"+segmentName(l.id), rots[step%4], gen.rng.Int64N(image.Size("wal/"+segmentName(l.id)))))
			}
			if got, want := recoverCopy(t, image, bounded), recoverCopy(t, image, whole); got != want {
				t.Errorf("seed %d, step %d: recovered\n%.200s\nwant\n%.200s", seed, step, got, want)
			}
		}
	}
}

func TestUnreadEntryIsVerifiedAgain(t *testing.T) {
	fs := memfs.New(memfs.Options{})
	opts := Options{SegmentBytes: 64 << 10, BufferBytes: pageBytes}
	l, _, err := Open(fs, "wal", opts)
	must(t, err)
	succeed(t, l.Append([]Write{{Group: 1, Entries: []Entry{entry(1, strings.Repeat("x", 8*pageBytes))}}}), l.Close())

	_, found, err := Open(fs, "wal", opts)
	succeed(t, err, fs.Damage("wal/"+segmentName(l.id), memfs.RotBit, 4*pageBytes))
	if _, err := found.Groups[0].Unread.Read(1); err == nil {
		t.Error("a damaged entry is returned")
	}
}

// Open reads an unreadable sector as zeros, so it accepts an entry that had zeros there.
func TestUnreadEntryWithZerosInAnUnreadableSector(t *testing.T) {
	whole, bounded := Options{SegmentBytes: 64 << 10}, Options{SegmentBytes: 64 << 10, BufferBytes: pageBytes}
	fs := memfs.New(memfs.Options{SectorBytes: 512})
	l, _, err := Open(fs, "wal", whole)
	must(t, err)
	must(t, l.Append([]Write{{Group: 1, Entries: []Entry{entry(1, strings.Repeat("\x00", 4*pageBytes))}}}))

	// A segment that was not allocated ahead may end with its last frame.
	name, cut := "wal/"+segmentName(l.id), fs.Crash(memfs.KeepAll, 0)
	f, err := cut.Open(name)
	must(t, err)
	must(t, f.Truncate(l.off))

	for i, intact := range []*memfs.FS{fs, cut} {
		for at := int64(0); at < l.off; at += 512 {
			image := intact.Crash(memfs.KeepAll, 0)
			must(t, image.Damage(name, memfs.RotUnreadable, at))
			if got, want := recoverCopy(t, image, bounded), recoverCopy(t, image, whole); got != want {
				t.Errorf("image %d, unreadable at %d: recovered\n%.200q\nwant\n%.200q", i, at, got, want)
			}
		}
	}
}
