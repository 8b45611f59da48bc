package msgstore

import (
	"slices"

	"weir/spec/assert"
)

// View is an immutable snapshot of a stream's messages. For a file stream, its blocks must be held (Files.Hold) while it is read.
type View struct {
	volatile bool
	blocks   []viewBlock
	dropped  []forgetting // messages that the blocks still count as live
	at       int          // the block and the sequence at which Take continues
	next     uint64
}

type viewBlock struct {
	catalog
	usage
	form *form
	data []byte // of a stream that is kept in memory only
}

// View returns a snapshot. It copies the sets of live messages, and shares the rest.
func (x *Index) View() *View {
	v := &View{volatile: x.options.Volatile, blocks: make([]viewBlock, 0, len(x.blocks)), dropped: slices.Clone(x.forgetting)}
	for _, b := range x.blocks {
		if b.live.Len() == 0 {
			continue
		}
		block := viewBlock{catalog: b.frozen(), usage: b.usage, form: b.form}
		if v.volatile {
			block.data = b.data[:b.Size:b.Size]
		}
		v.blocks = append(v.blocks, block)
	}
	return v
}

// SkipThrough leaves out the messages up to seq. It must precede Blocks.
func (v *View) SkipThrough(seq uint64) {
	v.next = seq + 1
	v.blocks = slices.DeleteFunc(v.blocks, func(b viewBlock) bool {
		_, needed := b.live.Next(v.next)
		return !needed
	})
}

// Blocks returns the blocks that messages are to be read from; none for a stream in memory. It must precede Take.
func (v *View) Blocks() []BlockID {
	if v.volatile {
		return nil
	}
	ids := make([]BlockID, 0, len(v.blocks))
	for i := range v.blocks {
		ids = append(ids, v.blocks[i].ID)
	}
	return ids
}

// RemovedBytes returns the size of the blocks that only the view still needs, because the index from which it was made has since emptied or
// rewritten them. It must precede Take.
func (v *View) RemovedBytes(x *Index) (bytes int) {
	present := x.blocks
	for i := range v.blocks {
		viewed := &v.blocks[i]
		for len(present) > 0 && present[0].First < viewed.First {
			present = present[1:]
		}
		if len(present) == 0 || !viewed.shares(present[0]) {
			bytes += viewed.Size
		}
	}
	return bytes
}

// shares reports whether the stream still needs the bytes of a viewed block, as part of b.
func (viewed *viewBlock) shares(b *block) bool {
	if b.ID != viewed.ID || b.live.Len() == 0 {
		return false
	}
	// In memory, a block keeps its ID when it is compacted.
	return viewed.data == nil || &viewed.data[0] == &b.data[0]
}

// Taken is a batch of a View: locations, or for a memory stream the immutable messages themselves.
type Taken struct {
	// Locs are the places of messages on disk.
	Locs []Loc
	// Messages are those of a stream in memory.
	Messages []Msg
}

// takeEntriesMax bounds the messages that one Take looks at, dropped or not.
const takeEntriesMax = 1 << 12

// Take returns the next messages in ascending order, up to about the given size, and reports whether there may be more. Messages of a cold
// block count with their average size, so a batch can be larger by up to a block.
func (v *View) Take(bytes int) (t Taken, more bool) {
	for looked := 0; v.at < len(v.blocks) && bytes > 0 && looked < takeEntriesMax; looked++ {
		b := &v.blocks[v.at]
		seq, ok := b.live.Next(v.next)
		if !ok {
			v.blocks[v.at] = viewBlock{}
			v.at++
			continue
		}
		v.next = seq + 1
		if anyContains(v.dropped, seq) {
			continue
		}
		loc := b.locate(seq, b.largest)
		if b.cold() {
			bytes -= b.average(&b.live)
		} else {
			bytes -= int(loc.Size)
		}
		if !v.volatile {
			t.Locs = append(t.Locs, loc)
			continue
		}
		m, err := b.form.decodeMessage(b.data[loc.Offset:loc.end()])
		assert.True(err == nil && m.Seq == seq, "memory holds what was laid out", m.Seq)
		t.Messages = append(t.Messages, m)
	}
	return t, v.at < len(v.blocks)
}
