package msgstore

import "weir/spec/assert"

// Audit asserts that the blocks are in order, and recounts their memory and their messages. messages is the stream's own count.
func (x *Index) Audit(messages uint64) {
	group := uint64(x.options.Group)
	memory, live := 0, uint64(0)
	for i, b := range x.blocks {
		if i > 0 {
			previous := x.blocks[i-1]
			assert.True(previous.First < b.First, "blocks ascend", group, previous.First, b.First)
			assert.True(previous.Sealed, "only the last block is unsealed", group, uint64(previous.ID))
		}
		memory += b.bytes()
		live += b.live.Len()
	}
	assert.True(x.memory == memory, "memory of an index == that of its blocks", group, uint64(x.memory), uint64(memory))

	// Until Tidy has run, the blocks still count dropped messages. Live would run it, but an audit must change nothing.
	assert.True(live == messages || x.Untidy() && live > messages, "messages of an index == those of its stream", group, live, messages)
}
