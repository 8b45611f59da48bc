package mqtt

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"weir/model/fields"
	"weir/model/subject"
	"weir/spec/ident"
	"weir/spec/splitmix"
)

// The sections of a table have numbers below 1<<48. The head holds the gateways; each of the others holds a run of slots, with a flag
// for each that says whether it is used, or a run of the messages in one queue.
const (
	headSection      = 0
	sessionSections  = 1 << 40
	retainedSections = 2 << 40
	queueSections    = 3 << 40
	chunkMask        = 1<<40 - 1

	sessionsPerSection = 64
	retainedPerSection = 1024
	queuedPerSection   = 1024
	// runsPerSlot is more than the runs of the longest queue. Their numbers wrap around.
	runsPerSlot = 2 * QueuedMax / queuedPerSection
)

func sessionSection(slot int) uint64  { return sessionSections | uint64(slot/sessionsPerSection) }
func retainedSection(slot int) uint64 { return retainedSections | uint64(slot/retainedPerSection) }

func queueSection(slot int, run uint64) uint64 {
	return queueSections | uint64(slot)*runsPerSlot | run%runsPerSlot
}

// A queue is divided into runs by the positions of its messages, which count from the beginning of the session. A run that is whole has a
// section of its own, which is written once. The section of the session has the messages before and behind those.

// wholeRuns returns the number of the first whole run in a queue of a length, and how many there are.
func (t *Table) wholeRuns(s *Session, length uint64) (first, count uint64) {
	first = (s.dequeued + t.run - 1) / t.run
	return first, max((s.dequeued+length)/t.run, first) - first
}

// noteRun notes that the run at a position of a queue, if one begins there, has become whole or is about to lose its first message.
func (t *Table) noteRun(s *Session, position uint64) {
	if uint64(len(s.queue)) >= t.run && position%t.run == 0 {
		t.stream.Changed(queueSection(s.slot, position/t.run))
	}
}

// appendRun appends the section of a run, and reports whether that is whole.
func (t *Table) appendRun(dst []byte, slot int, run uint64) (_ []byte, exists bool) {
	if slot >= len(t.sessions.items) || t.sessions.items[slot] == nil {
		return dst, false
	}
	s := t.sessions.items[slot]
	first, count := t.wholeRuns(s, uint64(len(s.queue)))
	later := (run - first) % runsPerSlot
	if later >= count {
		return dst, false
	}
	return appendQueue(dst, s.queue[(first+later)*t.run-s.dequeued:][:t.run]), true
}

// Sections appends the numbers of all sections, each added to base.
func (t *Table) Sections(dst []uint64, base uint64) []uint64 {
	dst = append(dst, base+headSection)
	for slot := 0; slot < len(t.sessions.items); slot += sessionsPerSection {
		if t.sessions.chunk(slot/sessionsPerSection, sessionsPerSection) != nil {
			dst = append(dst, base+sessionSection(slot))
		}
	}
	for slot := 0; slot < len(t.retained.items); slot += retainedPerSection {
		if t.retained.chunk(slot/retainedPerSection, retainedPerSection) != nil {
			dst = append(dst, base+retainedSection(slot))
		}
	}
	for slot, s := range t.sessions.items {
		if s != nil {
			first, count := t.wholeRuns(s, uint64(len(s.queue)))
			for i := range count {
				dst = append(dst, base+queueSection(slot, first+i))
			}
		}
	}
	return dst
}

// AppendSection appends the content of a section, and reports whether it exists.
func (t *Table) AppendSection(dst []byte, section uint64) (_ []byte, exists bool) {
	switch number := int(section & chunkMask); section &^ chunkMask {
	case sessionSections:
		return appendSlots(dst, t.sessions.chunk(number, sessionsPerSection), t.appendSession)
	case retainedSections:
		return appendSlots(dst, t.retained.chunk(number, retainedPerSection), (*retained).append)
	case queueSections:
		return t.appendRun(dst, number/runsPerSlot, uint64(number%runsPerSlot))
	}
	dst = appendUvarints(dst, t.serial, uint64(t.lastShared), uint64(len(t.gateways)))
	for _, g := range t.gateways {
		dst = fields.AppendBool(appendUvarints(dst, uint64(g.Server), g.Epoch, g.Applied, g.Noticed), g.Expelled)
		dst = appendUvarints(dst, uint64(len(g.Notices)))
		for i := range g.Notices {
			dst = g.Notices[i].Append(dst)
		}
	}
	return dst, true
}

