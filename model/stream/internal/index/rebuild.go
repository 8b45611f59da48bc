package index

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/section"
)

// rebuild derives the sequences per subject, the totals, the expiry queue and the free subject IDs from the rows, the live set and the summaries.
func (l *Loader) rebuild() error {
	x := l.index
	for number, p := range x.pages.pages { // order-free: looks for any page that is wrong
		if p.live == 0 {
			return fmt.Errorf("%w: rows %d have no messages", section.ErrMalformed, number)
		}
		if _, last := p.bits.bounds(); last >= p.end {
			return fmt.Errorf("%w: message %d has no row", section.ErrMalformed, number*pageRows+uint64(last))
		}
		if number*pageRows+uint64(p.end) > x.last+1 {
			return fmt.Errorf("%w: rows %d reach beyond the last sequence", section.ErrMalformed, number)
		}
	}
	x.newest, _ = x.live.Last()
	if err := l.reserveTallies(); err != nil {
		return err
	}
	for seq, ok := x.live.First(); ok; seq, ok = x.live.Next((seq/chunkSeqs + 1) * chunkSeqs) {
		if err := l.rebuildChunk(seq / chunkSeqs); err != nil {
			return err
		}
	}
	x.expiries.rebuild(&x.pages)
	for id := range x.Subjects.next {
		if row := x.Subjects.row(id); row.text == "" {
			x.Subjects.free.Add(uint64(id))
		} else if row.seqs.Len() == 0 {
			return fmt.Errorf("%w: subject %d has no messages", section.ErrMalformed, id)
		}
	}
	lowest, ok := x.live.First()
	if x.live.Len() != l.count || x.bytes != l.bytes || ok && lowest != x.first {
		return fmt.Errorf("%w: %d messages of %d bytes in [%d, %d], the head has %d of %d in [%d, %d]", section.ErrMalformed,
			x.live.Len(), x.bytes, lowest, x.newest, l.count, l.bytes, x.first, x.last)
	}
	return nil
}

// eachTally yields the subject IDs and tallies in the summary of a chunk.
func (l *Loader) eachTally(chunk uint64) func(yield func(uint32, tally) bool) {
	return func(yield func(uint32, tally) bool) {
		for data := l.tallies[chunk]; len(data) >= talliedBytes; data = data[talliedBytes:] {
			first, last := binary.LittleEndian.Uint16(data[4:]), binary.LittleEndian.Uint16(data[6:])
			t := tally{first: chunk*chunkSeqs + uint64(first), span: uint32(last - first), count: uint32(binary.LittleEndian.Uint16(data[8:])) + 1}
			if !yield(binary.LittleEndian.Uint32(data), t) {
				return
			}
		}
	}
}

// reserveTallies checks the form of the summaries, and notes how many tallies each subject gets: growing their lists would cost more than
// the rest of a start.
func (l *Loader) reserveTallies() error {
	if len(l.tallies) == 0 {
		return nil
	}
	x := l.index
	l.reserved = make([]uint32, x.Subjects.next)
	for _, chunk := range slices.Sorted(maps.Keys(l.tallies)) {
		lowest := uint32(0)
		for id, t := range l.eachTally(chunk) {
			if id < lowest || !x.Subjects.taken(id) || t.last()/chunkSeqs != chunk || t.last() > x.last {
				return fmt.Errorf("%w: the summary of chunk %d has a wrong tally of subject %d", section.ErrMalformed, chunk, id)
			}
			lowest = id + 1
			l.reserved[id]++
		}
	}
	return nil
}

