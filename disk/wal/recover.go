package wal

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"weir/disk/record"
	"weir/disk/vfs"
	"weir/spec/ident"
)

// After a restart, each Raft group must get back every entry, term and vote that it has synced (Raft thesis, section 3.8). If the disk has
// lost some of them, the group must be told. A replica that silently continued with a shorter log could help to elect a leader that lacks
// an acknowledged entry.
//
// Recovery has three phases:
//
//  1. findChain picks the files that belong to the log. Each segment's header names the segment before it, so they form a chain. The
//     directory also holds files that wait to be used or removed.
//  2. readChain reads those segments, oldest first, and replays their records for each group. scan.go reads one segment, and decides
//     whether a bad frame is the torn end of the log, which is harmless, or damage to data that was synced.
//  3. conclude reports each group as intact or damaged. Damage to one group does not keep the others from recovering.
//
// "The mark" is the file that records how far the log was synced (mark.go). It is unrelated to the compaction mark of a group, which is the
// index up to which the group no longer needs its entries. A "table" follows the header of each segment. It repeats the state of every
// group, and says which groups are known to be damaged (wal.go).

// Scan is a read-only Open, for inspection and tests. visit, if not nil, is called for every valid group record in order; its slices are
// valid only during the call.
func Scan(fs vfs.FS, dir string, visit func(place record.Place, w Write)) (Recovered, error) {
	r := recovery{fs: fs, dir: dir, visit: visit}
	err := r.run()
	return r.out, err
}

// recovery reads a log. It writes nothing.
type recovery struct {
	fs    vfs.FS
	dir   string
	opts  Options
	visit func(record.Place, Write)

	ids    []uint64         // segment files, ascending
	sizes  map[uint64]int64 // of those files
	mark   mark             // its number is 0 if there is no valid one
	marked bool             // the mark file exists
	chain  []*segmentFile   // live segments, ascending
	groups map[ident.Group]*found
	gone   map[ident.Group]uint64 // dropped groups, with the number of their newest record
	live   refs                   // which of the segments the groups need
	// pending is the position of a damaged frame, as long as recovery does not know which groups have lost records there.
	pending *record.Place
	// lastDamage is the position of the newest damage. Good records may lie between pending and it.
	lastDamage record.Place

	created uint64 // how many groups the log has had so far
	scratch []Entry
	buffer  []byte // of the segment that is being read
	tail    *scan  // of the last segment
	news    bool   // there is damage that no table records yet

	out    Recovered
	reader *recordReader // of the Unread in out
}

// found is the state of a group during recovery.
type found struct {
	group
	entries []Entry      // from above the compaction mark, or from above a gap, to last
	owned   int          // how many entries, the first ones, have data outside of the buffers of segments
	unread  Unread       // in place of entries, with Options.BufferBytes
	at      record.Place // of the newest good record
	gap     bool         // records were lost, and nothing since repeats the state
	suspect bool         // records may have been lost
	told    uint64       // the first segment whose table says that the group is damaged
	why     error        // the damage that concerns the group
}

// segmentFile describes a segment from its first page.
type segmentFile struct {
	id     uint64
	header segmentHeader
	sound  bool // the header frame is good; the table may still be bad
	secret record.Secret
	key    *record.Key
	// spoiled means that the first sector is damaged: it is neither empty nor left from an earlier use of the file. A file that ends inside
	// that sector is not spoiled, since the disk was full and nothing was synced.
	spoiled bool
}

func (r *recovery) note(format string, args ...any) {
	r.out.Notes = append(r.out.Notes, fmt.Sprintf(format, args...))
}

// run reads the whole log, and leaves the result in r.out.
func (r *recovery) run() error {
	r.groups = map[ident.Group]*found{}
	r.gone = map[ident.Group]uint64{}
	if err := r.list(); err != nil {
		return err
	}
	if err := r.findChain(); err != nil {
		return err
	}
	if len(r.chain) == 0 {
		r.noteLost()
		return nil
	}

	// A crash may have torn the beginning of the newest segment. readChain then removes that segment from the chain, which is read again.
	for len(r.chain) > 0 {
		again, err := r.readChain()
		if err != nil {
			return err
		}
		if !again {
			break
		}
	}
	if len(r.chain) == 0 {
		r.noteLost()
	}

	r.conclude()
	return nil
}

