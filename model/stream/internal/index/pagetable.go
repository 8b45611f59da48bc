package index

// pageTable maps page numbers to the pages that hold messages.
type pageTable struct {
	chunks map[uint64]*chunkTable // none is empty
	pages  int                    // in all chunks
	// recent caches the last two pages found: a stream at its limit alternates between its first and its last page.
	recent [2]cachedPage
	// searches counts the calls of ascend.
	searches uint64
	// collected counts the groups that collect has searched.
	collected uint64
}

// chunkTable holds the pages of a chunk, and nil for those without messages.
type chunkTable [chunkPages]*page

// noPages stands for a chunk without messages. It must not be changed.
var noPages chunkTable

type cachedPage struct {
	page   *page // nil if the entry is unused
	number uint64
}

func newPageTable() pageTable { return pageTable{chunks: make(map[uint64]*chunkTable)} }

// in returns the pages of a chunk, for reading.
func (t *pageTable) in(chunk uint64) *chunkTable {
	if pages := t.chunks[chunk]; pages != nil {
		return pages
	}
	return &noPages
}

// get returns a page or nil. Unlike find, it leaves the cache alone.
func (t *pageTable) get(number uint64) *page { return t.in(number / chunkPages)[number%chunkPages] }

func (t *pageTable) find(number uint64) *page {
	for i := range t.recent {
		if c := &t.recent[i]; c.number == number && c.page != nil {
			return c.page
		}
	}
	p := t.get(number)
	if p != nil {
		t.recent[0], t.recent[1] = cachedPage{p, number}, t.recent[0]
	}
	return p
}

// locate returns the page of a message and its position there.
func (t *pageTable) locate(seq uint64) (p *page, index int) {
	return t.find(seq / pageRows), int(seq % pageRows)
}

// obtain returns a page, which it creates if necessary.
func (t *pageTable) obtain(number uint64) *page {
	pages := t.chunks[number/chunkPages]
	if pages == nil {
		pages = new(chunkTable)
		t.chunks[number/chunkPages] = pages
	}
	if pages[number%chunkPages] == nil {
		pages[number%chunkPages] = &page{}
		t.pages++
	}
	return pages[number%chunkPages]
}

// put writes the row and TTL of a new message and returns its page. spare, if not nil, is memory for the rows of a new page.
func (t *pageTable) put(seq uint64, r row, ttl TTL, spare []row) *page {
	p, index := t.locate(seq)
	if p == nil {
		p = t.obtain(seq / pageRows)
		p.bits = new(bitmap)
	}
	if p.plain == nil {
		p.plain = &plainRows{rows: spare}
	}
	p.write(index, r, ttl)
	p.bits.set(index)
	p.live++
	if p.live == pageRows {
		p.bits = fullBitmap
	}
	return p
}

func (t *pageTable) free(number uint64) {
	pages := t.chunks[number/chunkPages]
	pages[number%chunkPages] = nil
	t.pages--
	if *pages == noPages {
		delete(t.chunks, number/chunkPages)
	}
	clear(t.recent[:])
}
