package wal

import (
	"weir/disk/record"
	"weir/spec/assert"
	"weir/spec/ident"
)

// scan reads one segment.
type scan struct {
	r    *recovery
	file *segmentFile

	data   []byte // the window; see window.go
	dataAt int64  // its offset
	err    error  // of a read that moved it, which voids the scan

	first, last bool  // place in the chain
	off         int64 // where the next frame should start
	limit       int64 // where the segment ends at the latest
	durable     int64 // everything before was synced
	unreadable  int64 // end of the last unreadable sector, or 0
	looked      bool
	tailEnd     int64 // after the last good header that look found
	sound       bool  // header and table are good
	tableEnd    int64 // after them
	appendAt    int64 // offset of the newest good append frame, or 0
	recent      recent
	info        SegmentInfo
}

// next reads the frame at the current offset.
func (s *scan) next() (record.Frame, error) {
	return s.frameAt(s.off, s.durable)
}

// look searches the rest of the segment, from an offset that may not hold a frame, for evidence of how far it was
// synced, and for the end of the last frame.
func (s *scan) look(from int64) {
	if !s.looked {
		s.looked = true
		s.search(from)
	}
	if s.unreadable > from {
		s.durable = max(s.durable, s.unreadable)
	}
}

func (s *scan) search(from int64) {
	for off := from; off < s.limit; {
		at, ok := s.find(off)
		if !ok {
			return
		}
		frame, err := s.frameAt(at, 0)
		if err == nil && frame.Type == frameAppend {
			if info, err := decodeAppend(frame.Payload); err == nil {
				s.durable = max(s.durable, info.synced)
			}
		}
		off = at + record.Align
		if frame.End > 0 {
			s.tailEnd = max(s.tailEnd, frame.End)
		}
		if err == nil {
			off = frame.End
		}
	}
}

// run reads the segment. It returns true, having changed nothing, when the segment is torn from its header on.
func (s *scan) run() (torn bool) {
	table, ok := s.readTable()
	switch {
	case ok:
		s.sound = true
		s.tableEnd = s.off
		s.reconcile(table)
	case s.last && s.durable == 0 && !s.evidence():
		return true
	default:
		s.damage(0)
		s.tableLost()
	}
	for s.off < s.limit {
		frame, err := s.next()
		if err == nil && s.take(frame) {
			s.off = frame.End
			s.info.End = s.off
			continue
		}
		if s.off >= s.durable && !s.evidence() {
			break
		}
		s.damage(s.off)
		if !s.skip(frame) {
			break
		}
	}
	if s.off >= s.limit && s.off < s.durable {
		s.damage(s.off) // the file is shorter than what was synced of it
	}
	if len(s.info.Damage) > 0 {
		s.info.End = min(max(s.info.End, s.durable), s.limit)
	}
	return false
}

// evidence reports whether later data proves that the current offset was synced.
func (s *scan) evidence() bool {
	if s.file.key.Old() && s.r.mark.segment == s.file.id && s.r.mark.offset == s.off {
		// The log was closed cleanly here. Later frames come from an earlier use of the file or from client payloads, which versionOld
		// cannot distinguish from its own.
		return false
	}
	s.look(s.off)
	return s.off < s.durable
}

// skip moves after a bad frame to the next good header, or returns false if there is none.
func (s *scan) skip(bad record.Frame) bool {
	from := s.off + record.Align
	if bad.End > 0 && bad.End <= s.limit {
		from = bad.End
	}
	if from >= s.limit {
		return false
	}
	next, ok := s.find(from)
	s.off = next
	return ok
}

// damage notes a bad frame at an offset that was synced.
func (s *scan) damage(off int64) {
	s.info.Damage = append(s.info.Damage, off)
	s.r.lastDamage = record.Place{Segment: s.file.id, Offset: off}
	if s.r.pending == nil {
		s.r.pending = new(s.r.lastDamage)
	}
	if n := len(s.info.Damage); n <= damageNotesMax {
		s.r.note("segment %d is damaged at %d", s.file.id, off)
	}
}

// damageNotesMax bounds the notes about one segment.
const damageNotesMax = 16

