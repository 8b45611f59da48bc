package replica

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/model/command"
	"weir/spec/assert"
)

// worthKeeping reports whether the entry of b should take over its buffer: a copy would be large, and little of the buffer is unused. A buffer
// that has grown goes back to the pool, or the next batch would have to grow again.
func (b *Batch) worthKeeping() bool {
	return b.single || cap(b.data) == mediumBatchBytes && len(b.data) >= mediumBatchBytes/8*7
}

// withhold returns only the header of b, to be proposed in place of its data. This avoids the copy that Raft makes of every
// proposal. restoreWithheld completes the entry before anything reads it.
func (p *Proposals) withhold(b *Batch) []byte {
	p.withheld = append(p.withheld, b)
	b.withheld = b.data
	return b.data[:command.HeaderSize]
}

// restoreWithheld attaches the withheld data to the entries that Raft hands out for appending.
func (p *Proposals) restoreWithheld(entries []*pb.Entry) {
	restored := 0
	for _, e := range entries {
		if restored < len(p.withheld) && p.withheld[restored].matches(e) {
			b := p.withheld[restored]
			e.Data, b.withheld = b.withheld, nil
			restored++
		}
	}
	assert.True(restored == len(p.withheld), "Raft hands out all new entries at once", uint64(restored), uint64(len(p.withheld)))
	p.withheld = slices.Delete(p.withheld, 0, restored)
}
