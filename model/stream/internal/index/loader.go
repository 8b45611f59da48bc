package index

import (
	"fmt"
	"math/bits"
	"slices"

	"weir/model/fields"
	"weir/model/seqset"
	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/section"
	"weir/model/stream/internal/timetable"
)

// Loader fills a new Index from checkpoint sections, which may arrive in any order.
type Loader struct {
	index *Index
	// count and bytes are the totals in the head, which the other sections must add up to.
	count, bytes uint64
	// schedules wait here until the subjects of their messages are known.
	schedules []timetable.Entry
}

// NewLoader returns a loader for the new index x, which is unusable until Finish succeeds.
func NewLoader(x *Index) *Loader { return &Loader{index: x} }

// ReadHead decodes the output of AppendHead. The index must already have the checkpoint's configuration.
func (l *Loader) ReadHead(r *fields.Reader) {
	x := l.index
	x.Scope.strays = r.Bool()
	x.first, x.last, x.lastTime = r.Uvarint(), r.Uvarint(), r.Varint()
	l.count, l.bytes = r.Uvarint(), r.Uvarint()
}

// ReadSection decodes the output of AppendSection in a given format version. Malformed input or an unknown kind fails r.
func (l *Loader) ReadSection(r *fields.Reader, id uint64, version byte) {
	x := l.index
	switch chunk := section.Chunk(id); section.Kind(id) {
	case section.Rows:
		x.pages.read(r, chunk, version)
	case section.Live:
		readLive(&x.live, r, chunk)
	case section.Subjects:
		x.Subjects.read(r, chunk)
	case section.Schedules:
		l.schedules = timetable.ReadSection(l.schedules, r, chunk)
	case section.Counters:
		x.Counters.ReadSection(r, chunk)
	default:
		r.Fail()
	}
}

func (t *pageTable) read(r *fields.Reader, number uint64, version byte) {
	count := r.Uvarint()
	if r.Failed() || count == 0 || count > pageRows || t.pages[number] != nil {
		r.Fail()
		return
	}
	p := &page{rows: make([]row, 0, count)}
	before := int64(0)
	for i := range int(count) {
		time := before + r.Varint()
		subjectID, size := r.Uvarint(), r.Uvarint()
		if version < section.VersionTTL { // rowHasHeader was the only flag
			size = size>>1<<rowFlagBits | size&rowHasHeader
		}
		if subjectID >= uint64(NoSubject) || size>>rowFlagBits >= sizeTombstone {
			r.Fail()
			return
		}
		decoded := row{time: time, subject: uint32(subjectID), size: Size(size >> rowFlagBits)}
		if size&rowHasHeader != 0 {
			decoded.size |= sizeHasHeader
		}
		if size&rowTombstone != 0 {
			decoded.size |= sizeTombstone
		}
		ttl := uint64(NoTTL)
		if size&rowHasTTL != 0 {
			ttl = r.Uvarint()
			if ttl > uint64(NeverExpires) {
				r.Fail()
				return
			}
		}
		if decoded != (row{}) || ttl != uint64(NoTTL) { // zero rows stand for skipped sequences
			p.write(i, decoded, TTL(ttl))
		}
		before = time
	}
	if p.end = int(count); len(p.rows) < p.end {
		p.rows, p.ttls = slices.Clone(p.rows), slices.Clone(p.ttls) // frees the unused capacity
	}
	t.pages[number] = p
}

// readLive adds the messages of a live section to live.
func readLive(live *seqset.Set, r *fields.Reader, chunk uint64) {
	if chunk > SeqMax/liveChunkSeqs || live.CountRange(chunk*liveChunkSeqs, (chunk+1)*liveChunkSeqs-1) > 0 {
		r.Fail()
		return
	}
	for number := chunk * livePages; number < (chunk+1)*livePages && !r.Failed(); number++ {
		first := number * pageRows
		switch form := r.Byte(); form {
		case liveNone:
		case liveAll:
			live.AddRange(first, first+pageRows-1)
		case liveRun:
			lo, hi := r.Uvarint(), r.Uvarint()
			if lo > hi || hi >= pageRows {
				r.Fail()
				return
			}
			live.AddRange(first+lo, first+hi)
		case liveBits:
			for i := range uint64(pageRows / 64) {
				addBits(live, r.Fixed64(), first+i*64)
			}
		default:
			r.Fail()
		}
	}
}