// rebuildChunk adds the messages of a chunk to their subjects and to the totals. The chunks before it are done.
func (l *Loader) rebuildChunk(chunk uint64) error {
	x := l.index
	counted := 0
	for id, t := range l.eachTally(chunk) {
		counted += int(t.count)
		if m := &x.Subjects.row(id).seqs; m.tallied == nil {
			m.tallied = &tallied{pages: &x.pages, id: id, tallies: make([]tally, 0, l.reserved[id])}
		}
		x.addTally(id, t)
	}
	summarized := counted > 0
	for number := chunk * chunkPages; number < (chunk+1)*chunkPages; number++ {
		p := x.pages.pages[number]
		if p == nil {
			continue
		}
		if err := l.rebuildPage(number, p, summarized); err != nil {
			return err
		}
		listed := p.listed()
		counted -= p.live - listed.count()
	}
	switch {
	case counted != 0 || summarized && !l.Trust && !l.talliesMatchRows(chunk):
		return fmt.Errorf("%w: the summary of chunk %d contradicts its messages", section.ErrMalformed, chunk)
	case !summarized && chunk < x.last/chunkSeqs: // the checkpoint may be of a version without summaries
		x.tally(chunk)
	}
	return nil
}

// rebuildPage adds the listed messages of a page to their subjects, and all to the totals. If summarized is set, the page has its totals.
func (l *Loader) rebuildPage(number uint64, p *page, summarized bool) error {
	x := l.index
	if p.tallied == fullBitmap && p.end < pageRows {
		p.tallied = new(p.bits)
	}
	if err := x.relist(number, p); err != nil {
		return err
	}
	if !summarized || !l.Trust {
		bytes, sum, err := x.totalsOf(number, p)
		if err != nil {
			return err
		}
		if summarized && (bytes != p.bytes || sum != p.sum) {
			return fmt.Errorf("%w: the summary of rows %d contradicts them", section.ErrMalformed, number)
		}
		p.bytes, p.sum = bytes, sum
	}
	x.bytes += p.bytes
	x.sum += p.sum
	if p.hasTTLs() {
		p.due = p.firstExpiry()
	}
	x.shrinkPage(number, p)
	return nil
}

// relist adds the listed messages of a page to their subjects.
func (x *Index) relist(number uint64, p *page) error {
	for word, listed := range p.listed() {
		if listed == 0 {
			continue
		}
		g := group{p, number*pageRows + uint64(word*wordBits), listed}
		for bit, id := range g.subjects {
			seq := g.first + uint64(bit)
			if !x.Subjects.taken(id) {
				return errFreeSubject(seq, id)
			}
			m := &x.Subjects.row(id).seqs
			if t := m.tallyIn(seq / chunkSeqs); t != nil && seq <= t.last() {
				return fmt.Errorf("%w: message %d is missing in the tally of its subject", section.ErrMalformed, seq)
			}
			m.listed.Add(seq)
		}
	}
	return nil
}

func errFreeSubject(seq uint64, id uint32) error {
	return fmt.Errorf("%w: message %d has subject id %d, which is free", section.ErrMalformed, seq, id)
}

// totalsOf computes the shares of a page in Index.bytes and Index.sum from its rows.
func (x *Index) totalsOf(number uint64, p *page) (bytes, sum uint64, err error) {
	recent, text, hash := NoSubject, "", uint64(0)
	for index, r := range p.messages {
		seq := number*pageRows + uint64(index)
		if r.subject != recent || recent == NoSubject {
			if !x.Subjects.taken(r.subject) {
				return 0, 0, errFreeSubject(seq, r.subject)
			}
			recent, text = r.subject, x.Subjects.Text(r.subject)
			hash = digest.Text(text)
		}
		bytes += x.Accounted(len(text), r.size)
		sum += hashMessage(seq, r, hash) + hashTTL(seq, p.ttl(index))
	}
	return bytes, sum, nil
}

// talliesMatchRows reports whether the tallies of a chunk count exactly the messages that are marked as tallied.
func (l *Loader) talliesMatchRows(chunk uint64) (match bool) {
	x := l.index
	left := make(map[uint32]*tally)
	for id, t := range l.eachTally(chunk) {
		left[id] = &t
	}
	match = true
	x.pages.ascend(chunk*chunkSeqs, chunk*chunkSeqs+chunkSeqs-1, func(g group) bool {
		g.messages &= g.page.tallied[g.word()]
		for bit, id := range g.subjects {
			seq, t := g.first+uint64(bit), left[id]
			if t == nil || t.count == 0 || seq < t.first || seq > t.last() {
				match = false
				break
			}
			t.count--
		}
		return match
	})
	return match // the caller has compared the sums, so no tally has anything left
}
