package replica

import "testing"

// proposalsWithGrownBuffer returns the proposals of a single server whose pool has the buffer of a full batch, and that buffer's capacity.
func proposalsWithGrownBuffer() (*Proposals, int) {
	const capacity = BatchBytesMax + BatchBytesMax/8
	p := &Proposals{config: &Config{Load: &Load{}}, members: &membership{sole: true}}
	p.config.Load.buffers.Put(make([]byte, 0, capacity), capacity)
	return p, capacity
}

// A restore proposes a full batch and then the short rest of its chunk, again and again. A full batch that misses the pooled buffer of its
// predecessor is copied several times as it grows.
func TestFullBatchAfterShortOnesReusesTheGrownBuffer(t *testing.T) {
	for short := range largeMemory {
		p, grown := proposalsWithGrownBuffer()
		p.noteSize(BatchBytesMax)
		for range short {
			p.noteSize(5000)
		}
		if got := cap(p.buffer(1000, false)); got != grown {
			t.Errorf("after %d short batches, a batch gets a buffer of %d bytes, want the pooled one of %d", short, got, grown)
		}
	}
}

func TestSteadyBatchesGetACloseFit(t *testing.T) {
	for size := keptBytesMin; size < mediumBatchBytes-2*keptStepBytes; size += 1000 {
		p, _ := proposalsWithGrownBuffer()
		p.noteSize(BatchBytesMax)
		for range 30 {
			p.noteSize(size)
		}
		if got := cap(p.buffer(1000, false)); got < size || got > size+2*keptStepBytes {
			t.Errorf("a batch of %d bytes gets a buffer of %d", size, got)
		}
	}
}
