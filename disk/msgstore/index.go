package msgstore

import (
	"slices"

	"weir/disk/record"
	"weir/spec/assert"
	"weir/spec/ident"
)

// BlockBytesDefault is the size from which a block is sealed.
const BlockBytesDefault = 8 << 20

// volatileBlockBytes replaces BlockBytesDefault for a stream in memory, where a block is compacted in one step.
const volatileBlockBytes = 2 << 20

// gapMax is the longest run of missing sequences inside a block; a longer one starts a new block.
const gapMax = 4096

// spanMax bounds the sequences from the first to the last message of a block while it grows: its table has an entry for each, and a
// stream that keeps few of its messages has many more holes than messages.
const spanMax = 1 << 20

// tailBytesMin is the first capacity of a block's memory.
const tailBytesMin = 4 << 10

// IndexOptions says how an index lays out its blocks.
type IndexOptions struct {
	// BlockBytes is the size from which a block is sealed; 0 means BlockBytesDefault, or less if Volatile is set.
	BlockBytes int
	// Volatile keeps blocks in memory only: they are never written or evicted.
	Volatile bool
	// Group is the stream's group, to which the blocks are bound.
	Group ident.Group
	// Secrets gives each block a secret; nil stands for a source without a seed, for tests.
	Secrets *record.Source
	// Compress compresses payloads where that makes them smaller.
	Compress bool
	// LargeBytes is the size from which AppendShared keeps a payload as it is instead of copying it; 0 means LargeBytesDefault.
	LargeBytes int
}

// BlockWrite is a pending write to a block. Its bytes are immutable.
type BlockWrite struct {
	// Block is the block.
	Block BlockID
	// Offset is where the bytes go.
	Offset int64
	// Bytes holds whole messages, except that the payload of the last one may be in Payload.
	Bytes []byte
	// Payload is the large payload of the last message in Bytes; empty without one.
	Payload []byte
	// Draft, if set, replaces the range: it passes on the block's draft, which has been confirmed or refuted.
	Draft *Draft

	cached bool // the index has the bytes in memory, so the file is unlikely to be read soon
}

// Len is the size of the range.
func (w *BlockWrite) Len() int { return len(w.Bytes) + len(w.Payload) }

// Index lays out the messages of one stream in blocks and knows where they are. It takes about 4 bytes a message besides
// the bytes that are in memory. It is not safe for concurrent use.
type Index struct {
	options IndexOptions
	blocks  []*block // ascending by first; at most the last one is not sealed
	next    BlockID
	drafts  drafts
	gone    []BlockID // removed since the last TakeState
	taken   []BlockID // ids in the TakeState whose outcome is open
	headSet bool      // next differs from what the last TakeState gave
	memory  int       // bytes of data of all blocks

	forgetting []forgetting // oldest first
	stagings   int          // calls of StageState since the last TakeState
}

// NewIndex returns the index of a stream without messages.
func NewIndex(options IndexOptions) *Index {
	if options.BlockBytes == 0 {
		options.BlockBytes = BlockBytesDefault
		if options.Volatile {
			options.BlockBytes = volatileBlockBytes
		}
	}
	if options.LargeBytes == 0 {
		options.LargeBytes = LargeBytesDefault
	}
	if options.Secrets == nil {
		options.Secrets = record.NewSource(record.Seed{})
	}
	assert.True(options.BlockBytes > blockHeaderBytes, "a block holds more than its header", uint64(options.BlockBytes))
	assert.True(options.BlockBytes <= blockBytesMax/2, "block size <= maximum", uint64(options.BlockBytes))
	return &Index{options: options, next: 1, headSet: true}
}

// SetCompress changes IndexOptions.Compress for the messages that are added from now on. Each message records how it is stored.
func (x *Index) SetCompress(on bool) { x.options.Compress = on }

// Append adds a message, whose sequence must exceed that of every live message. The bytes are copied.
func (x *Index) Append(m Msg) { x.append(&m, false) }

// AppendShared is Append for a message with an immutable payload. A large payload is not copied, unless it was recovered: it would then pin
// everything that was read from the log in memory.
func (x *Index) AppendShared(m Msg, recovered bool) {
	x.append(&m, !recovered && len(m.Payload) >= x.options.LargeBytes && !x.options.Volatile && !x.options.Compress)
}

