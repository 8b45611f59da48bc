package index

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/section"
)

// rebuild derives the sequences per subject, the totals, the expiry queue, the free subject IDs and the tree of subjects from the rows,
// the live set and the summaries.
func (l *Loader) rebuild() error {
	x := l.index
	x.newest, _ = x.live.Last()
	if err := l.addTallies(); err != nil {
		return err
	}
	for _, chunk := range slices.Sorted(maps.Keys(x.pages.chunks)) {
		if err := l.rebuildChunk(chunk); err != nil {
			return err
		}
	}
	if l.hasTTLs {
		x.expiries.rebuild(&x.pages)
	}
	for id := range x.Subjects.next {
		if row := x.Subjects.row(id); row.text == "" {
			x.Subjects.free.Add(uint64(id))
		} else if row.seqs.Len() == 0 {
			return fmt.Errorf("%w: subject %d has no messages", section.ErrMalformed, id)
		}
	}
	if !x.Subjects.buildIndex() {
		return fmt.Errorf("%w: a subject has two IDs", section.ErrMalformed)
	}
	lowest, ok := x.live.First()
	if x.live.Len() != l.count || x.bytes != l.bytes || ok && lowest != x.first {
		return fmt.Errorf("%w: %d messages of %d bytes in [%d, %d], the head has %d of %d in [%d, %d]", section.ErrMalformed,
			x.live.Len(), x.bytes, lowest, x.newest, l.count, l.bytes, x.first, x.last)
	}
	return nil
}

// rebuildChunk adds the messages of a chunk to their subjects and to the totals. The chunks before it are done.
func (l *Loader) rebuildChunk(chunk uint64) error {
	x := l.index
	counted := l.counted[chunk]
	summarized := counted > 0
	for i, p := range x.pages.in(chunk) {
		if p == nil {
			continue
		}
		number := chunk*chunkPages + uint64(i)
		if err := x.checkBounds(number, p); err != nil {
			return err
		}
		listed, err := x.relist(number, p)
		if err != nil {
			return err
		}
		if err := l.rebuildPage(number, p, summarized); err != nil {
			return err
		}
		counted -= p.live - listed
	}
	switch {
	case counted != 0 || summarized && !l.Trust && !l.talliesMatchRows(chunk):
		return fmt.Errorf("%w: the summary of chunk %d contradicts its messages", section.ErrMalformed, chunk)
	case l.lastSummary <= chunk && chunk < x.last/chunkSeqs: // the checkpoint may have interrupted this, or be of a version without summaries
		// The last pass is left to the next messages: what changes during a load does not reach the next checkpoint.
		x.continueTally(math.MaxInt32)
		x.beginTally(chunk)
	}
	return nil
}

// checkBounds checks that a page has messages, that each has a row, and that no row lies beyond the stream.
func (x *Index) checkBounds(number uint64, p *page) error {
	if p.live == 0 {
		return fmt.Errorf("%w: rows %d have no messages", section.ErrMalformed, number)
	}
	if _, last := p.bits.bounds(); last >= p.end {
		return fmt.Errorf("%w: message %d has no row", section.ErrMalformed, number*pageRows+uint64(last))
	}
	if number*pageRows+uint64(p.end) > x.last+1 {
		return fmt.Errorf("%w: rows %d reach beyond the last sequence", section.ErrMalformed, number)
	}
	return nil
}

// rebuildPage adds the messages of a page to the totals. If summarized is set, the page has its own.
func (l *Loader) rebuildPage(number uint64, p *page, summarized bool) error {
	x := l.index
	if p.tallied == fullBitmap && p.end < pageRows {
		p.tallied = new(*p.bits)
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
	if l.hasTTLs && p.hasTTLs() {
		p.due = x.firstExpiry(number, p)
	}
	x.shrinkPage(number, p)
	return nil
}

// relist adds the listed messages of a page to their subjects, and returns their number.
func (x *Index) relist(number uint64, p *page) (count int, err error) {
	if p.tallied == fullBitmap {
		return 0, nil
	}
	for word, listed := range p.listed() {
		if listed == 0 {
			continue
		}
		g := group{p, number*pageRows + uint64(word*wordBits), listed}
		for bit, id := range g.subjects {
			seq := g.first + uint64(bit)
			if !x.Subjects.taken(id) {
				return 0, errFreeSubject(seq, id)
			}
			m := &x.Subjects.row(id).seqs
			if t := m.tallyIn(seq / chunkSeqs); t != nil && seq <= t.last() {
				return 0, fmt.Errorf("%w: message %d is missing in the tally of its subject", section.ErrMalformed, seq)
			}
			m.listed.Add(seq)
			count++
		}
	}
	return count, nil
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
	for data := range slices.Chunk(l.tallies[chunk], talliedBytes) {
		id, t := readTally(data, chunk)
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
