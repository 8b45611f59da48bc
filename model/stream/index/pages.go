package index

const (
	// pageRows is the number of sequences in one page, and in one row section.
	pageRows = 1024
	// pageRowsMin is the initial capacity of a stream's first page. It keeps tiny streams small.
	pageRowsMin = 16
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
	// rows[i] belongs to the sequence number*pageRows+i. The slice ends at the last row that was written.
	rows []row
	// bits has bit i set if the message of rows[i] exists. It duplicates Index.live in the form that checkpoints use.
	bits [pageRows / 64]uint64
	// live is the number of messages. A page without messages is freed.
	live int
	// bytes and sum are the page's shares of Index.bytes and Index.sum.
	bytes, sum uint64
	// ttls parallels rows. It is nil until a message of the page has a TTL.
	ttls *[pageRows]TTL
	// due is a lower bound on when a TTL in the page expires, or 0 if none does.
	due int64
}

// pageTable maps page numbers to the pages that hold messages.
type pageTable struct {
	pages map[uint64]*page
	// recent and recentNumber cache the last lookup. recent may be nil.
	recent       *page
	recentNumber uint64
}

func newPageTable() pageTable { return pageTable{pages: make(map[uint64]*page)} }

func (t *pageTable) find(number uint64) *page {
	if t.recent != nil && t.recentNumber == number {
		return t.recent
	}
	p := t.pages[number]
	if p != nil {
		t.recent, t.recentNumber = p, number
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
		t.recent, t.recentNumber = p, number
		if number > 0 {
			p.rows = make([]row, 0, pageRows)
		}
	}
	p.grow(index + 1)
	p.rows[index] = r
	p.bits[index/64] |= 1 << (index % 64)
	p.live++
	p.setTTL(index, ttl)
	return p
}

func (p *page) setTTL(index int, ttl TTL) {
	if p.ttls == nil && ttl == NoTTL {
		return
	}
	if p.ttls == nil {
		p.ttls = new([pageRows]TTL)
	}
	p.ttls[index] = ttl
}

func (t *pageTable) ttl(seq uint64) TTL {
	if p := t.find(seq / pageRows); p.ttls != nil {
		return p.ttls[seq%pageRows]
	}
	return NoTTL
}

// grow extends the page to at least n rows.
func (p *page) grow(n int) {
	if n <= len(p.rows) {
		return
	}
	if n > cap(p.rows) {
		capacity := max(2*cap(p.rows), n, pageRowsMin)
		grown := make([]row, len(p.rows), min(capacity, pageRows))
		copy(grown, p.rows)
		p.rows = grown
	}
	p.rows = p.rows[:n]
}

func (t *pageTable) at(seq uint64) row {
	return t.find(seq / pageRows).rows[seq%pageRows]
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
	t.recent = nil
}