func (x *Index) append(m *Msg, shared bool) {
	if x.Untidy() && x.restartsAt(m.Seq) {
		x.tidyAll()
	}
	if len(x.drafts.pending) > 0 && x.appendDrafted(m, shared) {
		return
	}
	b := x.tail()
	if b != nil && b.live == 0 && b.count() > 0 && m.Seq <= b.last() {
		x.seal(b) // the stream restarts with lower sequences
		b = nil
	}
	if b != nil && b.count() > 0 {
		assert.True(m.Seq > b.last(), "sequences ascend", m.Seq, b.last())
		if b.size+messageBytes(m) > x.options.BlockBytes || m.Seq-b.last() > gapMax || m.Seq-b.first >= spanMax || b.form.old {
			x.seal(b)
			b = nil
		}
	}
	if b == nil {
		id, form := x.reserve()
		b = x.begin(id, form, m.Seq, shared)
	}
	for b.first+uint64(b.count()) < m.Seq {
		b.places = append(b.places, 0)
	}
	before, at := b.bytes(), b.size
	assert.True(at == b.end(), "messages follow each other", uint64(at), uint64(b.end()))
	l := layout{b.id, b.form, at, x.options.Compress, !x.options.Volatile}
	if shared {
		b.data = appendHead(b.data, l, m)
		b.share(m.Payload)
	} else {
		b.data = appendMessage(b.data, l, m)
	}
	x.noteAppended(b, before)
}

// noteAppended accounts for the message just added to the block, whose memory was before bytes until then.
func (x *Index) noteAppended(b *block, before int) {
	at := b.size
	b.places = append(b.places, uint32(at))
	b.size = b.end()
	assert.True(b.size < blockBytesMax, "block size < maximum", uint64(b.size))
	b.live++
	b.liveBytes += b.size - at
	b.dirty = true
	x.memory += b.bytes() - before
}

func (x *Index) tail() *block {
	if n := len(x.blocks); n > 0 && !x.blocks[n-1].sealed {
		return x.blocks[n-1]
	}
	return nil
}

// reserve returns the id and the form of a new block.
func (x *Index) reserve() (BlockID, *form) {
	id := x.next
	x.next++
	x.headSet = true
	return id, formOf(x.options.Secrets.Next(), x.options.Group, id)
}

// begin begins a block whose first message has the sequence, and perhaps a payload that is shared.
func (x *Index) begin(id BlockID, form *form, first uint64, shared bool) *block {
	b := &block{table: table{first: first}, id: id, form: form, dirty: true}
	room := tailBytesMin
	if n := len(x.blocks); !shared && n > 0 && 2*x.blocks[n-1].size > x.options.BlockBytes {
		room = x.options.BlockBytes // a stream that filled its last block will fill this one
	}
	b.data = appendBlockHeader(make([]byte, 0, room), x.options.Group, b.id, b.form)
	b.size = len(b.data)
	x.memory += b.bytes()
	x.blocks = append(x.blocks, b)
	return b
}

// seal ends a block: its footer follows its messages.
func (x *Index) seal(b *block) {
	b.sealed, b.dirty = true, true
	b.thin()
	b.places = slices.Clip(b.places)
	if b.live == 0 {
		x.remove(b)
		return
	}
	if x.options.Volatile {
		return
	}
	b.footer = b.form.appendFooter(nil, b.id, b.size, &b.table)
}

// remove takes a block out of the index; the file goes once a checkpoint no longer refers to it.
func (x *Index) remove(b *block) {
	at, found := slices.BinarySearchFunc(x.blocks, b.first, compareFirst)
	assert.True(found && x.blocks[at] == b, "a removed block is in the index", uint64(b.id))
	x.blocks = slices.Delete(x.blocks, at, at+1)
	x.memory -= b.bytes()
	x.gone = append(x.gone, b.id)
}

func compareFirst(b *block, seq uint64) int {
	switch {
	case b.first < seq:
		return -1
	case b.first > seq:
		return 1
	default:
		return 0
	}
}

// find returns the block that may hold the sequence, or nil.
func (x *Index) find(seq uint64) *block {
	at, found := slices.BinarySearchFunc(x.blocks, seq, compareFirst)
	if !found {
		at--
	}
	if at < 0 || x.blocks[at].count() == 0 || seq > x.blocks[at].last() {
		return nil
	}
	return x.blocks[at]
}

// TakeWrites appends the block writes since the last call. Their bytes are immutable.
func (x *Index) TakeWrites(dst []BlockWrite) []BlockWrite {
	if x.options.Volatile {
		return dst
	}
	x.drafts.expire(x.drafts.entry)
	for _, d := range x.drafts.ended {
		dst = append(dst, BlockWrite{Block: d.Block, Draft: d})
	}
	x.drafts.ended = nil
	// Only the newest blocks can have unwritten bytes.
	at := len(x.blocks)
	for at > 0 && x.blocks[at-1].unwritten() {
		at--
	}
	for _, b := range x.blocks[at:] {
		dst = b.writes(dst, b.id, b.written)
		b.written = b.end()
		if b.footer != nil {
			dst = append(dst, BlockWrite{Block: b.id, Offset: int64(b.size), Bytes: b.footer})
			b.footer = nil
		}
	}
	return dst
}

