package replica

import "testing"

// A restore proposes a full batch and then the short rest of its chunk, again and again. A full batch that misses the pooled buffer of its
// predecessor is copied several times as it grows.
func TestFullBatchAfterAShortOneReusesTheGrownBuffer(t *testing.T) {
	p := &Proposals{config: &Config{Load: &Load{}}, members: &membership{sole: true}}
	grown := make([]byte, 0, BatchBytesMax+BatchBytesMax/8)
	p.config.Load.buffers.Put(grown, cap(grown))
	p.noteSize(BatchBytesMax)
	p.noteSize(5000)

	if got := cap(p.buffer(1000, false)); got != cap(grown) {
		t.Errorf("the batch has got a buffer of %d bytes, want the pooled one of %d", got, cap(grown))
	}
}

func TestSteadyBatchesGetABufferThatTheirEntriesKeep(t *testing.T) {
	for size := keptBytesMin; size <= mediumBatchBytes; size += 1000 {
		p := &Proposals{config: &Config{Load: &Load{}}, members: &membership{sole: true}}
		p.noteSize(size)
		if b := (&Batch{data: p.buffer(1000, false)[:size]}); !b.worthKeeping() {
			t.Errorf("a batch of %d bytes is copied out of its buffer of %d", size, cap(b.data))
		}
	}
}
