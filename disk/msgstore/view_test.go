package msgstore

import "testing"

func TestViewOfAMemoryStreamCountsOnlyTheBlocksThatItAloneKeeps(t *testing.T) {
	x := NewIndex(IndexOptions{BlockBytes: 2048, Volatile: true})
	for seq := range uint64(100) {
		x.Append(Msg{Seq: seq + 1, Subject: []byte("s"), Payload: make([]byte, 100)})
	}
	view, first := x.View(), x.blocks[0]
	size := first.Size

	x.Forget(1)
	if got := view.RemovedBytes(x); got != 0 {
		t.Errorf("%d bytes count as removed while the stream has all its blocks", got)
	}

	x.ForgetRange(2, first.Last-1)
	if got := view.RemovedBytes(x); got != size {
		t.Errorf("%d bytes count as removed after a block was compacted, want its former %d", got, size)
	}
}
