package mqtt

import (
	"slices"

	"weir/model/fields"
	"weir/model/subject"
	"weir/spec/ident"
)

// loading holds the parts of a checkpoint that cannot be used until all have arrived.
type loading struct {
	packed bool
	// runs are the whole runs of queues, by their sections.
	runs   map[uint64][]byte
	queues map[*Session]loadedQueue
}

// loadedQueue is what the section of a session has of its queue.
type loadedQueue struct {
	wholeRuns      uint64
	before, behind []byte
}

// ReadSection decodes a section into a new table, and fails r if it is malformed. Sections may come in any order; Restored must follow the last.
func (t *Table) ReadSection(r *fields.Reader, section uint64, packed bool) {
	if t.loading == nil {
		t.loading = &loading{packed: packed, runs: map[uint64][]byte{}, queues: map[*Session]loadedQueue{}}
	}

	switch number := section & chunkMask; {
	case packed != t.loading.packed:
		r.Fail()
	case section == headSection && t.gateways == nil:
		t.readHead(r)
	case section&^chunkMask == sessionSections && number <= 2*StateBytesMax/sessionBytes/sessionsPerSection: // each may have an unrouted will
		readSlots(r, &t.sessions, int(number), sessionsPerSection, t.readSession)
	case section&^chunkMask == retainedSections && number <= StateBytesMax/retainedBytes/retainedPerSection:
		readSlots(r, &t.retained, int(number), retainedPerSection, t.readRetained)
	case section&^chunkMask == lifetimeSections && number <= 2*PackedQueuedMax/lifetimesPerSection && packed:
		readSlots(r, &t.lifetimes, int(number), lifetimesPerSection, t.readLifetime)
	case section&^chunkMask == queueSections && t.loading.runs[section] == nil:
		t.loading.runs[section] = t.readQueue(r)
	case section&^chunkMask == keySections && t.keys[section] == nil && packed:
		t.readKeys(r, section)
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
	if t.loading.packed {
		t.limits, t.restoredRecords = readLimits(r), r.Uvarint()
	}
}

// readSession decodes a session. Until Restored its gateway has only a Server, its subscriptions are in no route, and its queue is empty.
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
	s.window, s.windowBytes = unpackWindow(r.Uvarint())
	s.lastNumber = r.Uvarint()
	s.resumedAt = r.Uvarint()
	s.dequeued = r.Uvarint()
	s.advanceAt = int64(r.Uvarint())
	offered := r.Uvarint()
	if will, author := readWill(r, r.Byte()); will != nil {
		t.setWill(s, will, author)
		s.willAt = willAt
	}
	for range r.Count() {
		sub := &Subscription{
			session: s, Filter: ReadFilter(r), Options: ReadOptions(r), shared: uint32(r.Uvarint()), chosen: r.Uvarint(),
		}
		if t.loading.packed {
			sub.Reader, sub.suspended = ReadReader(r), r.Bool()
		}
		s.subscriptions = append(s.subscriptions, sub)
	}
	for range r.Count() {
		t.addPacketID(s, uint16(r.Uvarint()), receipt{token: r.Uvarint(), connection: r.Uvarint(), checksum: uint32(r.Uvarint())})
	}
	t.readOutbox(r, s, offered)
	if t.loading.packed {
		s.upkeep = readUpkeep(r)
		t.anyDropped = t.anyDropped || s.droppedEver > 0
	}
	return s
}

func (t *Table) readOutbox(r *fields.Reader, s *Session, offered uint64) {
	for i := range r.Count() {
		d := Delivery{Queued: readQueued(r, 0), Number: r.Uvarint(), size: uint32(r.Uvarint()), Received: r.Bool()}
		if t.loading.packed {
			flags := r.Byte()
			d.withheld, d.Overtakes = flags&flagWithheld != 0, flags&flagOvertakes != 0
		}
		s.flight = append(s.flight, d)
		s.parts += d.hash()
		if uint64(i) < offered {
			s.count(&d, 1)
		}
	}
	t.loading.queues[s] = loadedQueue{wholeRuns: r.Uvarint(), before: t.readQueue(r), behind: t.readQueue(r)}
}

