package index

import "weir/spec/assert"

const (
	// pageRows is the number of sequences in one page, and in one row section.
	pageRows = 1024
	// pageRowsMin is the initial capacity of a page that does not follow a well-filled one. It keeps tiny and sparse streams small.
	pageRowsMin = 4
	// packedGapsRatio: a page is packed only if one of so many positions was written, as a gap takes the room of a row there.
	packedGapsRatio = 4
	// thinPage is the number of messages up to which a page that the stream has left keeps only their rows.
	thinPage = 16
)

// Size packs the combined length of a message's header and payload with two flags.
type Size uint32

// The flags of a Size. Lengths stay far below them, as a log entry holds at most 128 MiB.
const (
	sizeHasHeader = 1 << 31
	sizeTombstone = 1 << 30
)

// SizeOf returns the size of a message whose header and payload have these lengths.
func SizeOf(header, payload int) Size {
	size := Size(header + payload)
	if header > 0 {
		size |= sizeHasHeader
	}
	return size
}

// Bytes returns the combined length of header and payload.
func (s Size) Bytes() uint64 { return uint64(s &^ (sizeHasHeader | sizeTombstone)) }

// HasHeader reports whether the message has a header.
func (s Size) HasHeader() bool { return s&sizeHasHeader != 0 }

// Tombstone reports whether the message marks the deletion of its subject: it is a delete marker or a key-value purge.
func (s Size) Tombstone() bool { return s&sizeTombstone != 0 }

// AsTombstone returns s with the tombstone flag set.
func (s Size) AsTombstone() Size { return s | sizeTombstone }

// row is the metadata of one message. It takes 16 bytes, so four rows share a cache line.
type row struct {
	time    int64
	subject uint32
	size    Size
}

// page holds the rows of the sequences [number*pageRows, (number+1)*pageRows). The row of a removed message means nothing.
//
// Rows are written to plain, and move to packed when the stream goes on to another page. The last few messages of a page return to plain.
// None of that is observable.
type page struct {
	// packed holds the positions below packedEnd, and plain, if not nil, those from there to end.
	packed packedRows
	plain  *plainRows
	// tallied, if not nil, marks the messages that their subjects count in a tally instead of listing them. It may mark removed ones.
	tallied        *bitmap
	packedEnd, end int
	// bits has bit i set if the message at position i exists. It duplicates Index.live in the form that checkpoints and searches use.
	// A page with all its messages shares fullBitmap; see ownBits.
	bits *bitmap
	// live is the number of messages. A page without messages is freed.
	live int
	// bytes and sum are the page's shares of Index.bytes and Index.sum.
	bytes, sum uint64
	// due is a lower bound on when a TTL in the page expires, or 0 if none does.
	due int64
}

// plainRows holds rows in the order in which they were written. Sequences that the stream skipped take no room: a mirror with a filter or a
// forged archive may have a single message in each page.
type plainRows struct {
	rows []row
	// ttls parallels rows. It is nil until a message has a TTL.
	ttls []TTL
	// written marks the positions that rows has an element for. first is the lowest of them.
	written bitmap
	first   int
}

// write appends the row for a position at or after p.end.
func (p *page) write(index int, r row, ttl TTL) {
	assert.True(index >= p.end, "rows are written in order", uint64(index), uint64(p.end))
	if p.plain == nil {
		p.plain = &plainRows{}
	}
	plain := p.plain
	if len(plain.rows) == 0 {
		plain.first = index
	}
	if len(plain.rows) == cap(plain.rows) {
		plain.rows = append(make([]row, 0, min(max(2*cap(plain.rows), pageRowsMin), pageRows)), plain.rows...)
	}
	if plain.ttls == nil && ttl != NoTTL {
		plain.ttls = make([]TTL, len(plain.rows), cap(plain.rows))
	}
	plain.rows = append(plain.rows, r)
	if plain.ttls != nil {
		plain.ttls = append(plain.ttls, ttl)
	}
	plain.written.set(index)
	p.end = index + 1
}