func appendSlots[T any](dst []byte, items []*T, encode func(*T, []byte) []byte) (_ []byte, exists bool) {
	for _, item := range items {
		dst = fields.AppendBool(dst, item != nil)
		if item != nil {
			dst = encode(item, dst)
		}
	}
	return dst, items != nil
}

// ReadSection decodes a section into a new table, and fails r if it is malformed. Sections may come in any order; Restored must follow the last.
func (t *Table) ReadSection(r *fields.Reader, section uint64) {
	switch number := section & chunkMask; {
	case section == headSection && t.gateways == nil:
		t.readHead(r)
	case section&^chunkMask == sessionSections && number <= StateBytesMax/sessionBytes/sessionsPerSection:
		readSlots(r, &t.sessions, int(number), sessionsPerSection, t.readSession)
	case section&^chunkMask == retainedSections && number <= StateBytesMax/retainedBytes/retainedPerSection:
		readSlots(r, &t.retained, int(number), retainedPerSection, t.readRetained)
	case section&^chunkMask == queueSections && t.loaded[section] == nil:
		if t.loaded == nil {
			t.loaded = map[uint64][]Queued{}
		}
		t.loaded[section] = readQueue(r)
	default:
		r.Fail()
	}
}

func readSlots[T any](r *fields.Reader, into *slots[T], number, size int, decode func(*fields.Reader, int) *T) {
	for slot := number * size; slot < (number+1)*size && r.Len() > 0; slot++ {
		if r.Bool() && !into.put(slot, decode(r, slot)) {
			r.Fail()
		}
	}
}

func (t *Table) readHead(r *fields.Reader) {
	t.serial = r.Uvarint()
	t.lastShared = uint32(r.Uvarint())
	for range r.Count() {
		g := &Gateway{
			Server: ident.Server(r.Uvarint()), Epoch: r.Uvarint(), Applied: r.Uvarint(), Noticed: r.Uvarint(), Expelled: r.Bool(),
			sessions: map[ident.Conn]*Session{},
		}
		for range r.Count() {
			g.Notices = append(g.Notices, ReadNotice(r))
		}
		if n := len(t.gateways); n > 0 && t.gateways[n-1].Server >= g.Server {
			r.Fail()
		}
		t.gateways = append(t.gateways, g)
	}
}

// appendScalars appends the fields of a session that are no collections.
func (s *Session) appendScalars(dst []byte) []byte {
	dst = fields.AppendBool(fields.AppendBool(fields.AppendText(dst, s.clientID), s.ended), s.gateway != nil)
	if s.gateway != nil {
		dst = appendUvarints(dst, uint64(s.gateway.Server), uint64(s.conn))
	}
	return appendUvarints(dst, s.serial, uint64(s.expiry), uint64(s.endAt), uint64(s.willDelay), uint64(s.willAt), s.connections,
		uint64(s.queueMax), uint64(s.window), s.lastNumber, s.resumedAt, s.dequeued, uint64(s.advanceAt), uint64(s.offered))
}

func (t *Table) appendSession(s *Session, dst []byte) []byte {
	dst = fields.AppendBool(s.appendScalars(dst), s.will != nil)
	if s.will != nil {
		dst = s.will.append(dst)
	}
	dst = appendUvarints(dst, uint64(len(s.subscriptions)))
	for _, sub := range s.subscriptions {
		dst = sub.append(dst)
	}
	dst = appendUvarints(dst, uint64(len(s.unreleased)))
	for _, id := range slices.Sorted(maps.Keys(s.unreleased)) {
		r := s.unreleased[id]
		dst = appendUvarints(dst, uint64(id), r.token, r.connection, uint64(r.checksum))
	}
	dst = appendUvarints(dst, uint64(len(s.flight)))
	for i := range s.flight {
		d := &s.flight[i]
		dst = fields.AppendBool(appendUvarints(d.append(dst, 0), d.Number, uint64(d.size)), d.Received)
	}
	first, count := t.wholeRuns(s, uint64(len(s.queue)))
	before := min(first*t.run-s.dequeued, uint64(len(s.queue)))
	dst = appendQueue(appendUvarints(dst, count), s.queue[:before])
	return appendQueue(dst, s.queue[before+count*t.run:])
}