// readTable reads header and table and moves after them, or returns false and does not move.
func (s *scan) readTable() ([]group, bool) {
	if !s.file.sound {
		return nil, false
	}
	var table []group
	start := s.off
	frame, err := s.next()
	for n := uint32(0); err == nil && n < s.file.header.frames; n++ {
		s.off = frame.End
		frame, err = s.next()
		if err == nil && frame.Type != frameTable {
			err = errPayload
		}
		if err == nil {
			table, err = decodeTable(table, frame.Payload)
		}
	}
	if err != nil || uint64(len(table)) != s.file.header.groups {
		s.off = start
		return nil, false
	}
	s.off = frame.End
	s.info.End = s.off
	return table, true
}

// take processes a frame with a valid checksum. It returns false if the frame is malformed or out of place.
func (s *scan) take(frame record.Frame) bool {
	switch frame.Type {
	case frameHeader, frameTable:
		return !s.sound // parts of a header that is damaged elsewhere
	case frameAppend:
		info, err := decodeAppend(frame.Payload)
		if err != nil {
			return false
		}
		s.info.Appends++
		s.durable = max(s.durable, info.synced)
		if s.r.pending != nil {
			s.explain(&info)
		}
		s.appendAt = s.off
		s.recent.prune(s.off)
		return true
	case frameGroup:
		w, number, err := decodeGroup(frame.Payload, s.r.scratch)
		if err != nil {
			return false
		}
		s.r.scratch = w.Entries
		s.info.Records++
		s.recent.add(recentWrite{s.appendAt, w.Group, number.n})
		s.r.record(&w, number, extent{s.file.id, s.off, frame.End})
		return true
	}
	return false
}

// explain attributes pending damage to groups, using the append frame at the current offset.
func (s *scan) explain(info *appendInfo) {
	r := s.r
	if info.since == s.off && r.pending.Segment == s.file.id && !s.first {
		r.pending = nil // the first append: only the header was damaged, and it repeats what older segments say
		return
	}
	start := record.Place{Segment: s.file.id, Offset: info.since}
	damage := *r.pending
	if before(r.lastDamage, start) {
		r.suspectAll(r.lastDamage)
	} else if before(damage, start) {
		r.suspectAll(start)
	}
	r.pending = nil
	for _, listed := range info.groups {
		f := r.groups[listed.id]
		if f != nil && f.records >= listed.number {
			continue
		}
		if ended, ok := r.gone[listed.id]; ok && f == nil && ended >= listed.number {
			continue
		}
		if f == nil {
			f = &found{group: group{id: listed.id}}
			r.groups[listed.id] = f
			r.created++
		}
		f.records, f.suspect = listed.number, false
		f.lose(damage, &r.live)
	}
	if info.created != r.created {
		r.created = info.created
		r.hide()
	}
}

// lose forgets what was read of the log of the group: a record is missing.
func (f *found) lose(damage record.Place, live *refs) {
	f.gap = true
	f.blame(damage)
	f.entries, f.owned, f.unread = nil, 0, Unread{}
	f.unpin(live)
}

// record applies a group record.
func (r *recovery) record(w *Write, number recordNumber, frame extent) {
	at := record.Place{Segment: frame.segment, Offset: frame.from}
	if r.visit != nil {
		r.visit(at, *w)
	}
	f := r.groups[w.Group]
	if f == nil || number.first {
		r.created++
	}
	if f == nil {
		f = &found{group: group{id: w.Group}}
		r.groups[w.Group] = f
		// The numbers wrap after 1<<24 groups, so a much smaller one is later as well.
		if ended := r.gone[w.Group]; number.first && (number.n > ended || int64(number.n-ended) > 0) {
			f.records = number.n - 1
		}
	}
	// A group that restarts its numbering without a Drop is damaged too: its earlier data must not vanish silently.
	if number.n != f.records+1 {
		damage := at
		if r.pending != nil {
			damage = *r.pending
		}
		f.lose(damage, &r.live)
	}
	f.records, f.at, f.suspect = number.n, at, false
	if w.Drop {
		f.unpin(&r.live)
		delete(r.groups, w.Group)
		r.gone[w.Group] = number.n
		return
	}
	if w.Reset {
		f.gap, f.why, f.told = false, nil, 0
		f.entries, f.owned, f.unread = nil, 0, Unread{}
	}
	if f.gap && len(w.Entries) > 0 {
		f.last = max(f.last, w.Entries[0].Index-1)
	}
	if f.gap && w.restates() && !number.first {
		f.gap, f.compact = false, w.Compact // the verdict still asks for all entries above the mark
		if w.next > 0 {
			f.last = w.next - 1
		}
	}
	if !f.apply(w, frame, &r.live) {
		f.lose(at, &r.live)
		f.last = w.Entries[0].Index - 1
		ok := f.apply(w, frame, &r.live)
		assert.True(ok, "entries follow a gap", w.Entries[0].Index)
	}
	if r.opts.BufferBytes == 0 {
		f.keep(w.Entries)
		return
	}
	f.unread.add(w.Entries, len(r.out.Segments), frame.from)
	f.unread.compact(f.compact)
}

