package msgstore

import (
	"cmp"
	"slices"
	"time"
)

const (
	// pageMessages is how many messages a page should have, as far as its size allows: what a consumer is handed at once.
	pageMessages = 1024
	// pagesPerBudget is how many pages of the largest size fit into the budget; of the smallest, four times as many.
	pagesPerBudget = 16
	// pageBytesMin is the least that a page may hold, whatever the budget.
	pageBytesMin = 1 << 10
	// pageMessagesMin is how many average messages must fit into a page. Larger ones are read as efficiently one by one.
	pageMessagesMin = 4
	// pageEntryBytes is the memory of a Msg.
	pageEntryBytes = 88
	// streakMin misses in a row, each at most stride messages after the one before, show a sequential reader.
	streakMin = 4
	stride    = 8
	// pageIdle is after how long without use a page gives way to another.
	pageIdle = 2 * time.Second
)

// Pages reads ahead for sequential readers of all streams of a server. A page holds consecutive messages of one block. Reading one is a hint
// that may fail or be left out: a reader that misses it reads its messages one by one. Pages does no I/O and is not safe for concurrent
// use.
//
// A page cannot be out of date. It belongs to one block of one Index, whose messages never change, and the Index says which of them live.
type Pages struct {
	budget int
	pages  []*Page // the most recently used first
	wanted []*Page
}

// Page is a page that is wanted, being read, or there.
type Page struct {
	// Loc is what Files.ReadAhead is to read.
	Loc Loc
	// Index is the index that it belongs to, until Fill.
	Index *Index

	block       *form  // identifies the block
	first, last uint64 // until it is there, last is an estimate
	messages    []Msg  // nil until it is there
	bytes       int
	next        int // where the message after the last hit is
	hits        int
	usedAt      time.Duration
}

// streak follows the misses of a stream.
type streak struct {
	last   uint64
	length int
}

// NewPages returns a cache of about the given size.
func NewPages(bytes int) *Pages { return &Pages{budget: max(bytes, 4*pagesPerBudget*pageBytesMin)} }

// Get returns a live message that is in a page. Its bytes are immutable. now is monotonic.
func (p *Pages) Get(x *Index, seq uint64, now time.Duration) (Msg, bool) {
	if len(p.pages) == 0 {
		return Msg{}, false
	}
	b := x.holder(seq)
	if b == nil {
		return Msg{}, false
	}
	at := slices.IndexFunc(p.pages, func(page *Page) bool { return page.messages != nil && page.covers(b, seq) })
	if at < 0 {
		return Msg{}, false
	}
	page := p.pages[at]
	copy(p.pages[1:], p.pages[:at])
	p.pages[0] = page
	m, ok := page.find(seq)
	page.usedAt = now
	if page.hits++; page.hits == 1+len(page.messages)/(2*stride) {
		p.want(x, page.last+1, now)
	}
	return m, ok
}

func (page *Page) covers(b *block, seq uint64) bool {
	return page.block == b.form && page.first <= seq && seq <= page.last
}

func (page *Page) find(seq uint64) (Msg, bool) {
	at := page.next
	if at == len(page.messages) || page.messages[at].Seq != seq {
		var found bool
		at, found = slices.BinarySearchFunc(page.messages, seq, func(m Msg, seq uint64) int { return cmp.Compare(m.Seq, seq) })
		if !found {
			return Msg{}, false
		}
	}
	page.next = at + 1
	return page.messages[at], true
}

// Missed notes that a message has to be read from the disk.
func (p *Pages) Missed(x *Index, seq uint64, now time.Duration) {
	s := &x.misses
	reach := uint64(stride)
	if b := x.find(seq); b != nil {
		reach *= b.spacing()
	}
	if seq <= s.last || seq-s.last > reach {
		s.length = 0
	}
	s.last = seq
	if s.length++; s.length%streakMin == 0 {
		p.want(x, seq+1, now)
	}
}

// want asks for the page that begins with the first live message from a sequence on, unless that is in memory or there is no room.
func (p *Pages) want(x *Index, from uint64, now time.Duration) {
	b, seq := x.nextLive(from)
	if b == nil || slices.ContainsFunc(p.pages, func(page *Page) bool { return page.covers(b, seq) }) {
		return
	}
	largest, average := p.budget/pagesPerBudget, max(1, b.average(&b.live))
	loc := b.place(seq)
	if int(loc.Offset) >= b.base || average*pageMessagesMin > largest {
		return
	}
	loc.Size = uint32(min(max(average*pageMessages, largest/4), largest))
	loc.limit = uint32(b.base)
	messages := int(loc.Size) / average
	page := &Page{Loc: loc, Index: x, block: b.form, first: seq, last: seq + uint64(messages)*b.spacing(), usedAt: now}
	page.bytes = int(loc.Size) + messages*pageEntryBytes
	if p.makeRoom(now) >= page.bytes {
		p.pages = append(p.pages, page)
		p.wanted = append(p.wanted, page)
	}
}

