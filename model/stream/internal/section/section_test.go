package section

import (
	"slices"
	"testing"

	"weir/model/seqset"
)

func TestDirtyIsSortedAndNoticesChangesAfterReset(t *testing.T) {
	d := NewDirty()
	d.AddAll([]uint64{Rows | 2, Head, Rows | 1, Rows | 2})
	if got := d.Append(nil); !slices.Equal(got, []uint64{Head, Rows | 1, Rows | 2}) {
		t.Errorf("dirty: %x", got)
	}
	d.Reset()
	d.Add(Rows | 2)
	if got := d.Append(nil); !slices.Equal(got, []uint64{Rows | 2}) {
		t.Errorf("dirty after Reset: %x", got)
	}
}

func TestAppendIDsSkipsEmptyChunks(t *testing.T) {
	var seqs seqset.Set
	for _, seq := range []uint64{1, 9, 10, 49} {
		seqs.Add(seq)
	}
	got := AppendIDs(nil, Live, &seqs, 10)
	if !slices.Equal(got, []uint64{Live, Live | 1, Live | 4}) || Kind(got[2]) != Live || Chunk(got[2]) != 4 {
		t.Errorf("IDs: %x", got)
	}
}
