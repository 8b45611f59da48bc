package index

import (
	"math/bits"

	"weir/spec/assert"
)

const (
	// pageRows is the number of sequences in one page, and in one row section.
	pageRows = 1024
	// pageRowsMin is the initial capacity of a page that does not follow a well-filled one. It keeps tiny and sparse streams small.
	pageRowsMin = 4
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

// page holds the rows of the sequences [number*pageRows, (number+1)*pageRows). Removing a message leaves its row unchanged.
type page struct {
	// rows holds the rows that were written, in order. Sequences that the stream skipped take no room: a mirror with a filter or a forged
	// archive may have a single message in each page.
	rows []row
	// written has bit i set if rows has an element for the sequence number*pageRows+i. end is the position after the last row.
	written [pageRows / 64]uint64
	end     int
	// bits has bit i set if the message at position i exists. It duplicates Index.live in the form that checkpoints use.
	bits [pageRows / 64]uint64
	// live is the number of messages. A page without messages is freed.
	live int
	// bytes and sum are the page's shares of Index.bytes and Index.sum.
	bytes, sum uint64
	// ttls parallels rows. It is nil until a message of the page has a TTL.
	ttls []TTL
	// due is a lower bound on when a TTL in the page expires, or 0 if none does.
	due int64
}

// pageTable maps page numbers to the pages that hold messages.
type pageTable struct {
	pages map[uint64]*page
	// recent caches the last two pages found: a stream at its limit alternates between its first and its last page.
	recent [2]cachedPage
}

type cachedPage struct {
	page   *page // nil if the entry is unused
	number uint64
}

func newPageTable() pageTable { return pageTable{pages: make(map[uint64]*page)} }

func (t *pageTable) find(number uint64) *page {
	for i := range t.recent {
		if c := &t.recent[i]; c.number == number && c.page != nil {
			return c.page
		}
	}
	p := t.pages[number]
	if p != nil {
		t.recent[0], t.recent[1] = cachedPage{p, number}, t.recent[0]
	}
	return p
}

// put writes the row and TTL of a new message and returns its page.
func (t *pageTable) put(seq uint64, r row, ttl TTL) *page {
	number, index := seq/pageRows, int(seq%pageRows)
	p := t.find(number)
	if p == nil {
		p = &page{}
		t.pages[number] = p
		if before := t.pages[number-1]; before != nil && len(before.rows) > pageRows/2 {
			p.rows = make([]row, 0, pageRows)
		}
	}
	p.write(index, r, ttl)
	p.bits[index/64] |= 1 << (index % 64)
	p.live++
	return p
}

// write appends the row for a position at or after p.end.
func (p *page) write(index int, r row, ttl TTL) {
	assert.True(index >= p.end, "rows are written in order", uint64(index), uint64(p.end))
	if len(p.rows) == cap(p.rows) {
		p.rows = append(make([]row, 0, min(max(2*cap(p.rows), pageRowsMin), pageRows)), p.rows...)
	}
	if p.ttls == nil && ttl != NoTTL {
		p.ttls = make([]TTL, len(p.rows), cap(p.rows))
	}
	if p.rows = append(p.rows, r); p.ttls != nil {
		p.ttls = append(p.ttls, ttl)
	}
	p.written[index/64] |= 1 << (index % 64)
	p.end = index + 1
}

// slot returns where rows holds a position below p.end, or -1 if it was not written.
func (p *page) slot(index int) int {
	word, bit := p.written[index/64], uint64(1)<<(index%64)
	if word&bit == 0 {
		return -1
	}
	slot := bits.OnesCount64(word & (bit - 1))
	for _, word := range p.written[:index/64] {
		slot += bits.OnesCount64(word)
	}
	return slot
}

// row returns the row at a position below p.end. One that was not written is zero.
func (p *page) row(index int) row {
	if len(p.rows) == p.end { // no gaps
		return p.rows[index]
	}
	if slot := p.slot(index); slot >= 0 {
		return p.rows[slot]
	}
	return row{}
}

// ttl is like row for the TTL.
func (p *page) ttl(index int) TTL {
	if p.ttls == nil {
		return NoTTL
	}
	if len(p.rows) == p.end {
		return p.ttls[index]
	}
	if slot := p.slot(index); slot >= 0 {
		return p.ttls[slot]
	}
	return NoTTL
}

func (t *pageTable) ttl(seq uint64) TTL { return t.find(seq / pageRows).ttl(int(seq % pageRows)) }

func (t *pageTable) at(seq uint64) row {
	return t.find(seq / pageRows).row(int(seq % pageRows))
}

// drop marks a message as removed and reports whether that freed its page.
func (t *pageTable) drop(seq uint64) (freed bool) {
	number := seq / pageRows
	p := t.find(number)
	index := seq % pageRows
	p.bits[index/64] &^= 1 << (index % 64)
	p.live--
	if p.live > 0 {
		return false
	}
	t.free(number)
	return true
}

func (t *pageTable) free(number uint64) {
	delete(t.pages, number)
	clear(t.recent[:])
}