func appendQueue(dst []byte, queue []Queued) []byte {
	dst = appendUvarints(dst, uint64(len(queue)))
	previous := uint64(0)
	for i := range queue {
		dst = queue[i].append(dst, previous)
		previous = queue[i].Seq
	}
	return dst
}

func readQueue(r *fields.Reader) (queue []Queued) {
	previous := uint64(0)
	for range r.Count() {
		m := readQueued(r, previous)
		previous = m.Seq
		queue = append(queue, m)
	}
	return queue
}

// readSession decodes a session. Until Restored its gateway has only a Server, its subscriptions are in no route, and its queue lacks the
// whole runs.
func (t *Table) readSession(r *fields.Reader, slot int) *Session {
	s := &Session{slot: slot, clientID: string(r.Bytes()), ended: r.Bool()}
	if r.Bool() {
		s.gateway = &Gateway{Server: ident.Server(r.Uvarint())}
		s.conn = ident.Conn(r.Uvarint())
	}
	s.serial = r.Uvarint()
	s.expiry = uint32(r.Uvarint())
	s.endAt = int64(r.Uvarint())
	s.willDelay = uint32(r.Uvarint())
	willAt := int64(r.Uvarint())
	s.connections = r.Uvarint()
	s.queueMax = uint32(r.Uvarint())
	s.window = uint16(r.Uvarint())
	s.lastNumber = r.Uvarint()
	s.resumedAt = r.Uvarint()
	s.dequeued = r.Uvarint()
	s.advanceAt = int64(r.Uvarint())
	offered := r.Uvarint()
	if r.Bool() {
		t.setWill(s, new(readMessage(r)))
		s.willAt = willAt
	}
	for range r.Count() {
		s.subscriptions = append(s.subscriptions, &Subscription{
			session: s, Filter: ReadFilter(r), Options: ReadOptions(r), shared: uint32(r.Uvarint()), chosen: r.Uvarint(),
		})
	}
	for range r.Count() {
		t.addPacketID(s, uint16(r.Uvarint()), receipt{token: r.Uvarint(), connection: r.Uvarint(), checksum: uint32(r.Uvarint())})
	}
	t.readOutbox(r, s, offered)
	return s
}

func (t *Table) readOutbox(r *fields.Reader, s *Session, offered uint64) {
	for i := range r.Count() {
		d := Delivery{Queued: readQueued(r, 0), Number: r.Uvarint(), size: uint32(r.Uvarint()), Received: r.Bool()}
		s.flight = append(s.flight, d)
		s.parts += d.hash()
		if !d.Received {
			t.hold(d.Seq)
		}
		if uint64(i) < offered {
			s.count(&d, 1)
		}
	}
	s.missingRuns = r.Uvarint()
	s.queue = slices.Concat(readQueue(r), readQueue(r))
}

// restoreQueue puts the whole runs into the queue of a session, and reports whether they are all there.
func (t *Table) restoreQueue(s *Session) bool {
	first, _ := t.wholeRuns(s, 0)
	before := min(first*t.run-s.dequeued, uint64(len(s.queue)))
	parts := [][]Queued{s.queue[:before]}
	for i := range s.missingRuns {
		section := queueSection(s.slot, first+i)
		if uint64(len(t.loaded[section])) != t.run {
			return false
		}
		parts = append(parts, t.loaded[section])
		delete(t.loaded, section)
	}
	if s.missingRuns > 0 {
		s.queue = slices.Concat(append(parts, s.queue[before:])...)
		s.missingRuns = 0
	}
	for i := range s.queue {
		s.parts += s.queue[i].hash()
		t.hold(s.queue[i].Seq)
	}
	t.queued += len(s.queue)
	return true
}

func (s *Subscription) append(dst []byte) []byte {
	return appendUvarints(s.Options.Append(s.Filter.Append(dst)), uint64(s.shared), s.chosen)
}

// append encodes the sequence as its distance from a previous one.
func (m *Queued) append(dst []byte, previous uint64) []byte {
	dst = appendUvarints(binary.AppendVarint(dst, int64(m.Seq-previous)), uint64(m.Expires), uint64(m.Identifier), uint64(m.shared))
	return fields.AppendBool(append(dst, m.round, m.QoS), m.Retain)
}