// slot returns where the plain rows hold a position in [p.packedEnd, p.end). It is negative if that was not written.
func (p *page) slot(index int) int {
	plain := p.plain
	if len(plain.rows) == p.end-plain.first { // no gaps
		return index - plain.first
	}
	if !plain.written.has(index) {
		return -1
	}
	return plain.written.rank(index)
}

// row returns the row at a position below p.end. One that was not written is zero, or repeats another.
func (p *page) row(index int) row {
	if index < p.packedEnd {
		return row{time: p.packed.time(index), subject: p.packed.subject(index), size: p.packed.size(index)}
	}
	if slot := p.slot(index); slot >= 0 {
		return p.plain.rows[slot]
	}
	return row{}
}

// rows yields each position below p.end with its row, in less time than row needs for them.
func (p *page) rows(yield func(index int, r row) bool) {
	for index, r := range p.packed.all {
		if !yield(index, r) {
			return
		}
	}
	for index := p.packedEnd; index < p.end; index++ {
		if !yield(index, p.row(index)) {
			return
		}
	}
}

// messages is like rows for the positions that hold a message.
func (p *page) messages(yield func(index int, r row) bool) {
	if p.live < p.end/2 {
		p.bits.all(func(index int) bool { return yield(index, p.row(index)) })
		return
	}
	p.rows(func(index int, r row) bool { return !p.bits.has(index) || yield(index, r) })
}

// time, subject and size return one field of a row. In packed rows, each has its own cost.

func (p *page) time(index int) int64 {
	if index < p.packedEnd {
		return p.packed.time(index)
	}
	return p.row(index).time
}

func (p *page) subject(index int) uint32 {
	if index < p.packedEnd {
		return p.packed.subject(index)
	}
	return p.row(index).subject
}

func (p *page) size(index int) Size {
	if index < p.packedEnd {
		return p.packed.size(index)
	}
	return p.row(index).size
}

// ttl is like row for the TTL.
func (p *page) ttl(index int) TTL {
	if index < p.packedEnd {
		return p.packed.ttl(index)
	}
	if p.plain.ttls == nil {
		return NoTTL
	}
	if slot := p.slot(index); slot >= 0 {
		return p.plain.ttls[slot]
	}
	return NoTTL
}

func (p *page) hasTTLs() bool {
	return p.packed != nil && p.packed.hasTTLs() || p.plain != nil && p.plain.ttls != nil
}

// packable reports whether the page has plain rows that are worth packing.
func (p *page) packable() bool {
	if p.plain == nil || p.packed != nil {
		return p.plain != nil
	}
	// A checkpoint with plain rows does not tell a row of zeros from one that was not written.
	return len(p.plain.rows)*packedGapsRatio >= p.end && p.bits.without(&p.plain.written) == bitmap{}
}

// pack packs the rows of a packable page, and returns the memory of the plain ones.
func (p *page) pack() (spare []row) {
	spare = p.plain.rows[:0]
	p.adopt(p.appendPacked(nil))
	return spare
}

// thin drops the rows of removed messages, and returns the memory of the plain rows, or nil. The page must get no more messages.
func (p *page) thin() (spare []row) {
	kept := page{plain: &plainRows{rows: make([]row, 0, p.live)}}
	for index := range p.bits.all {
		kept.write(index, p.row(index), p.ttl(index))
	}
	if p.plain != nil {
		spare = p.plain.rows[:0]
	}
	p.packed, p.packedEnd = nil, 0
	p.plain = kept.plain
	return spare
}

// adopt replaces all rows of the page.
func (p *page) adopt(packed packedRows) {
	p.packed, p.plain = packed, nil
	p.end = packed.len()
	p.packedEnd = p.end
}

// ownBits returns the bits of the page, for a change.
func (p *page) ownBits() *bitmap {
	if p.bits == fullBitmap {
		p.bits = new(*fullBitmap)
	}
	return p.bits
}

// listed returns the messages of the page that are not tallied.
func (p *page) listed() bitmap {
	if p.tallied == nil {
		return *p.bits
	}
	return p.bits.without(p.tallied)
}