// addBits adds the sequence first+i to live for each bit i that is set in word.
func addBits(live *seqset.Set, word, first uint64) {
	for word != 0 {
		lo := bits.TrailingZeros64(word)
		run := bits.TrailingZeros64(^(word >> lo))
		live.AddRange(first+uint64(lo), first+uint64(lo+run-1))
		if lo+run == 64 {
			return
		}
		word = word >> (lo + run) << (lo + run)
	}
}

func (t *Subjects) read(r *fields.Reader, chunk uint64) {
	count, index := r.Uvarint(), uint64(0)
	for range count {
		step := r.Uvarint()
		index += step
		text := r.Bytes()
		id := chunk*subjectChunk + index
		if r.Failed() || step >= subjectChunk || index >= subjectChunk || id >= uint64(NoSubject) || len(text) == 0 ||
			t.taken(uint32(id)) {
			r.Fail()
			return
		}
		before := t.index.Len()
		t.place(uint32(id), string(text))
		if t.index.Len() == before { // the subject already has another ID
			r.Fail()
			return
		}
		t.next = max(t.next, uint32(id)+1)
	}
}

// Finish checks that the sections are consistent and derives the state that they omit.
func (l *Loader) Finish() error {
	x := l.index
	if err := x.rebuild(l.count, l.bytes); err != nil {
		return err
	}
	for _, s := range l.schedules {
		if !x.live.Contains(s.Seq) || x.Schedules.SeqOf(x.SubjectID(s.Seq)) != 0 {
			return fmt.Errorf("%w: message %d is not the schedule of its subject", section.ErrMalformed, s.Seq)
		}
		x.Schedules.Set(x.SubjectID(s.Seq), s)
	}
	return nil
}

// rebuild derives the sequences per subject, the totals, the expiry queue and the free subject IDs from the rows and the live set.
func (x *Index) rebuild(count, bytes uint64) error {
	var err error
	x.live.Ranges(func(first, last uint64) bool {
		for err == nil && first <= last {
			end := min(last, first/pageRows*pageRows+pageRows-1)
			err = x.rebuildRange(first, end)
			first = end + 1
		}
		return err == nil
	})
	if err != nil {
		return err
	}
	for number, p := range x.pages.pages { // order-free: looks for any page without messages
		if p.live == 0 {
			return fmt.Errorf("%w: rows %d have no messages", section.ErrMalformed, number)
		}
		if number*pageRows+uint64(p.end) > x.last+1 {
			return fmt.Errorf("%w: rows %d reach beyond the last sequence", section.ErrMalformed, number)
		}
		if p.ttls != nil {
			p.due = p.firstExpiry()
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
	highest, _ := x.live.Last()
	if x.live.Len() != count || x.bytes != bytes || highest > x.last || ok && lowest != x.first {
		return fmt.Errorf("%w: %d messages of %d bytes in [%d, %d], the head has %d of %d in [%d, %d]", section.ErrMalformed,
			x.live.Len(), x.bytes, lowest, highest, count, bytes, x.first, x.last)
	}
	return nil
}

// rebuildRange adds the live messages [first, last], which share a page, to their subjects and to the totals.
func (x *Index) rebuildRange(first, last uint64) error {
	p := x.pages.find(first / pageRows)
	if p == nil || last%pageRows >= uint64(p.end) {
		return fmt.Errorf("%w: messages [%d, %d] have no rows", section.ErrMalformed, first, last)
	}
	p.live += int(last - first + 1)
	for seq := first; seq <= last; seq++ {
		p.bits[seq%pageRows/64] |= 1 << (seq % 64)
	}
	for first <= last {
		id := p.row(int(first % pageRows)).subject
		if !x.Subjects.taken(id) {
			return fmt.Errorf("%w: message %d has subject id %d, which is free", section.ErrMalformed, first, id)
		}
		subject := x.Subjects.row(id)
		hash := digest.Text(subject.text)
		// Adding a run of messages with the same subject at once is much faster.
		end := first
		for ; end <= last && p.row(int(end%pageRows)).subject == id; end++ {
			r := p.row(int(end % pageRows))
			sum := hashMessage(end, r, hash)
			if p.ttls != nil {
				sum += hashTTL(end, p.ttl(int(end%pageRows)))
			}
			x.addTotals(p, x.Accounted(len(subject.text), r.size), sum)
		}
		if end-first == 1 {
			subject.seqs.Add(first)
		} else {
			subject.seqs.AddRange(first, end-1)
		}
		first = end
	}
	return nil
}
