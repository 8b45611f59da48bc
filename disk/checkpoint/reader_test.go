package checkpoint

import (
	"bytes"
	"errors"
	"testing"

	"weir/disk/memfs"
	"weir/disk/record"
)

func filled(id uint64, size int) Section { return Section{id, bytes.Repeat([]byte{byte(id)}, size)} }

func TestSectionsAcrossPiecesSurviveRewrites(t *testing.T) {
	fs := memfs.New(memfs.Options{})
	s := newStore(fs, "g")
	kept := []Section{filled(1, readBytes-200), filled(2, 300), filled(3, readBytes+1), filled(4, 0)}
	must(t, s.Write(Update{Index: 1, Put: kept, Meta: []byte("meta")}))
	for index := uint64(2); s.generation < 2; index++ {
		changing := filled(5, readBytes+int(index))
		must(t, s.Write(Update{Index: index, Put: []Section{changing}, Meta: []byte("meta")}))
		got, err := load(fs, "g")
		must(t, errors.Join(err, s.Verify()))
		if len(got.Sections) != 5 || string(got.Meta) != "meta" {
			t.Fatalf("update %d: %d sections and %q", index, len(got.Sections), got.Meta)
		}
		for i, want := range append(kept, changing) {
			if got.Sections[i].ID != want.ID || !bytes.Equal(got.Sections[i].Data, want.Data) {
				t.Fatalf("update %d: section %d differs", index, want.ID)
			}
		}
	}
}

// TestLaterUpdateIsFoundAtTheEndOfAPiece destroys an update. The only proof that it was durable is the commit of the next, which lies at
// every offset around the end of the first piece.
func TestLaterUpdateIsFoundAtTheEndOfAPiece(t *testing.T) {
	for size := readBytes - 400; size < readBytes-200; size += record.Align {
		fs := memfs.New(memfs.Options{})
		s := newStore(fs, "g")
		must(t, s.Write(Update{Index: 1, Put: []Section{filled(1, 8)}}))
		lost := s.end
		must(t, s.Write(Update{Index: 2, Put: []Section{filled(2, size)}}))
		later := s.end
		must(t, s.Write(Update{Index: 3}))
		_, err := s.f.WriteAt(make([]byte, later-lost), lost)
		must(t, err)
		if _, err := load(fs, "g"); !errors.Is(err, ErrCorrupt) {
			t.Errorf("commit at %d: got %v, want ErrCorrupt", later, err)
		}
		if size == readBytes-400 && later > readBytes-record.HeaderBytes || size == readBytes-208 && later < readBytes {
			t.Fatalf("the commit at %d is not around the end of the piece", later)
		}
	}
}