// noteLost handles a log without segments. Such a log is new, unless the mark shows that it once held something.
func (r *recovery) noteLost() {
	if r.mark.number > 0 {
		r.note("the log was synced to segment %d at %d, but no segment is there", r.mark.segment, r.mark.offset)
		r.hide()
	}
}

// list finds the segment files and reads the mark.
func (r *recovery) list() error {
	names, err := r.fs.List(r.dir)
	if err != nil {
		return fmt.Errorf("list the log: %w", err)
	}
	for _, name := range names {
		if id, ok := parseSegmentName(name); ok {
			r.ids = append(r.ids, id)
		}
		if name == MarkName {
			r.marked = true
		}
	}
	slices.Sort(r.ids)

	if !r.marked {
		return nil
	}
	f, err := r.fs.Open(r.dir + "/" + MarkName)
	if err != nil {
		return fmt.Errorf("open the mark of the log: %w", err)
	}
	var note string
	r.mark, note, err = readMark(f, r.opts.Patient)
	if note != "" && len(r.ids) > 0 {
		r.note("%s", note)
	}
	return errors.Join(err, f.Close())
}

// findChain decides which files are live: the newest segment that has a header or holds synced frames, and those that
// it and its predecessors name.
func (r *recovery) findChain() error {
	files := map[uint64]*segmentFile{}
	r.sizes = map[uint64]int64{}
	var newest *segmentFile
	for _, id := range r.ids {
		file, err := r.readHeader(id)
		if err != nil {
			return err
		}
		files[id] = file
		if file.sound {
			newest = file
		}
	}
	r.findSecrets(files)

	oldest := uint64(0)
	if newest != nil {
		oldest = newest.header.oldest
	}

	// A file after the newest good header is usually the next segment, prepared in advance. But it may be a segment whose header is
	// damaged, and ignoring that one would silently cut off the end of the log.
	top := newest
	for i := len(r.ids) - 1; i >= 0 && (newest == nil || r.ids[i] > newest.id); i-- {
		synced, err := r.holdsSynced(files[r.ids[i]])
		if err != nil {
			return err
		}
		if synced {
			top = files[r.ids[i]]
			break
		}
	}

	for top != nil {
		r.chain = append(r.chain, top)
		top = r.before(top, oldest, files)
	}
	slices.Reverse(r.chain)
	return nil
}

// before returns the live segment that precedes file, or nil. Segments with an id below oldest are no longer part of the log.
func (r *recovery) before(file *segmentFile, oldest uint64, files map[uint64]*segmentFile) *segmentFile {
	below := file.id
	if file.sound {
		if file.header.prev == 0 || file.header.prev < oldest {
			return nil
		}
		if prev := files[file.header.prev]; prev != nil {
			return prev
		}
		// The predecessor is missing. It may have been released; if it was lost, the records of its groups will show a gap.
		below = file.header.prev
	}

	// No header leads to an existing file, so the file with the next lower id is the best candidate.
	i, _ := slices.BinarySearch(r.ids, below)
	if i == 0 || r.ids[i-1] < oldest {
		return nil
	}
	return files[r.ids[i-1]]
}

// readHeader reads the header frame of a segment.
func (r *recovery) readHeader(id uint64) (*segmentFile, error) {
	f, err := r.fs.Open(r.dir + "/" + segmentName(id))
	if err != nil {
		return nil, fmt.Errorf("open segment %d: %w", id, err)
	}
	r.sizes[id], _ = f.Size() // only a hint: for the size of the buffer, and for which file is reused first

	page := make([]byte, record.PreambleBytes+record.Size(segmentHeaderBytes))
	n, err := f.ReadAt(page, 0)
	if readRefused(err) {
		return nil, errors.Join(fmt.Errorf("read the header of segment %d: %w", id, err), f.Close())
	}
	if n < len(page) && errors.Is(err, vfs.ErrIO) {
		if r.opts.Patient {
			return nil, errors.Join(fmt.Errorf("read the header of segment %d: %w", id, err), f.Close())
		}
		r.note("segment %d: the header is unreadable: %v", id, err)
	}
	if err := f.Close(); err != nil {
		return nil, fmt.Errorf("close segment %d: %w", id, err)
	}

	file := &segmentFile{id: id}
	file.secret, _ = record.ParsePreamble(page[:n])
	file.key = keyOf(id, file.secret)
	file.header, err = parseHeader(page[:n], file.key)
	if errors.Is(err, ErrVersion) {
		return nil, fmt.Errorf("segment %d: %w", id, err)
	}
	file.sound = err == nil && file.header.id == id
	file.spoiled = !file.sound && n == len(page) && !leftBehind(page, file.secret)
	return file, nil
}

