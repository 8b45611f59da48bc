package msgstore

import (
	"weir/model/seqset"
	"weir/spec/assert"
)

// block is what the index knows of one block. A sealed block whose bytes have left the memory is cold: it has no table either, because
// its footer has the same.
type block struct {
	catalog
	usage
	form    *form
	memory         // header and messages, as far as they are in memory
	footer  []byte // of a sealed block, until it is handed out to be written
	written int    // bytes handed out to be written
	dirty   bool   // the state differs from what was last staged or taken
	staged  []byte // state that StageState has encoded for the next TakeState

	taken  bool // it was sealed at a TakeState
	stable bool // it is sealed in a durable checkpoint, so its file is complete

	erased     int    // messages of it that were erased: overwritten or, if it is packed, still there
	tainted    bool   // it may hold an erased message: see taint.go, and the verdict agreesTainted
	failures   int    // of rewrites
	measuredIn uint64 // Index.epoch of its last measurement
}

// catalog says which messages of a block live, and how to find them.
type catalog struct {
	*Outline
	table  table       // empty if the block is cold
	listed *seqset.Set // the sequences of the entries of a sealed sparse block, unless it is packed; immutable
	live   seqset.Set
}

// Outline describes the file of a block. That of a sealed block on disk is immutable.
type Outline struct {
	// ID is the block.
	ID BlockID
	// First and Last are the sequences that it covers, Count the entries of its table: all from First to Last, or, when it
	// is Sparse, only those that had a message when it was written.
	First, Last uint64
	Count       int
	Sparse      bool
	// Size is the bytes of header and messages; the footer of a sealed block follows them.
	Size int
	// Sealed reports whether the block has its footer.
	Sealed bool
	// Packed says that it holds compressed runs of messages. It is then Sealed and Sparse, with an entry for each run.
	Packed bool
	// PlainSize is what Size was before packing.
	PlainSize int
	// seqsSum is the checksum of the sequences of the messages in a Sparse block.
	seqsSum uint32
}

// plainSize is the size of the block if it were not packed.
func (o *Outline) plainSize() int {
	if o.Packed {
		return o.PlainSize
	}
	return o.Size
}

// onDisk returns the share of the file that a number of bytes before packing stands for.
func (o *Outline) onDisk(plain int) int {
	return int(int64(o.Size) * int64(plain) / int64(max(1, o.plainSize())))
}

// usage sums up the sizes of the live messages of a block, before packing. The size of a message that is removed from a cold block is
// unknown, so liveBytes is an upper bound until the block is measured again, unless the size is told (see deduct).
type usage struct {
	liveBytes  int
	unmeasured int // removed messages that liveBytes still includes
	largest    int // no live message is larger; 0: unknown
}

func (u *usage) add(bytes int) {
	u.liveBytes += bytes
	u.largest = max(u.largest, bytes)
}

// average returns the average size of a message. live must not be empty.
func (u *usage) average(live *seqset.Set) int { return u.liveBytes / (int(live.Len()) + u.unmeasured) }

func (c *catalog) cold() bool { return c.table.places == nil }

// frozen returns a copy that later changes of the block do not affect.
func (c *catalog) frozen() catalog {
	copied := catalog{Outline: c.Outline, table: c.table, listed: c.listed, live: c.live.Clone()}
	if !c.cold() {
		copied.Outline = new(*c.Outline)
	}
	return copied
}

// packedReadBytes is the least that reading a message of a packed block counts as, since its whole run is decompressed.
const packedReadBytes = runBytesMax / 4

// locate returns the place of a live message. largest is that of the block's usage.
func (c *catalog) locate(seq uint64, largest int) Loc {
	if !c.cold() {
		return c.table.locAt(c.entry(seq), c.ID, c.Size)
	}
	loc := Loc{Block: c.ID, Size: uint32(largest), Seq: seq, in: c.Outline}
	switch {
	case c.Packed:
		loc.Size = max(loc.Size, packedReadBytes)
	case largest == 0:
		loc.Size = uint32(c.Size)
	}
	loc.entry = uint32(c.rank(seq))
	return loc
}

// entry returns the entry of a live message in a block that is not cold.
func (c *catalog) entry(seq uint64) int {
	i, ok := c.table.entryOf(seq)
	assert.True(ok, "a live message has a place", seq, uint64(c.ID))
	return i
}

// rank returns the position of a message among the sequences that the state of its block covers. Unless the block is packed, that is its
// entry.
func (c *catalog) rank(seq uint64) int {
	if c.listed != nil {
		return int(c.listed.Rank(seq) - 1)
	}
	return int(seq - c.First)
}

// setTable replaces the table of a block that is not packed.
func (c *catalog) setTable(t table) {
	c.table = t
	c.First = t.first
	c.Last = t.last()
	c.Count = t.count()
	c.Sparse = t.seqs != nil
}

// forget removes the messages in [first, last] and reports whether there were any.
func (b *block) forget(first, last uint64) bool {
	whole := first <= b.First && last >= b.Last
	if !whole && !b.cold() {
		for seq, ok := b.live.Next(first); ok && seq <= last; seq, ok = b.live.Next(seq + 1) {
			b.liveBytes -= b.table.sizeAt(b.entry(seq), b.Size)
			if seq == last {
				break
			}
		}
	}
	removed := b.live.RemoveRange(first, last)
	if whole {
		b.liveBytes = 0
	} else if b.cold() {
		b.unmeasured += int(removed)
	}
	return removed > 0
}

// deduct takes unmeasured messages out of the usage, given the bytes that were published. A payload that was compressed by itself takes
// less than that. The block is then rewritten early, but never before half its size in published bytes has been removed.
func (b *block) deduct(messages, published int) {
	stored := min(published+messages*headBytesMax, messages*b.largest)
	b.unmeasured -= messages

	heads := (int(b.live.Len()) + b.unmeasured) * headBytesOld
	b.liveBytes = max(b.liveBytes-stored, min(heads, b.liveBytes))
}

// coolDown drops the table of a sealed block that is written and has no bytes in memory.
func (b *block) coolDown() {
	if b.Sealed && b.bytes() == 0 && !b.unwritten() {
		b.table = table{}
	}
}

func (b *block) unwritten() bool { return b.written < b.end() || b.footer != nil }
