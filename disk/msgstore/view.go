package msgstore

import (
	"bytes"
	"slices"

	"weir/spec/assert"
)

// View is an immutable snapshot of a stream's messages. For a file stream, its blocks must be pinned (Files.Pin) while it is read.
type View struct {
	volatile bool
	blocks   []viewBlock
	dropped  []forgetting // messages that the tables do not mark as dead yet
	at       int          // the block and the entry at which Take continues
	entry    int
}

type viewBlock struct {
	table
	id   BlockID
	form *form
	size int
	data []byte // of a stream that is kept in memory only
}

// View returns a snapshot in O(blocks). The tables are copied on write.
func (x *Index) View() *View {
	v := &View{volatile: x.options.Volatile, blocks: make([]viewBlock, 0, len(x.blocks)), dropped: slices.Clone(x.forgetting)}
	for _, b := range x.blocks {
		if b.live == 0 {
			continue
		}
		b.shared = true
		block := viewBlock{table: b.table, id: b.id, form: b.form, size: b.size}
		if v.volatile {
			block.data = b.data[:b.size:b.size]
		}
		v.blocks = append(v.blocks, block)
	}
	return v
}

// Blocks returns the blocks that messages are to be read from; none for a stream in memory.
func (v *View) Blocks() []BlockID {
	if v.volatile {
		return nil
	}
	ids := make([]BlockID, 0, len(v.blocks))
	for i := range v.blocks {
		ids = append(ids, v.blocks[i].id)
	}
	return ids
}

// Taken is a batch of a View: locations, or for a memory stream the immutable messages themselves.
type Taken struct {
	// Locs are the places of messages on disk.
	Locs []Loc
	// Messages are those of a stream in memory.
	Messages []Msg
}

// takeEntriesMax bounds the entries that one Take looks at, live or not.
const takeEntriesMax = 1 << 12

// Take returns the next messages in ascending order, up to about the given size, and reports whether there may be more.
func (v *View) Take(bytes int) (t Taken, more bool) {
	for looked := 0; v.at < len(v.blocks) && bytes > 0 && looked < takeEntriesMax; looked++ {
		b := &v.blocks[v.at]
		if v.entry == b.count() {
			v.blocks[v.at] = viewBlock{}
			v.at, v.entry = v.at+1, 0
			continue
		}
		i := v.entry
		v.entry++
		place := b.places[i]
		if place == 0 || place&dead != 0 || anyContains(v.dropped, b.seqAt(i)) {
			continue
		}
		size := b.sizeAt(i, b.size)
		bytes -= size
		if !v.volatile {
			t.Locs = append(t.Locs, Loc{Block: b.id, Offset: place, Size: uint32(size), Seq: b.seqAt(i)})
			continue
		}
		m, err := b.form.decodeMessage(b.data[place : int(place)+size])
		assert.True(err == nil && m.Seq == b.seqAt(i), "memory holds what was laid out", m.Seq)
		t.Messages = append(t.Messages, m)
	}
	return t, v.at < len(v.blocks)
}

// readAheadBytes bounds the bytes that ReadAll reads at once, beyond those of one message.
const readAheadBytes = 1 << 20

// ReadAll reads messages in the order of their places, neighbours together, and hands each to visit, which may keep it. A
// message that was erased since its place was taken is left out. The error wraps ErrCorrupt when the bytes are not those of
// the messages.
func (f *Files) ReadAll(locs []Loc, visit func(Msg)) error {
	for len(locs) > 0 {
		n, end := 1, locs[0].Offset+locs[0].Size
		// Writes that a full disk refused are still in memory, so read the messages individually.
		for n < len(locs) && len(f.unwritten) == 0 && locs[n].Block == locs[0].Block &&
			locs[n].Offset+locs[n].Size-locs[0].Offset <= readAheadBytes {
			end = locs[n].Offset + locs[n].Size
			n++
		}
		if err := f.readNeighbours(locs[:n], end, visit); err != nil {
			return err
		}
		locs = locs[n:]
	}
	return nil
}

// readNeighbours reads messages of one block that end at the offset end.
func (f *Files) readNeighbours(locs []Loc, end uint32, visit func(Msg)) error {
	if len(locs) == 1 {
		m, err := f.Read(locs[0])
		if err == nil && !m.erased() {
			visit(m)
		}
		return err
	}
	form, err := f.form(locs[0].Block)
	if err != nil {
		return err
	}
	start := locs[0].Offset
	data := make([]byte, end-start)
	if err := f.ReadRange(locs[0].Block, int64(start), data); err != nil {
		return err
	}
	for _, loc := range locs {
		m, err := form.messageAt(data[loc.Offset-start:][:loc.Size], loc)
		if err != nil {
			return err
		}
		if !m.erased() {
			visit(m)
		}
	}
	return nil
}

// erased reports whether the message was overwritten: its subject is nothing but zeros.
func (m *Msg) erased() bool { return len(m.Subject) > 0 && len(bytes.Trim(m.Subject, "\x00")) == 0 }
