package index

import (
	"fmt"
	"slices"

	"weir/model/fields"
	"weir/model/stream/internal/section"
	"weir/model/stream/internal/timetable"
)

// LoadOptions save a Loader work.
type LoadOptions struct {
	// Keep lets the index keep the bytes of the sections, instead of a copy.
	Keep bool
	// Trust lets it believe the summaries without reading the rows behind them.
	Trust bool
}

// Loader fills a new Index from checkpoint sections, which may arrive in any order.
type Loader struct {
	LoadOptions

	index *Index
	// count and bytes are the totals in the head, which the other sections must add up to.
	count, bytes uint64
	// schedules wait here until the subjects of their messages are known.
	schedules []timetable.Entry
	// tallies holds the encoded tallies of each chunk that has a summary.
	tallies map[uint64][]byte
	// counted is the sum of these tallies for each chunk, and lastSummary the last such chunk.
	counted     map[uint64]int
	lastSummary uint64
	// hasTTLs is set if any row has a TTL.
	hasTTLs bool
}

// NewLoader returns a loader for the new index x, which is unusable until Finish succeeds.
func NewLoader(x *Index) *Loader {
	return &Loader{index: x, tallies: make(map[uint64][]byte), counted: make(map[uint64]int)}
}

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
		l.readRows(r, chunk, version)
	case section.Live:
		l.readLive(r, chunk, version)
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

// keepRest returns the unread bytes of a section in memory that the index may keep.
func (l *Loader) keepRest(r *fields.Reader) []byte {
	if l.Keep {
		return r.Rest()
	}
	return slices.Clone(r.Rest())
}

func (l *Loader) readRows(r *fields.Reader, number uint64, version byte) {
	p := l.index.pages.obtain(number)
	form := rowsPlain
	if version >= section.VersionPacked {
		form = r.Byte()
	}

	switch {
	case p.end != 0:
		r.Fail()
	case form == rowsPlain:
		p.readPlain(r, version)
	case form == rowsSparse && version >= section.VersionSparse:
		p.readSparse(r)
	case form == rowsPacked:
		packed := packedRows(l.keepRest(r))
		if !packed.valid() {
			r.Fail()
			return
		}
		p.adopt(packed)
	default:
		r.Fail()
	}
	l.hasTTLs = l.hasTTLs || p.hasTTLs()
}

func (p *page) readPlain(r *fields.Reader, version byte) {
	count := r.Uvarint()
	if r.Failed() || count == 0 || count > pageRows {
		r.Fail()
		return
	}
	p.plain = &plainRows{rows: make([]row, 0, count)}
	before := int64(0)
	for i := range int(count) {
		decoded, ttl := readRow(r, version, before)
		if r.Failed() {
			return
		}
		if decoded != (row{}) || ttl != NoTTL { // zero rows stand for skipped sequences
			p.write(i, decoded, ttl)
		}
		before = decoded.time
	}
	p.end = int(count)
	if len(p.plain.rows) == p.end {
		p.pack() // at once, or a start would need the memory of all plain rows
		return
	}
	p.plain.rows, p.plain.ttls = slices.Clone(p.plain.rows), slices.Clone(p.plain.ttls) // frees the unused capacity
}

// readRow decodes the output of appendRow.
func readRow(r *fields.Reader, version byte, before int64) (row, TTL) {
	time := before + r.Varint()
	subjectID, size := r.Uvarint(), r.Uvarint()
	if version < section.VersionTTL { // rowHasHeader was the only flag
		size = size>>1<<rowFlagBits | size&rowHasHeader
	}
	if subjectID >= uint64(NoSubject) || size>>rowFlagBits >= sizeTombstone {
		r.Fail()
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
		}
	}
	return decoded, TTL(ttl)
}

// readLive adds the messages of a live section to the live set and to their pages.
func (l *Loader) readLive(r *fields.Reader, chunk uint64, version byte) {
	x := l.index
	if chunk > SeqMax/chunkSeqs {
		r.Fail()
		return
	}
	var words [chunkPages * pageWords]uint64
	pages := make([]*page, 0, chunkPages)
	messages := 0
	for i := range uint64(chunkPages) {
		live := (*bitmap)(words[i*pageWords:])
		count := live.read(r)
		if count == 0 {
			continue
		}
		p := x.pages.obtain(chunk*chunkPages + i)
		p.bits, p.live = fullBitmap, count
		if count < pageRows {
			p.bits = new(*live)
		}
		pages = append(pages, p)
		messages += count
	}
	first := chunk * chunkSeqs
	if x.live.CountRange(first, first+chunkSeqs-1) > 0 {
		r.Fail()
		return
	}
	if messages == chunkSeqs {
		x.live.AddRange(first, first+chunkSeqs-1)
	} else {
		x.live.UniteBits(first, words[:])
	}
	if version >= section.VersionPacked && r.Len() > 0 {
		l.readSummary(r, chunk, pages)
	}
}

func (l *Loader) readSummary(r *fields.Reader, chunk uint64, pages []*page) {
	for _, p := range pages {
		var listed bitmap
		count := listed.read(r)
		p.bytes, p.sum = r.Uvarint(), r.Fixed64()
		p.tallied = fullBitmap // until rebuildPage knows whether the page can get more messages
		if count > 0 {
			p.tallied = new(p.bits.without(&listed))
		}
	}
	if len(pages) == 0 || r.Len() == 0 || r.Len()%talliedBytes != 0 {
		r.Fail()
		return
	}
	l.tallies[chunk] = l.keepRest(r)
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
		t.place(uint32(id), string(text))
		t.next = max(t.next, uint32(id)+1)
	}
}

// Finish checks that the sections are consistent and derives the state that they omit.
func (l *Loader) Finish() error {
	x := l.index
	if err := l.rebuild(); err != nil {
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