// makeRoom drops the pages that have been read to their end or are idle, and returns the free bytes. Pages in use stay, so that too many
// readers do not evict each other's pages before they are read.
func (p *Pages) makeRoom(now time.Duration) int {
	p.pages = slices.DeleteFunc(p.pages, func(page *Page) bool {
		return page.messages != nil && (page.next == len(page.messages) || now-page.usedAt > pageIdle)
	})
	free := p.budget
	for _, page := range p.pages {
		free -= page.bytes
	}
	return free
}

// TakeWanted returns the pages that are to be read. The caller must call Fill for each.
func (p *Pages) TakeWanted() []*Page {
	wanted := p.wanted
	p.wanted = nil
	return wanted
}

// Fill takes the result of Files.ReadAhead; nil if the page was not read.
func (p *Pages) Fill(page *Page, messages []Msg) {
	page.Index = nil
	if len(messages) == 0 {
		p.pages = slices.DeleteFunc(p.pages, func(other *Page) bool { return other == page })
		return
	}
	page.messages = messages
	page.last = messages[len(messages)-1].Seq
	page.bytes = int(page.Loc.Size) + cap(messages)*pageEntryBytes
}

// nextLive returns the first live message from a sequence on, and its block; nil if there is none.
func (x *Index) nextLive(from uint64) (*block, uint64) {
	for _, b := range x.blocks[x.search(from):] {
		if seq, ok := b.live.Next(from); ok {
			return b, seq
		}
	}
	return nil, 0
}

// Ahead reports whether it is the place of a page, not of a message.
func (l *Loc) Ahead() bool { return l.limit > 0 }

// ReadAhead reads the messages of a page, removed ones included. It ends before a message that is damaged or does not fit.
func (f *Files) ReadAhead(loc Loc) []Msg {
	form, err := f.form(loc.Block)
	if err != nil || len(f.unwritten) > 0 {
		return nil
	}
	page := pageBuilder{room: int(loc.Size)}
	if loc.Packed() {
		f.readRunsAhead(loc, &page)
		return page.messages
	}
	places := f.glance([]Loc{loc}, form)
	if len(places) == 0 || places[0].Offset >= loc.limit {
		return nil
	}
	start := places[0].Offset
	data, err := f.bytesAt(Loc{Block: loc.Block, Offset: start, Size: min(loc.Size, loc.limit-start)})
	if err != nil || sequenceOf(data) != loc.Seq {
		return nil
	}
	page.messages = make([]Msg, 0, form.countFrames(data))
	for at := 0; len(page.messages) < cap(page.messages) && form.checkMessage(data[at:], loc.Block, int(start)+at) == nil; {
		m := form.split(data[at:])
		if !page.add(&m) {
			break
		}
		at += form.headBytes() + len(m.Subject) + len(m.Header) + len(m.Payload)
	}
	return page.messages
}

// countFrames returns how many whole messages seem to be in data.
func (f *form) countFrames(data []byte) (count int) {
	for size, ok := f.frameSize(data); ok; size, ok = f.frameSize(data) {
		data = data[size:]
		count++
	}
	return count
}

// readRunsAhead reads whole runs, so that the next page does not decompress one of them again.
func (f *Files) readRunsAhead(loc Loc, page *pageBuilder) {
	cursor, err := f.cursorOf(loc.in)
	if err != nil {
		return
	}
	for entry := max(1, cursor.runs.from(loc.Seq+1)) - 1; entry < cursor.runs.count(); entry++ {
		run, err := cursor.open(entry)
		if err != nil {
			return
		}
		before := page.room
		for run.next() {
			if run.message.Seq >= loc.Seq && !page.add(&run.message) {
				return
			}
		}
		if page.room < before-page.room {
			return // the next run is likely to be as large
		}
	}
}

// pageBuilder collects the messages of a page.
type pageBuilder struct {
	messages []Msg
	room     int // bytes
}

func (p *pageBuilder) add(s *stored) bool {
	m, err := s.expand()
	if p.room -= headBytesOld + len(m.Subject) + len(m.Header) + len(m.Payload); err != nil || p.room < 0 {
		return false
	}
	p.messages = append(p.messages, m)
	return true
}