// readQueue undoes appendQueue.
func (t *Table) readQueue(r *fields.Reader) (run []byte) {
	if t.loading.packed {
		return slices.Clone(r.Bytes())
	}

	var previous Queued
	for range r.Count() {
		m := readQueued(r, previous.Seq)
		t.setLifetime(m.Seq, m.Expires)
		m.Expires = 0
		run = appendPacked(run, m, previous)
		previous = m
	}
	return run
}

func (t *Table) readLifetime(r *fields.Reader, slot int) *lifetime {
	l := &lifetime{slot: slot, seq: r.Uvarint(), expires: int64(r.Uvarint())}
	t.held[l.seq] = held{life: l}
	if r.Bool() {
		t.removalTimers.set(l, l.expires, l.seq)
	}
	return l
}

func (t *Table) readRetained(r *fields.Reader, slot int) *retained {
	m := &retained{slot: slot, subject: string(r.Bytes()), qos: r.Byte(), seq: r.Uvarint()}
	expires := int64(r.Uvarint())
	if m.qos&provenanceFollows != 0 {
		m.qos, m.provenance = m.qos&^provenanceFollows, readProvenance(r)
	}
	if m.qos > 2 || !subject.Storable(m.subject) || t.versions.current([]byte(m.subject)) != nil {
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
	t.lifetimes.findFree()
	sessions := t.sessionsByAge() // in this order each subscription joins its route at the end
	t.restoreHolders(sessions)
	for _, s := range sessions {
		named := !s.ended && s.backlogFor == 0
		if named && t.byClientID[s.clientID] != nil || !t.restoreQueue(s) {
			return false
		}
		if named {
			t.name(s)
		}
		if s.ended && s.will != nil {
			t.unrouted.add(s)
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
	unclaimed := len(t.loading.runs)
	t.loading = nil
	return unclaimed == 0 && t.restoreBacklogs(sessions)
}

// restoreQueue fills the queue of a session, and reports whether its runs are all there.
func (t *Table) restoreQueue(s *Session) bool {
	add := func(run []byte) bool {
		r := fields.NewReader(run)
		for m := range unpack(&r) {
			t.addToQueue(s, m)
		}
		return r.Done()
	}

	loaded := t.loading.queues[s]
	delete(t.loading.queues, s)
	if !add(loaded.before) {
		return false
	}

	first, _ := t.wholeRuns(s, 0)
	for i := range loaded.wholeRuns {
		section := queueSection(s.slot, first+i)
		if !add(t.loading.runs[section]) || s.enqueued() != (first+i+1)*t.run {
			return false
		}
		delete(t.loading.runs, section)
	}
	return add(loaded.behind)
}

// restoreHolders lets the deliveries and the retained entries hold their messages.
func (t *Table) restoreHolders(sessions []*Session) {
	for _, r := range t.retained.items {
		if r != nil {
			t.retainedStorage += int64(t.hold(r.seq).size)
			t.setLifetime(r.seq, r.expiry.at)
		}
	}

	for _, s := range sessions {
		for _, d := range s.flight {
			if !d.Received {
				t.hold(d.Seq)
				t.setLifetime(d.Seq, d.Expires)
				t.beginFlight(s, &d)
			}
		}
	}
}

// restoreBacklogs gives the shared subscriptions their backlogs, and reports whether each of these has one of its own.
func (t *Table) restoreBacklogs(sessions []*Session) bool {
	for _, s := range sessions {
		if s.backlogFor == 0 || s.ended {
			continue
		}
		r := t.routes.byShared[s.backlogFor]
		if r == nil || r.backlog != nil {
			return false
		}
		r.backlog = s
	}
	return true
}
