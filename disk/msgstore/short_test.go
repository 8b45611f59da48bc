package msgstore

import (
	"errors"
	"testing"

	"weir/disk/memfs"
)

const shortTestBlockBytes = 256 << 10

// storeOfBlocks returns a settled store that was given a number of sealed blocks, each with one message of the given size.
func storeOfBlocks(t *testing.T, blocks, bytes int) *store {
	t.Helper()
	s := newStore(IndexOptions{BlockBytes: shortTestBlockBytes})
	for range blocks {
		s.add(make([]byte, bytes))
		s.index.SealTail()
	}
	must(t, s.settle())
	return s
}

func TestShortBlocksAreNotMerged(t *testing.T) {
	for bytes, want := range map[int]int{shortTestBlockBytes / shortShare: 10, shortTestBlockBytes / shortShare / 2: 1} {
		if got := len(storeOfBlocks(t, 10, bytes).index.blocks); got != want {
			t.Errorf("10 blocks of %d bytes have become %d, want %d", bytes, got, want)
		}
	}
}

func TestStartTakesNoLongerForManyShortBlocks(t *testing.T) {
	calls := func(blocks int) uint64 {
		s := storeOfBlocks(t, blocks, shortTestBlockBytes/shortShare)
		before := s.fs.Ops()
		must(t, s.reopen())
		after := s.fs.Ops()
		must(t, s.check())
		return after - before
	}
	if few, many := calls(2), calls(50); many != few {
		t.Errorf("a start calls the disk %d times for 2 blocks, and %d times for 50", few, many)
	}
}

func TestDamageToAShortBlockIsFound(t *testing.T) {
	s := storeOfBlocks(t, 3, shortTestBlockBytes/shortShare)
	name := s.files.path(s.index.blocks[1].ID)
	must(t, s.fs.Damage(name, memfs.RotTruncated, 100))
	must(t, s.reopen())
	if _, err := s.read(2); !errors.Is(err, ErrCorrupt) {
		t.Errorf("reading a block that is cut off: %v", err)
	}

	must(t, s.fs.Remove(name))
	if err := s.reopen(); !IsMissing(err) {
		t.Errorf("starting without a block: %v", err)
	}
}
