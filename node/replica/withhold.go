package replica

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/model/command"
	"weir/spec/assert"
)

// worthKeeping reports whether the entry of b should take over its buffer: a copy would be large, and little of the buffer is unused. The
// entry then owns the buffer for good, because the message index and the writes of the log refer to it. A buffer that has grown beyond the
// largest initial capacity goes back to the pool, or the next batch would have to grow again.
func (b *Batch) worthKeeping() bool {
	wellUsed := len(b.data) >= keptBytesMin && len(b.data) >= cap(b.data)/4*3
	return b.single || wellUsed && cap(b.data) <= mediumBatchBytes
}

// uncountedBytes is the largest entry that is withheld in a group with followers. Raft does not count withheld data among the bytes in
// flight to a follower, so its limit on the messages in flight has to bound them.
const uncountedBytes = bytesInFlightMax / messagesInFlightMax

// mayWithhold reports whether an entry of that size may be proposed without its data.
func (p *Proposals) mayWithhold(bytes int) bool {
	alone := p.members.sole && p.members.pending == 0 // a joining member would be sent the entry at once
	return alone || bytes <= uncountedBytes
}

// dataToPropose returns the data that Raft gets for b. To save Raft's copy of a large batch, that is only its header. The caller must then
// call withhold once Raft has accepted the entry.
func (p *Proposals) dataToPropose(b *Batch) (data []byte, headerOnly bool) {
	if b.worthKeeping() && p.mayWithhold(len(b.data)) {
		return b.data[:command.HeaderSize], true
	}
	return b.data, false
}

// withhold keeps the data of b, of which only the header has been proposed. This avoids the copy that Raft makes of every proposal.
// restoreWithheld completes the entry before anything reads it.
func (p *Proposals) withhold(b *Batch) {
	p.withheld = append(p.withheld, b)
	b.withheld = b.data
}

// restoreWithheld attaches the withheld data to the entries that Raft hands out for appending. The messages to followers
// refer to the same entries, so it must be called before those are sent.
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