func readQueued(r *fields.Reader, previous uint64) Queued {
	return Queued{
		Seq: previous + uint64(r.Varint()), Expires: int64(r.Uvarint()), Identifier: uint32(r.Uvarint()), shared: uint32(r.Uvarint()),
		round: r.Byte(), QoS: readQoS(r), Retain: r.Bool(),
	}
}

func (m *retained) append(dst []byte) []byte {
	return appendUvarints(append(fields.AppendText(dst, m.subject), m.qos), m.seq, uint64(m.expiry.at))
}

func (t *Table) readRetained(r *fields.Reader, slot int) *retained {
	m := &retained{slot: slot, subject: string(r.Bytes()), qos: readQoS(r), seq: r.Uvarint()}
	expires := int64(r.Uvarint())
	if !subject.Storable(m.subject) || t.byTopic.Get([]byte(m.subject)) != nil {
		r.Fail()
	} else {
		t.indexRetained(m, expires)
	}
	return m
}

// Restored derives what the sections do not hold, and reports whether they fit together.
func (t *Table) Restored() bool {
	t.sessions.findFree()
	t.retained.findFree()
	sessions := slices.DeleteFunc(slices.Clone(t.sessions.items), func(s *Session) bool { return s == nil })
	// In this order each subscription joins its route at the end.
	slices.SortFunc(sessions, func(a, b *Session) int { return cmp.Compare(a.serial, b.serial) })
	for _, s := range sessions {
		if !s.ended && t.byClientID[s.clientID] != nil || !t.restoreQueue(s) {
			return false
		}
		if !s.ended {
			t.byClientID[s.clientID] = s
		}
		t.bytes += sessionBytes + len(s.clientID)
		if s.gateway != nil {
			s.gateway = t.Gateway(s.gateway.Server)
			if s.gateway == nil || s.gateway.sessions[s.conn] != nil {
				return false
			}
			s.gateway.sessions[s.conn] = s
		}
		for _, sub := range s.subscriptions {
			t.index(sub)
		}
		t.schedule(s)
		t.rehash(s)
	}
	unclaimed := len(t.loaded)
	t.loaded = nil
	return unclaimed == 0
}

// Digest returns a hash of the state, in a time that depends only on the number of gateways. Checkpoints store it, so it must never change.
func (t *Table) Digest() uint64 {
	h := hashOf(t.serial, uint64(t.lastShared), t.sum)
	for _, g := range t.gateways {
		h = hashOf(h, uint64(g.Server), g.Epoch, g.Applied, g.Noticed, uint64(len(g.Notices)), bit(g.Expelled))
	}
	return h
}

// rehash renews the share of a session in the digest.
func (t *Table) rehash(s *Session) {
	t.sum -= s.hash
	s.hash = 0
	if !s.removed {
		t.scratch = s.appendScalars(t.scratch[:0])
		s.hash = hashOf(hashBytes(t.scratch), s.parts)
	}
	t.sum += s.hash
}

func (t *Table) hashWill(will *Message) uint64 {
	if will == nil {
		return 0
	}
	t.scratch = will.append(t.scratch[:0])
	return hashBytes(t.scratch)
}

func (t *Table) hashSubscription(sub *Subscription) uint64 {
	t.scratch = sub.append(t.scratch[:0])
	return hashBytes(t.scratch)
}

func (m *Queued) hash() uint64 {
	return hashOf(m.Seq, uint64(m.Expires), uint64(m.Identifier)<<32|uint64(m.shared), uint64(m.round)<<8|uint64(m.QoS)<<1|bit(m.Retain))
}

func (d *Delivery) hash() uint64 {
	return hashOf(d.Queued.hash(), d.Number, uint64(d.size)<<1|bit(d.Received))
}

func (m *retained) hash() uint64 {
	return hashOf(hashBytes([]byte(m.subject)), m.seq, uint64(m.qos), uint64(m.expiry.at))
}

func hashOf(values ...uint64) uint64 {
	h := uint64(len(values))
	for _, v := range values {
		h = splitmix.Mix(h) + v
	}
	return splitmix.Mix(h)
}

func hashBytes(b []byte) uint64 {
	h := uint64(len(b))
	for ; len(b) >= 8; b = b[8:] {
		h = splitmix.Mix(h) + binary.LittleEndian.Uint64(b)
	}
	var tail [8]byte
	copy(tail[:], b)
	return hashOf(h, binary.LittleEndian.Uint64(tail[:]))
}

func bit(set bool) uint64 {
	if set {
		return 1
	}
	return 0
}
