package buffers

import "testing"

func TestLargestBuffersAreKept(t *testing.T) {
	var p Pool
	for i := range 3 * CountMax {
		p.Put(make([]byte, 100, 1000+i))
	}
	p.Put(make([]byte, 0, BytesMax+1))
	if p.Len() != CountMax {
		t.Fatalf("%d buffers are kept, want %d", p.Len(), CountMax)
	}
	for range CountMax {
		if b := p.Get(1000+2*CountMax, 1); len(b) != 0 || cap(b) < 1000+2*CountMax {
			t.Errorf("got a buffer of %d bytes with room for %d", len(b), cap(b))
		}
	}
	if b := p.Get(1000, 7); cap(b) != 7 || p.Len() != 0 {
		t.Errorf("got a buffer with room for %d bytes of an empty pool, want a new one", cap(b))
	}
}
