package index

import (
	"math"
	"math/bits"

	"weir/model/seqset"
	"weir/model/stream/internal/section"
)

// Messages that are no longer the newest are compacted in two ways, which nobody outside of the index can observe:
//
//   - When the stream leaves a page, its rows are packed (packedRows).
//   - When it leaves a chunk, the subjects that are frequent there stop listing these messages, and keep a tally (Messages). The rows
//     name the subject of each message anyway.
//
// A page is packed when the first message beyond it is added. Tallying a chunk takes longer, so it is spread over the messages of the next.

const (
	// chunkSeqs and chunkPages are the numbers of sequences and pages in one chunk, and in one live section.
	chunkSeqs  = 65536
	chunkPages = chunkSeqs / pageRows
)

// compaction says when messages are compacted.
type compaction struct {
	// every is a power of two, at most chunkSeqs. Messages are tallied whenever the sequence passes a multiple of it.
	every uint64
	// A subject gets a tally for at least inChunk messages, if it has at least inStream. For fewer a list is hardly larger.
	inChunk, inStream uint64
	// A stream with a limit per subject removes an old message at a random place for each publish. Up to these limits that stays fast, at the
	// price of memory: its rows stay plain, and its messages listed.
	plainLimit, listedLimit uint64
}

var compactionDefault = compaction{every: chunkSeqs, inChunk: 4, inStream: 32, plainLimit: 64, listedLimit: 10_000}

// limitedTo reports whether the stream keeps at most so many messages for each subject.
func (x *Index) limitedTo(limit uint64) bool { return x.perSubject > 0 && x.perSubject <= limit }

// SetSlice sets Slice. Below the default, messages are also compacted after about that many, so that the small streams of tests and
// simulations meet packed pages and tallies everywhere.
func (x *Index) SetSlice(budget int) {
	x.Slice = budget
	x.compaction = compactionDefault
	if budget < SliceDefault {
		x.compaction = compaction{every: 1 << bits.Len(uint(budget)), inChunk: 2, inStream: 2}
	}
}

// compactBefore compacts what a new message at seq leaves behind. It returns memory for the rows of a new page, or nil.
func (x *Index) compactBefore(seq uint64) (spare []row) {
	before := x.newest
	x.newest = seq
	if x.tallying.active {
		x.continueTally(tallyCreditPerAdd)
	}
	if before^seq < min(x.compaction.every, pageRows) {
		return nil
	}
	switch p := x.pages.find(before / pageRows); {
	case p == nil:
	case p.live <= thinPage && before/pageRows < seq/pageRows:
		spare = p.thin()
		x.dirty.Add(section.Rows | before/pageRows)
	case p.packable() && !x.limitedTo(x.compaction.plainLimit):
		spare = p.pack()
		x.dirty.Add(section.Rows | before/pageRows)
	}
	if before^seq >= x.compaction.every {
		x.continueTally(math.MaxInt32)
		x.beginTally(before / chunkSeqs)
		if x.compaction.every < chunkSeqs { // the chunk may get more messages
			x.continueTally(math.MaxInt32)
		}
	}
	return spare
}

// tallying is a pass over the rows of a chunk, which turns listed messages into tallies for the subjects that have enough. It may be
// interrupted after any subject, and the index may change then.
type tallying struct {
	active   bool
	at, last uint64 // the sequences that are left
	// credit is the work that the pass may do, in messages that it marks. It is negative while the last subject has not been paid off.
	credit int
}

const (
	// tallySubjectCost is the cost of looking at a subject, in the unit of tallying.credit.
	tallySubjectCost = 3
	// tallyCreditPerAdd completes a pass within the next chunk, unless that has gaps.
	tallyCreditPerAdd = tallySubjectCost + 1
)

// beginTally starts the pass for a chunk. No later chunk may have tallies, or get any before it is complete.
func (x *Index) beginTally(chunk uint64) {
	if x.live.Len() < x.compaction.inChunk*uint64(x.Subjects.Len()) {
		return // most subjects have few messages, and take more memory than these do
	}
	if !x.limitedTo(x.compaction.listedLimit) {
		x.tallying = tallying{active: true, at: chunk * chunkSeqs, last: chunk*chunkSeqs + chunkSeqs - 1}
	}
}