// keep appends entries, which may overwrite a suffix, and drops what is compacted.
func (f *found) keep(entries []Entry) {
	if len(entries) > 0 {
		n := 0
		if len(f.entries) > 0 && entries[0].Index > f.entries[0].Index {
			n = int(entries[0].Index - f.entries[0].Index)
		}
		if n > len(f.entries) {
			n = 0 // the same write has moved the compaction mark above all of them
		}
		f.entries = append(f.entries[:n], entries...)
		f.owned = min(f.owned, n)
	}
	if len(f.entries) > 0 && f.entries[0].Index <= f.compact {
		n := min(f.compact-f.entries[0].Index+1, uint64(len(f.entries)))
		f.entries = f.entries[n:]
		f.owned = max(0, f.owned-int(n))
	}
}

// own copies the data of the entries that still lie in the buffer of a segment, so that the buffer can go.
func (f *found) own() {
	size := 0
	for i := range f.entries[f.owned:] {
		size += len(f.entries[f.owned+i].Data)
	}
	buf := make([]byte, 0, size)
	for i := f.owned; i < len(f.entries); i++ {
		e := &f.entries[i]
		start := len(buf)
		buf = append(buf, e.Data...)
		e.Data = buf[start:len(buf):len(buf)]
	}
	f.owned = len(f.entries)
}

// reconcile compares the groups with a segment's table, which is authoritative for the start of the segment.
func (s *scan) reconcile(table []group) {
	r := s.r
	listed := make(map[ident.Group]bool, len(table))
	for i := range table {
		t := &table[i]
		listed[t.id] = true
		f := r.groups[t.id]
		if f == nil {
			f = &found{group: group{id: t.id}}
			r.groups[t.id] = f
		}
		if f.records != t.records && !s.first {
			damage := record.Place{Segment: r.live.segments[0].id}
			if r.pending != nil {
				damage = *r.pending
			}
			f.lose(damage, &r.live)
		}
		f.records, f.compact, f.last, f.damaged = t.records, t.compact, t.last, t.damaged
		f.hardState, f.hasHardState, f.meta = t.hardState, t.hasHardState, t.meta
		f.gap, f.suspect = false, false
		if t.damaged && f.told == 0 {
			f.told = s.file.id
		}
		f.release(&r.live)
		f.keep(nil)
		f.unread.compact(f.compact)
	}
	for id, f := range r.groups { // order-free: removes entries
		if !listed[id] {
			f.unpin(&r.live)
			delete(r.groups, id)
			r.gone[id] = f.records
		}
	}
	r.pending, r.news, r.created = nil, false, s.file.header.created
	r.out.Incomplete = s.file.header.incomplete
}

// tableLost handles a damaged table, which may have held the only state of idle groups. That is harmless in the very first segment, or if
// the segment before it was read.
func (s *scan) tableLost() {
	r := s.r
	if !s.first && !s.followsLastRead() {
		r.suspectAll(record.Place{Segment: s.file.id})
		r.hide()
		r.note("the table of segment %d is damaged, and the segment before it is missing", s.file.id)
	}
	if s.first && (!s.file.sound || s.file.header.prev != 0) {
		r.hide()
		r.note("the table of segment %d is damaged: groups that wrote nothing since are unknown", s.file.id)
	}
}

// followsLastRead reports whether no segment is missing before this one. Without a sound header that is assumed.
func (s *scan) followsLastRead() bool {
	return !s.file.sound || s.file.header.prev == s.r.tail.file.id
}
