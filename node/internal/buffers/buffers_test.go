package buffers

import "testing"

func TestPoolServesAsManyBuffersAsFitItsLimit(t *testing.T) {
	const size = 8 << 10
	var p Pool
	for range 2 * PoolBytesMax / size {
		p.Put(make([]byte, 100, size), PoolBytesMax)
	}
	p.Put(make([]byte, 0, BytesMax+1), 2*PoolBytesMax)
	if p.Bytes() != PoolBytesMax {
		t.Fatalf("%d bytes are kept, want %d", p.Bytes(), PoolBytesMax)
	}

	for range PoolBytesMax / size {
		if b := p.Get(size, 1); len(b) != 0 || cap(b) != size {
			t.Fatalf("got a buffer of %d bytes with room for %d", len(b), cap(b))
		}
	}
	if b := p.Get(size, 7); cap(b) != 7 || p.Bytes() != 0 {
		t.Errorf("got a buffer with room for %d bytes of an empty pool, want a new one", cap(b))
	}
}

func TestBufferFitsItsRequest(t *testing.T) {
	const kept, anew = 5000, 1
	for request, want := range map[int]int{1023: anew, 1024: kept, kept: kept, kept + 1: anew, 2 * BytesMax: anew} {
		var p Pool
		p.Put(make([]byte, kept), PoolBytesMax)
		if got := cap(p.Get(request, anew)); got != want {
			t.Errorf("a request for %d bytes gets room for %d, want %d", request, got, want)
		}
	}
}

func TestUnusedBuffersMakeRoomForOtherSizes(t *testing.T) {
	const limit = 1 << 20
	for _, c := range []struct{ unused, wanted int }{{unused: 1 << 10, wanted: 256 << 10}, {unused: 256 << 10, wanted: 1 << 10}} {
		var p Pool
		for range limit / c.unused {
			p.Put(make([]byte, c.unused), limit)
		}
		p.Put(make([]byte, c.wanted), limit)
		if got := cap(p.Get(c.wanted, 0)); got != c.wanted {
			t.Errorf("a pool that is full of buffers of %d bytes does not keep one of %d", c.unused, c.wanted)
		}
	}
}
