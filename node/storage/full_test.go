package storage

import (
	"testing"

	"weir/disk/memfs"
	"weir/disk/record"
	"weir/disk/wal"
)

// TestFirstStartsOnAFullDiskLeaveNoDamage: a data directory whose creation ran out of space is not mistaken for a damaged one.
func TestFirstStartsOnAFullDiskLeaveNoDamage(t *testing.T) {
	for space := int64(1); space < 12_000; space += 1 + space/60 {
		disk := memfs.New(memfs.Options{})
		options := func(start byte) Options {
			return Options{Log: wal.Options{SegmentBytes: 16 << 10}, Seed: record.Seed{start}, NewServer: 7, ReserveBytes: 4 << 10, LogReserveBytes: 4 << 10}
		}
		for start := range byte(3) {
			disk.SetCapacity(space + int64(start)*64)
			if s, _, err := Open(disk, "data", options(start)); err == nil {
				if err := s.Close(); err != nil {
					t.Fatal(err)
				}
			}
		}
		disk.SetCapacity(0)
		s, groups, err := Open(disk, "data", options(3))
		if err != nil {
			t.Fatalf("space for %d bytes: %v", space, err)
		}
		if s.Hidden() != nil || len(groups) > 0 || s.Server() != 7 {
			t.Fatalf("space for %d bytes: server %d has %d groups; %v", space, s.Server(), len(groups), s.Hidden())
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
