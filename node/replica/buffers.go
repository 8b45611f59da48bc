package replica

import "weir/node/internal/buffers"

// A publish must not allocate. So batches are reused, and their buffers come from a pool that all replicas of a server share. A buffer that
// grows is copied, so each batch begins with about the capacity that recent batches have needed.

const (
	// A message of mediumBytesMin or more opens a new batch if the open batch holds at least overlapBytesMin and has no room left for it.
	mediumBytesMin = 4 << 10
	// The initial capacity of a batch lies between smallBatchBytes and mediumBatchBytes.
	smallBatchBytes  = 512
	mediumBatchBytes = BatchBytesMax / 4
	// keptBytesMin is the size from which a batch may pass its buffer on to its entry. To copy a smaller batch costs less than a new buffer.
	// The capacity for such a batch is a multiple of keptStepBytes.
	keptBytesMin  = 16 << 10
	keptStepBytes = 4 << 10
	// singleHeadBytes is the initial capacity of a batch for one large message. The payload deliberately does not fit: append then
	// allocates the final buffer without zeroing it first.
	singleHeadBytes = 256
	// commandBytes estimates the encoding overhead of a command.
	commandBytes = 64
	// largeMemory is for how many batches after one above mediumBatchBytes another such batch is expected. After that many short batches,
	// even a request that is rounded up no longer finds its buffer.
	largeMemory = 7
	// spareBatchesMax bounds the batches that are kept for reuse.
	spareBatchesMax = 4
)

// emptyBatch returns a batch without commands and without a buffer.
func (p *Proposals) emptyBatch() *Batch {
	n := len(p.spare)
	if n == 0 {
		return &Batch{}
	}
	b := p.spare[n-1]
	p.spare = p.spare[:n-1]
	return b
}

// buffer returns the memory for a new batch whose first command has the given size.
func (p *Proposals) buffer(bytes int, single bool) []byte {
	pool := &p.config.Load.buffers
	// A request for a close fit is too small to find the grown buffer of a large batch in the pool.
	medium := p.recentBytes >= keptBytesMin && p.expectLarge == 0
	switch {
	case single && p.mayWithhold(singleHeadBytes+bytes): // the entry keeps the buffer; see withhold
		return make([]byte, 0, singleHeadBytes)
	case single:
		return pool.Get(singleHeadBytes+bytes, singleHeadBytes)
	case medium && p.mayWithhold(p.recentBytes): // a close fit saves the copy; see worthKeeping
		steps := (p.recentBytes + bytes + keptStepBytes - 1) / keptStepBytes
		capacity := min(steps*keptStepBytes, mediumBatchBytes)
		return pool.Get(capacity, capacity)
	}
	// Expect a little more than recently, so that the batch rarely has to grow. A fixed size would suit either one busy stream, or many
	// streams with a few messages in each batch, but not both.
	expected := max(smallBatchBytes, singleHeadBytes+bytes, p.recentBytes*5/4)
	capacity := buffers.Capacity(min(expected, mediumBatchBytes))
	return pool.Get(capacity, capacity)
}

// noteSize records the size of a closed batch. A small batch lowers recentBytes by at most an eighth, because a busy stream ends each run
// of full batches with a short one.
func (p *Proposals) noteSize(bytes int) {
	p.recentBytes = max(min(bytes, mediumBatchBytes), p.recentBytes-p.recentBytes/8)
	p.expectLarge = max(p.expectLarge-1, 0)
	if bytes > mediumBatchBytes {
		p.expectLarge = largeMemory
	}
}

// costlyToGrow reports whether a new batch is cheaper than adding a command of the given size to b. That is so if b would have to be
// copied to a larger buffer, and both b and the command are sizeable.
func (b *Batch) costlyToGrow(bytes int) bool {
	mustGrow := len(b.data)+bytes+commandBytes > cap(b.data)
	return mustGrow && bytes >= mediumBytesMin && len(b.data) >= overlapBytesMin
}

// releaseData takes the buffer from b, which Raft has just accepted. If Raft has got only the header, the buffer is kept for the entry.
// Otherwise Raft has made a copy, and the buffer goes back to the pool.
func (p *Proposals) releaseData(b *Batch, headerOnly bool) {
	if headerOnly {
		p.withhold(b)
	} else {
		p.config.Load.keepBuffer(b.data)
	}
	b.dataBytes = len(b.data)
	b.data = nil
}

// recycle keeps a resolved batch for reuse.
func (p *Proposals) recycle(b *Batch) {
	if len(p.spare) < spareBatchesMax {
		clear(b.origins)
		*b = Batch{
			origins:  b.origins[:0],
			replies:  b.replies[:0],
			senders:  b.senders[:0],
			audience: audience{clients: b.audience.clients[:0], consumers: b.audience.consumers[:0]},
		}
		p.spare = append(p.spare, b)
	}
}