// parseHeader reads the header frame in the first bytes of a segment.
func parseHeader(data []byte, key *record.Key) (segmentHeader, error) {
	at := min(framesAt(key), int64(len(data)))
	frame, err := key.Next(data[at:], at, 0)
	if err != nil || frame.Type != frameHeader {
		return segmentHeader{}, errPayload
	}
	return decodeSegmentHeader(frame.Payload)
}

// leftBehind reports whether a segment starts with zeros or with the header of an earlier use of the file, meaning that its own header was
// never written.
func leftBehind(data []byte, secret record.Secret) bool {
	if len(bytes.Trim(data, "\x00")) == 0 {
		return true
	}

	// A header's checksum depends on the id of its segment. So read the id from where either version of the format stores it, and see
	// whether the header is valid for that id.
	payloadOffsets := [...]int{record.PreambleBytes + record.HeaderBytes, 16}
	for _, start := range payloadOffsets {
		at := start + 2 // after the version
		if len(data) < at+8 {
			return false
		}
		id := binary.LittleEndian.Uint64(data[at:])
		if h, err := parseHeader(data, keyOf(id, secret)); err == nil && h.id == id {
			return true
		}
	}
	return false
}

// findSecrets recovers the secrets of segments whose first sector is damaged or torn. No frame of a segment can be verified without its
// secret, so the header of the next segment and the mark repeat it.
func (r *recovery) findSecrets(files map[uint64]*segmentFile) {
	restore := func(id uint64, secret record.Secret) {
		if file := files[id]; file != nil && !file.sound {
			file.secret = secret
			file.key = keyOf(id, secret)
		}
	}
	if r.mark.number > 0 {
		restore(r.mark.segment, r.mark.secret)
	}
	for _, id := range r.ids {
		if file := files[id]; file.sound {
			restore(file.header.prev, file.header.prevSecret)
		}
	}
}

// holdsSynced reports whether a segment without a good header holds frames that were synced: then its header is
// damaged. Otherwise it was never used, or its first append is torn. A good mark decides, since it is saved with the
// first append of every segment; without one the file is searched.
func (r *recovery) holdsSynced(file *segmentFile) (bool, error) {
	if r.mark.number > 0 {
		return r.mark.segment == file.id && r.mark.offset > 0, nil
	}
	s, err := r.load(file)
	if err != nil {
		return false, err
	}
	s.look(0)
	return s.durable > 0 || file.spoiled, s.err
}

// readChain reads the live segments in order. If the header of the last one is torn, it drops that segment from the chain and sets again,
// and the caller must start over.
func (r *recovery) readChain() (again bool, err error) {
	r.groups = map[ident.Group]*found{}
	r.gone = map[ident.Group]uint64{}
	r.pending = nil
	r.out.Segments = nil
	r.created = 0
	r.live.segments = nil
	for _, file := range r.chain {
		r.live.segments = append(r.live.segments, segmentRef{id: file.id, key: file.key})
	}

	for i, file := range r.chain {
		s, err := r.load(file)
		if err != nil {
			return false, err
		}
		s.first = i == 0
		s.last = i == len(r.chain)-1

		// Find out how much of the segment is known to have been synced. A bad frame before that offset is damage.
		switch {
		case !s.last:
			// A segment is synced before the next one begins, whose header says where it ends.
			next := r.chain[i+1]
			if next.sound && next.header.prev == file.id {
				s.limit = min(next.header.prevEnd, s.info.FileBytes)
				s.durable = next.header.prevEnd
			} else {
				// That header is lost, so every frame that can still be found counts as synced.
				s.look(0)
				s.durable = max(s.durable, s.tailEnd)
			}
		case r.mark.segment == file.id:
			s.durable = r.mark.offset
		case r.mark.number == 0 && file.spoiled:
			// A crash leaves the first sector as it was or as it was written. Anything else is damage, even without a mark to prove it.
			s.durable = framesAt(file.key) + 1
		}

		torn := s.run()
		if s.err != nil {
			return false, s.err
		}
		if torn {
			r.chain = r.chain[:i]
			r.live.segments = nil
			return true, nil
		}
		r.out.Segments = append(r.out.Segments, s.info)
		r.live.segments[i].appended = s.info.End - s.tableEnd
		r.tail = s

		// The next segment is read into the same buffer, so the entries must not point into it any longer.
		for _, f := range r.groups { // order-free: each on its own
			if f.owned < len(f.entries) {
				f.own()
			}
		}
	}
	return false, nil
}

