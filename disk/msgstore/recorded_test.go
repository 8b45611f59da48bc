package msgstore

import (
	"compress/gzip"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"slices"
	"testing"

	"weir/disk/vfs"
)

// recordedStore opens a store that release 0.12.0 has written in the forms of cluster version 5, which nothing writes any more. The states
// of its blocks have no summaries, no block is packed, and a sparse block is always sealed.
func recordedStore(t *testing.T, name string, options IndexOptions) *store {
	t.Helper()
	file, err := os.Open("testdata/recorded/version5.json.gz")
	must(t, err)
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	must(t, err)
	var all map[string]struct {
		Files    map[string][]byte
		Sections map[uint64][]byte
		Messages map[uint64]Msg
	}
	must(t, json.NewDecoder(unzipped).Decode(&all))

	s, recorded := newStore(options), all[name]
	for name, data := range recorded.Files {
		must(t, errors.Join(vfs.MakeDir(s.fs, "g/msgs"), vfs.Replace(s.fs, name, func(f vfs.File) error {
			_, err := f.WriteAt(data, 0)
			return err
		})))
	}
	for id, data := range recorded.Sections {
		if id != headSection && data[0] >= stateUsage {
			t.Fatalf("block %d of the recording has the newer flags %#x", id, data[0])
		}
	}
	s.sections, s.twin, s.last = recorded.Sections, recorded.Messages, slices.Max(slices.Collect(maps.Keys(recorded.Messages)))
	must(t, s.reopen())
	return s
}

func TestStartReadsLittleOfBlocksWithoutSummaries(t *testing.T) {
	s := recordedStore(t, "one large message", IndexOptions{BlockBytes: 32 << 10})
	if read := s.bytesRead(func() { must(t, s.reopen()) }); read > 400 {
		t.Errorf("a start reads %d bytes of %d messages", read, s.last)
	}
	must(t, s.check())
}

func TestBlockWithoutASummaryIsCompactedByItsBytes(t *testing.T) {
	for _, largeLives := range []bool{false, true} {
		expectCompactedByBytes(t, recordedStore(t, "one large message", IndexOptions{BlockBytes: 32 << 10}), largeLives)
	}
}

// The recording has payloads that were compressed one by one, and an erased message that the state of its block does not count.
func TestOldCompressedBlocksArePacked(t *testing.T) {
	s := recordedStore(t, "compressed", IndexOptions{BlockBytes: 4096, Compress: true})
	must(t, s.checkView())
	must(t, s.settle())
	must(t, s.reopen())
	if !s.index.blocks[0].Packed {
		t.Error("the first block is not packed")
	}
	must(t, s.checkView())
}

func TestSealedSparseBlockIsContinued(t *testing.T) {
	s := recordedStore(t, "sparse", IndexOptions{})
	must(t, s.checkView())
	s.addAfterGap(gapMax)
	must(t, s.save())
	must(t, s.reopen())
	must(t, s.checkView())
}