// Unwritten is the number of bytes that TakeWrites would hand out.
func (x *Index) Unwritten() (bytes int) {
	if x.options.Volatile {
		return 0
	}
	for at := len(x.blocks) - 1; at >= 0 && x.blocks[at].unwritten(); at-- {
		b := x.blocks[at]
		bytes += b.end() - b.written + len(b.footer)
	}
	return bytes
}

func (b *block) unwritten() bool { return b.written < b.end() || b.footer != nil }

// Lookup returns the place of a message; false when it is not there.
func (x *Index) Lookup(seq uint64) (Loc, bool) {
	b := x.find(seq)
	if b == nil || x.forgotten(seq) {
		return Loc{}, false
	}
	i, ok := b.living(seq)
	if !ok {
		return Loc{}, false
	}
	return Loc{Block: b.id, Offset: b.places[i], Size: uint32(b.sizeAt(i, b.size)), Seq: seq}, true
}

// Cached returns a message whose bytes are in memory. The slices alias the block's memory, which is not modified while it is referenced.
func (x *Index) Cached(seq uint64) (Msg, bool) {
	b := x.find(seq)
	if b == nil || x.forgotten(seq) {
		return Msg{}, false
	}
	i, ok := b.living(seq)
	if !ok || int(b.places[i]) < b.base {
		return Msg{}, false
	}
	m, err := b.form.decodeParts(b.at(int(b.places[i])))
	assert.True(err == nil && m.Seq == seq, "memory holds what was laid out", seq, m.Seq)
	return m, true
}

// MemoryBytes is the memory that the bytes of blocks take.
func (x *Index) MemoryBytes() int { return x.memory }

// Evict drops blocks from memory, oldest first, until at most budget bytes remain. It only drops bytes that TakeWrites has returned. A
// budget of 0 also shrinks the buffer of the last block if it is less than half full. It returns the number of bytes freed.
func (x *Index) Evict(budget int) int {
	before := x.memory
	if x.options.Volatile {
		return 0
	}
	for _, b := range x.blocks {
		if x.memory <= budget {
			break
		}
		if b.bytes() > 0 && !b.unwritten() {
			x.memory -= b.bytes()
			b.forget()
		}
	}
	// A tighter fit would copy the tail twice per message while other streams fill the cache.
	if b := x.tail(); b != nil && budget == 0 && cap(b.data) > 2*len(b.data) {
		x.memory -= cap(b.data)
		b.data = append(make([]byte, 0, len(b.data)), b.data...)
		x.memory += cap(b.data)
	}
	return before - x.memory
}

// Forget drops one message.
func (x *Index) Forget(seq uint64) { x.ForgetRange(seq, seq) }

// ForgetRange drops the messages in [first, last], ignoring missing ones. Its cost is proportional to the messages and blocks dropped.
func (x *Index) ForgetRange(first, last uint64) {
	at, found := slices.BinarySearchFunc(x.blocks, first, compareFirst)
	if !found && at > 0 {
		at--
	}
	for at < len(x.blocks) && x.blocks[at].first <= last {
		b := x.blocks[at]
		if b.count() > 0 && b.last() >= first {
			x.forgetIn(b, first, last)
			if b.live == 0 && b.sealed {
				x.remove(b)
				continue
			}
		}
		at++
	}
}

func (x *Index) forgetIn(b *block, first, last uint64) {
	if first <= b.first && last >= b.last() && b.sealed {
		b.live, b.liveBytes = 0, 0
		return
	}
	for i := b.from(first); i < b.count() && b.seqAt(i) <= last; i++ {
		if b.places[i] == 0 || b.places[i]&dead != 0 {
			continue
		}
		b.liveBytes -= b.sizeAt(i, b.size)
		if b.shared {
			b.places, b.shared = slices.Clone(b.places), false
		}
		b.places[i] |= dead
		b.live--
		b.dirty = true
	}
	x.compact(b)
}

// compact compacts a volatile block once more than half of it is dead.
func (x *Index) compact(b *block) {
	if !x.options.Volatile || !b.sealed || b.live == 0 || 2*b.liveBytes > b.size {
		return
	}
	data := appendBlockHeader(make([]byte, 0, blockHeaderBytes+b.liveBytes), x.options.Group, b.id, b.form)
	kept := table{first: b.first, places: make([]uint32, 0, b.live), seqs: make([]uint32, 0, b.live)}
	for i := range b.places {
		if place := b.places[i]; place != 0 && place&dead == 0 {
			kept.put(b.seqAt(i), len(data))
			data = append(data, b.data[place:int(place)+b.sizeAt(i, b.size)]...)
		}
	}
	kept.pack()
	x.memory += cap(data) - cap(b.data)
	b.table, b.data, b.size = kept, data, len(data)
	assert.True(b.liveBytes == b.size-blockHeaderBytes, "all of a compacted block lives", uint64(b.liveBytes), uint64(b.size))
}