// conclude classifies each group as intact or damaged.
func (r *recovery) conclude() {
	if n := len(r.chain); n > 0 && r.mark.segment > r.chain[n-1].id {
		// The end of the log is gone, and any group may have written to it.
		r.note("segment %d was synced to %d and is missing", r.mark.segment, r.mark.offset)
		r.suspectAll(record.Place{Segment: r.mark.segment})
		r.hide()
	}
	if r.pending != nil {
		// No append frame or table follows the damage, so nothing says whose records it has destroyed.
		r.suspectAll(r.lastDamage)
		r.hide()
	}

	r.reader = &recordReader{fs: r.fs, dir: r.dir, chain: r.chain}
	keepBelow := uint64(0) // segments with a lower id may hold records of a damaged group
	for _, id := range slices.Sorted(maps.Keys(r.groups)) {
		f := r.groups[id]
		if err := f.verdict(); err != nil {
			r.out.Damaged = append(r.out.Damaged, Damage{id, fmt.Errorf("group %d: %w", id, err)})
			if !f.damaged {
				// No table records this damage yet. Open starts a segment with a table that does, so that later starts report it too.
				r.news = true
				f.told = math.MaxUint64
			}
			keepBelow = max(keepBelow, f.told)
			f.damaged = true
			f.entries = nil
			f.unpin(&r.live)
			continue
		}

		g := Group{ID: id, HardState: f.hardState, HasHardState: f.hasHardState, Compact: f.compact, Entries: f.entries}
		if f.unread.Last > 0 {
			f.unread.reader = r.reader
			g.Unread = new(f.unread)
		}
		if f.meta != nil {
			g.Meta = append([]byte{}, f.meta...)
		}
		r.out.Groups = append(r.out.Groups, g)
	}

	// What is left of a damaged group may be the last copy of its data, so these files are kept and not reused.
	for i := range r.live.segments {
		r.live.segments[i].keep = r.live.segments[i].id < keepBelow
	}
}

// verdict returns nil for a group that lost nothing, or an error that wraps ErrCorrupt.
func (f *found) verdict() error {
	why := f.why
	if why == nil {
		why = ErrCorrupt
	}
	switch {
	case f.damaged:
		return fmt.Errorf("found damaged at an earlier start: %w", why)
	case f.gap:
		return fmt.Errorf("records before number %d are missing: %w", f.records, why)
	case f.suspect:
		return fmt.Errorf("records after number %d may be missing: %w", f.records, why)
	case f.last > f.compact && f.firstIndex() != f.compact+1:
		return fmt.Errorf("entries between %d and %d are missing: %w", f.compact+1, f.last, why)
	}
	return nil
}

// firstIndex returns the index of the oldest entry, or 0 if there is none.
func (f *found) firstIndex() uint64 {
	if len(f.entries) > 0 {
		return f.entries[0].Index
	}
	return f.unread.First
}

// suspectAll attributes the pending damage to every group that it may concern. last is the last place at which records may be lost.
func (r *recovery) suspectAll(last record.Place) {
	for _, f := range r.groups { // order-free: sets flags
		if !before(f.at, last) {
			continue // the group has a later record, whose number has shown whether any is missing
		}
		f.suspect = true
		if r.pending != nil && before(f.at, *r.pending) {
			f.blame(*r.pending)
		}
		f.blame(last)
	}
	r.pending = nil
}

// hide records that the damage may have destroyed all records of some group.
func (r *recovery) hide() {
	r.news = true
	r.out.Incomplete = true
}

// blame records where the damage is that concerns the group, unless a place is recorded already.
func (f *found) blame(damage record.Place) {
	if f.why == nil {
		f.why = fmt.Errorf("segment %d at %d: %w", damage.Segment, damage.Offset, ErrCorrupt)
	}
}

// before reports whether a comes before b in the log.
func before(a, b record.Place) bool {
	return cmp.Or(cmp.Compare(a.Segment, b.Segment), cmp.Compare(a.Offset, b.Offset)) < 0
}
