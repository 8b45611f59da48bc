package wal

import (
	"weir/disk/record"
	"weir/spec/assert"
	"weir/spec/ident"
)

// A frame with a wrong checksum has two possible causes, which need opposite treatment. A crash may have torn an append that was not yet
// synced. Nobody was told that this append is durable, so the log simply ends there. Or the disk has damaged data that was synced, and
// ending the log there would silently drop acknowledged entries.
//
// So a scan collects evidence of how far its segment was synced: from the mark, from the header of the next segment, and from the append
// frames after the bad frame. A bad frame before that offset is damage, and the scan continues after it. Each group numbers its records, so
// a gap in the numbers shows which group has lost one.
//
// A segment begins with a table, which repeats the state of every group at that point. The section "Crash and damage" in wal.go has the
// exact rules.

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
	looked      bool  // look has searched the segment
	tailEnd     int64 // end of the last frame with a good header that look found
	sound       bool  // header and table are good
	tableEnd    int64 // end of header and table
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
		// An unreadable sector may have held the evidence, so everything up to its end counts as synced.
		s.durable = max(s.durable, s.unreadable)
	}
}

// search visits every frame that can be found from an offset on. It raises durable to what the append frames say, and sets tailEnd.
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
		// Nothing says that any of the newest segment was synced, so the crash came while the segment was being started.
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

		// There is no good frame here. Unless this offset is known to have been synced, it is the end of the log.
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
	atMark := s.r.mark.segment == s.file.id && s.r.mark.offset == s.off
	if s.file.key.Old() && atMark {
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

// explain attributes pending damage to groups, using the append frame at the current offset. That frame lists the newest record of each
// group that wrote between info.since and the frame itself.
func (s *scan) explain(info *appendInfo) {
	r := s.r
	firstAppend := info.since == s.off
	if firstAppend && r.pending.Segment == s.file.id && !s.first {
		r.pending = nil // only the header or the table was damaged, and they repeat what older segments say
		return
	}

	// Damage before the range that the list covers may have destroyed a record of any group.
	listedFrom := record.Place{Segment: s.file.id, Offset: info.since}
	damage := *r.pending
	if before(r.lastDamage, listedFrom) {
		r.suspectAll(r.lastDamage)
	} else if before(damage, listedFrom) {
		r.suspectAll(listedFrom)
	}
	r.pending = nil

	// Within that range, a group has lost a record if the list names one that the scan has not read.
	for _, listed := range info.groups {
		f := r.groups[listed.id]
		if f != nil && f.records >= listed.number {
			continue
		}
		droppedAt, dropped := r.gone[listed.id]
		if f == nil && dropped && droppedAt >= listed.number {
			continue
		}
		if f == nil {
			f = &found{group: group{id: listed.id}}
			r.groups[listed.id] = f
			r.created++
		}
		f.records = listed.number
		f.suspect = false // the loss is certain now
		f.lose(damage, &r.live)
	}

	if info.created != r.created {
		// The scan has counted a different number of groups than the log had, so the damage may hide a whole group.
		r.created = info.created
		r.hide()
	}
}

// lose forgets what was read of the log of the group: a record is missing.
func (f *found) lose(damage record.Place, live *refs) {
	f.gap = true
	f.blame(damage)
	f.entries = nil
	f.owned = 0
	f.unread = Unread{}
	f.unpin(live)
}

// record replays one record of a group, and notices if an earlier record of that group is missing.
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
		// A new group begins above the numbers of any dropped group with the same id. The numbers wrap after 1<<24 groups, so a much
		// smaller one is later as well.
		droppedAt := r.gone[w.Group]
		later := number.n > droppedAt || int64(number.n-droppedAt) > 0
		if number.first && later {
			f.records = number.n - 1
		}
	}

	// The records of a group are numbered consecutively. A group that restarts its numbering without a Drop is damaged too: its earlier
	// data must not vanish silently.
	if number.n != f.records+1 {
		damage := at
		if r.pending != nil {
			damage = *r.pending
		}
		f.lose(damage, &r.live)
	}
	f.records = number.n
	f.at = at
	f.suspect = false

	if w.Drop {
		f.unpin(&r.live)
		delete(r.groups, w.Group)
		r.gone[w.Group] = number.n
		return
	}
	if w.Reset {
		// This record is the whole state of the group, so whatever was lost before it no longer matters.
		f.gap = false
		f.why = nil
		f.told = 0
		f.entries = nil
		f.owned = 0
		f.unread = Unread{}
	}

	// After a gap the scan still collects entries, because a later compaction may make the lost ones unnecessary.
	if f.gap && len(w.Entries) > 0 {
		f.last = max(f.last, w.Entries[0].Index-1)
	}
	if f.gap && w.restates() && !number.first {
		// This record repeats the term, the vote and the metadata. verdict still demands all entries above the compaction mark.
		f.gap = false
		f.compact = w.Compact
		if w.next > 0 {
			f.last = w.next - 1
		}
	}

	applied := f.apply(w, frame, &r.live)
	if !applied {
		// The entries do not follow those that the group has, so the ones in between are lost.
		f.lose(at, &r.live)
		f.last = w.Entries[0].Index - 1
		ok := f.apply(w, frame, &r.live)
		assert.True(ok, "entries follow a gap", w.Entries[0].Index)
	}

	if r.opts.BufferBytes == 0 {
		f.keep(w.Entries)
		return
	}
	// The entries may not fit into memory, so only their place is noted, and the owner of the log reads them later.
	f.unread.add(w.Entries, len(r.out.Segments), frame.from)
	f.unread.compact(f.compact)
}

// keep appends entries, and drops what is compacted. The entries may overwrite a suffix, as when a follower replaces entries that conflict
// with the log of a new leader (Raft thesis, section 3.5).
func (f *found) keep(entries []Entry) {
	if len(entries) > 0 {
		n := 0 // how many of the old entries stay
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

		// The table counts the records that the group had written. Before the oldest live segment, they were released on purpose.
		if f.records != t.records && !s.first {
			damage := record.Place{Segment: r.live.segments[0].id}
			if r.pending != nil {
				damage = *r.pending
			}
			f.lose(damage, &r.live)
		}

		// The table replaces all that a lost record can have said, except for its entries, which verdict checks at the end.
		f.records = t.records
		f.compact = t.compact
		f.last = t.last
		f.damaged = t.damaged
		f.hardState = t.hardState
		f.hasHardState = t.hasHardState
		f.meta = t.meta
		f.gap = false
		f.suspect = false
		if t.damaged && f.told == 0 {
			f.told = s.file.id
		}
		f.release(&r.live)
		f.keep(nil)
		f.unread.compact(f.compact)
	}

	// A group that the table does not list was dropped before this segment began.
	for id, f := range r.groups { // order-free: removes entries
		if !listed[id] {
			f.unpin(&r.live)
			delete(r.groups, id)
			r.gone[id] = f.records
		}
	}

	r.pending = nil
	r.news = false
	r.created = s.file.header.created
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

	beginsLog := s.file.sound && s.file.header.prev == 0
	if s.first && !beginsLog {
		r.hide()
		r.note("the table of segment %d is damaged: groups that wrote nothing since are unknown", s.file.id)
	}
}

// followsLastRead reports whether no segment is missing before this one. Without a sound header that is assumed.
func (s *scan) followsLastRead() bool {
	return !s.file.sound || s.file.header.prev == s.r.tail.file.id
}