// continueTally gives credit to the pass, if there is one, and goes on until that is spent.
func (x *Index) continueTally(credit int) {
	t := &x.tallying
	for t.credit += credit; t.active && t.credit > 0; t.active = t.at <= t.last {
		p := x.pages.get(t.at / pageRows)
		if p == nil {
			t.at = (t.at/pageRows + 1) * pageRows
			continue
		}
		listed := p.listed()
		index, found := listed.next(int(t.at % pageRows))
		if !found {
			p.shareTallied()
			t.at = (t.at/pageRows + 1) * pageRows
			continue
		}
		t.credit -= tallySubjectCost + x.tallySubject(p.subject(index), t.at/chunkSeqs)
		t.at = t.at/pageRows*pageRows + uint64(index) + 1
		if index == pageRows-1 {
			p.shareTallied()
		}
	}
	t.credit = min(t.credit, 0)
}

// tallySubject tallies the listed messages of a subject in a chunk, of which there must be one, and returns their number. It does nothing
// and returns 0 if they are too few.
func (x *Index) tallySubject(id uint32, chunk uint64) (tallied int) {
	m, end := x.Subjects.Seqs(id), chunk*chunkSeqs+chunkSeqs-1
	first, _ := m.listed.Next(chunk * chunkSeqs)
	count, t := m.listed.CountRange(first, end), m.tallyIn(chunk)
	if t == nil && (count < x.compaction.inChunk || m.Len() < x.compaction.inStream) {
		return 0
	}
	if t == nil {
		t = x.addTally(id, tally{first: first})
	}
	last, _ := m.listed.Prev(end)
	t.span = uint32(last - t.first)
	t.count += uint32(count)
	m.tallied.count += count
	x.markTallied(&m.listed, first, last)
	m.listed.RemoveRange(first, last)
	if x.plan != nil {
		x.plan.invalidate(first, id)
	}
	x.dirty.Add(section.Live | chunk)
	return int(count)
}

// addTally appends a tally to those of a subject, and returns its place.
func (x *Index) addTally(id uint32, t tally) *tally {
	m := &x.Subjects.row(id).seqs
	if m.tallied == nil {
		m.tallied = &tallied{pages: &x.pages, id: id}
	}
	m.tallied.tallies = append(m.tallied.tallies, t)
	m.tallied.count += uint64(t.count)
	ids := x.talliedIn[t.chunk()]
	if ids == nil {
		ids = new(seqset.Set)
		x.talliedIn[t.chunk()] = ids
	}
	ids.Add(uint64(id))
	return &m.tallied.tallies[len(m.tallied.tallies)-1]
}

// markTallied marks the messages of a set from first, which is one of them, to last. They lie in one chunk.
func (x *Index) markTallied(seqs *seqset.Set, first, last uint64) {
	pages := x.pages.in(first / chunkSeqs)
	for seq, ok := first, true; ok && seq <= last; seq, ok = seqs.Next(seq + 1) {
		p := pages[seq/pageRows%chunkPages]
		if p.tallied == nil {
			p.tallied = new(bitmap)
		}
		p.tallied.set(int(seq % pageRows))
	}
}

// shareTallied saves the memory of the marks if they cover all messages that the page can ever have.
func (p *page) shareTallied() {
	if p.tallied != nil && p.end == pageRows && p.listed() == (bitmap{}) {
		p.tallied = fullBitmap
	}
}

// shrinkPage releases the memory of a page that has lost messages, which have left x.live. The keys of a bucket that nobody overwrites may each
// be the last message of a page.
func (x *Index) shrinkPage(number uint64, p *page) {
	switch {
	case p.live == 0:
		x.freePage(number)
	case p.live <= thinPage && number < x.newest/pageRows:
		p.thin()
		x.dirty.Add(section.Rows | number)
	}
}

func (x *Index) freePage(number uint64) {
	x.pages.free(number)
	x.dirty.Add(section.Rows | number)
	chunk := number / chunkPages
	if x.talliedIn[chunk] == nil {
		return
	}
	if seq, ok := x.live.Next(chunk * chunkSeqs); !ok || seq/chunkSeqs != chunk {
		delete(x.talliedIn, chunk)
	}
}
