package mqtt

import (
	"encoding/binary"
	"maps"
	"slices"

	"weir/model/fields"
	"weir/model/rules"
	"weir/spec/splitmix"
)

// The sections of a table have numbers below 1<<48. The head holds the gateways; each of the others holds a run of slots, with a flag
// for each that says whether it is used, or a run of the messages in one queue. From rules.MQTTPackedQueues on, all are in the packed
// layout: it has sections for the lifetimes of messages, and more fields. rules.MQTTKeyedOrder adds those for their keys.
const (
	headSection      = 0
	sessionSections  = 1 << 40
	retainedSections = 2 << 40
	queueSections    = 3 << 40
	lifetimeSections = 4 << 40
	keySections      = 5 << 40
	chunkMask        = 1<<40 - 1

	sessionsPerSection  = 64
	retainedPerSection  = 1024
	lifetimesPerSection = 1024
	queuedPerSection    = 1024
	// runsPerSlot is more than the runs of the longest queue. Their numbers wrap around.
	runsPerSlot = 2 * QueuedMax / queuedPerSection
)

func sessionSection(slot int) uint64  { return sessionSections | uint64(slot/sessionsPerSection) }
func retainedSection(slot int) uint64 { return retainedSections | uint64(slot/retainedPerSection) }
func lifetimeSection(slot int) uint64 { return lifetimeSections | uint64(slot/lifetimesPerSection) }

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
	if uint64(s.queue.length) >= t.run && position%t.run == 0 {
		t.stream.Changed(queueSection(s.slot, position/t.run))
	}
}

// appendRun appends the section of a run, and reports whether that is whole.
func (t *Table) appendRun(dst []byte, slot int, run uint64) (_ []byte, exists bool) {
	if slot >= len(t.sessions.items) || t.sessions.items[slot] == nil {
		return dst, false
	}
	s := t.sessions.items[slot]
	first, count := t.wholeRuns(s, uint64(s.queue.length))
	later := (run - first) % runsPerSlot
	if later >= count {
		return dst, false
	}
	return t.appendQueue(dst, s.queue.run(int(first+later-s.dequeued/t.run))), true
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
	for slot := 0; slot < len(t.lifetimes.items) && t.has(rules.MQTTPackedQueues); slot += lifetimesPerSection {
		if t.lifetimes.chunk(slot/lifetimesPerSection, lifetimesPerSection) != nil {
			dst = append(dst, base+lifetimeSection(slot))
		}
	}
	for _, section := range slices.Sorted(maps.Keys(t.keys)) {
		dst = append(dst, base+section)
	}
	for slot, s := range t.sessions.items {
		if s != nil {
			first, count := t.wholeRuns(s, uint64(s.queue.length))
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
	case lifetimeSections:
		return appendSlots(dst, t.lifetimes.chunk(number, lifetimesPerSection), (*lifetime).append)
	case keySections:
		return appendKeys(dst, t.keys[section]), t.keys[section] != nil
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
	if t.has(rules.MQTTPackedQueues) {
		dst = appendUvarints(t.limits.append(dst), t.restoredRecords)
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

// appendScalars appends the fields of a session that are no collections.
func (s *Session) appendScalars(dst []byte) []byte {
	dst = fields.AppendBool(fields.AppendBool(fields.AppendText(dst, s.clientID), s.ended), s.gateway != nil)
	if s.gateway != nil {
		dst = appendUvarints(dst, uint64(s.gateway.Server), uint64(s.conn))
	}
	return appendUvarints(dst, s.serial, uint64(s.expiry), uint64(s.endAt), uint64(s.willDelay), uint64(s.willAt), s.connections,
		uint64(s.queueMax), packWindow(s.window, s.windowBytes), s.lastNumber, s.resumedAt, s.dequeued, uint64(s.advanceAt), uint64(s.offered))
}

// These are set in the encoded backlogFor of a session that has a charge, and of a leaf queue.
const (
	chargeFollows = 1 << 32
	leafFollows   = 1 << 33
)

func (u *upkeep) append(dst []byte) []byte {
	charged := u.charge != charge{}
	first := uint64(u.backlogFor) | bit(charged)*chargeFollows | bit(u.leaf != nil)*leafFollows
	dst = appendUvarints(dst, first, uint64(u.leftAt), uint64(u.handOverAt), u.droppedEver, u.swept)
	if charged {
		dst = u.charge.append(dst)
	}
	if u.leaf != nil {
		dst = u.leaf.append(dst)
	}
	return dst
}

func readUpkeep(r *fields.Reader) upkeep {
	first := r.Uvarint()
	u := upkeep{backlogFor: uint32(first), leftAt: int64(r.Uvarint()), handOverAt: int64(r.Uvarint()), droppedEver: r.Uvarint(), swept: r.Uvarint()}
	if first&chargeFollows != 0 {
		u.charge = readCharge(r)
	}
	if first&leafFollows != 0 {
		u.leaf = readLeafState(r)
	}
	return u
}

func (t *Table) appendSession(s *Session, dst []byte) []byte {
	packed := t.has(rules.MQTTPackedQueues)
	dst = appendWill(s.appendScalars(dst), s.will, s.willAuthor)
	dst = appendUvarints(dst, uint64(len(s.subscriptions)))
	for _, sub := range s.subscriptions {
		dst = sub.append(dst, packed)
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
		if packed {
			dst = append(dst, byte(d.flags()))
		}
	}

	_, count := t.wholeRuns(s, uint64(s.queue.length))
	var before []byte
	behind := int(count)
	if s.dequeued%t.run != 0 {
		before = s.queue.run(0)
		behind++
	}
	dst = t.appendQueue(t.appendQueue(appendUvarints(dst, count), before), s.queue.run(behind))

	if packed {
		dst = s.upkeep.append(dst)
	}
	return dst
}

// appendQueue appends a packed run in the layout of the version in force.
func (t *Table) appendQueue(dst, run []byte) []byte {
	if t.has(rules.MQTTPackedQueues) {
		return fields.AppendBytes(dst, run)
	}

	queue := slices.Collect(unpack(new(fields.NewReader(run))))
	dst = appendUvarints(dst, uint64(len(queue)))
	previous := uint64(0)
	for _, m := range queue {
		m.Expires = t.held[m.Seq].expires()
		dst = m.append(dst, previous)
		previous = m.Seq
	}
	return dst
}

func (l *lifetime) append(dst []byte) []byte {
	return fields.AppendBool(appendUvarints(dst, l.seq, uint64(l.expires)), l.removal.at != 0)
}

func (s *Subscription) append(dst []byte, packed bool) []byte {
	dst = appendUvarints(s.Options.Append(s.Filter.Append(dst)), uint64(s.shared), s.chosen)
	if packed {
		dst = fields.AppendBool(s.Reader.Append(dst), s.suspended)
	}
	return dst
}

// append encodes the sequence as its distance from a previous one.
func (m *Queued) append(dst []byte, previous uint64) []byte {
	dst = appendUvarints(binary.AppendVarint(dst, int64(m.Seq-previous)), uint64(m.Expires), uint64(m.Identifier), uint64(m.shared))
	return fields.AppendBool(append(dst, m.encodedRound(), m.QoS), m.Retain)
}

// initialBit is set in the encoded round of an initial message. Only shared subscriptions have rounds, so earlier releases ignore it.
const initialBit = 0x80

func (m *Queued) encodedRound() uint8 { return m.round | uint8(bit(m.initial))*initialBit }

func readQueued(r *fields.Reader, previous uint64) Queued {
	m := Queued{
		Seq: previous + uint64(r.Varint()), Expires: int64(r.Uvarint()), Identifier: uint32(r.Uvarint()), shared: uint32(r.Uvarint()),
		round: r.Byte(), QoS: readQoS(r), Retain: r.Bool(),
	}
	m.round, m.initial = m.round&^initialBit, m.round&initialBit != 0
	return m
}

// provenanceFollows is set in the encoded QoS of a retained message that has a provenance.
const provenanceFollows = 0x80

func (m *retained) append(dst []byte) []byte {
	known := m.provenance != provenance{}
	dst = append(fields.AppendText(dst, m.subject), m.qos|uint8(bit(known))*provenanceFollows)
	dst = appendUvarints(dst, m.seq, uint64(m.expiry.at))
	if known {
		dst = m.provenance.append(dst)
	}
	return dst
}

// Digest returns a hash of the state, in a time that depends only on the number of gateways. Checkpoints store it, so it must never change.
func (t *Table) Digest() uint64 {
	h := hashOf(t.serial, uint64(t.lastShared), t.sum)
	for _, g := range t.gateways {
		h = hashOf(h, uint64(g.Server), g.Epoch, g.Applied, g.Noticed, uint64(len(g.Notices)), bit(g.Expelled))
	}
	if t.limits != (Limits{}) || t.restoredRecords != 0 {
		h = hashOf(h, uint64(t.limits.Queued), uint64(t.limits.Expiry), t.restoredRecords)
	}
	return h
}

// rehash renews the share of a session in the digest.
func (t *Table) rehash(s *Session) {
	t.sum -= s.hash
	s.hash = 0
	if !s.removed {
		t.scratch = s.appendScalars(t.scratch[:0])
		if s.upkeep != (upkeep{}) {
			t.scratch = s.upkeep.append(t.scratch)
		}
		s.hash = hashOf(hashBytes(t.scratch), s.parts)
	}
	t.sum += s.hash
}

func (t *Table) hashWill(will *Message, author string) uint64 {
	if will == nil {
		return 0
	}
	t.scratch = append(will.append(t.scratch[:0]), author...)
	return hashBytes(t.scratch)
}

func (t *Table) hashSubscription(sub *Subscription) uint64 {
	t.scratch = sub.append(t.scratch[:0], sub.Reader != Reader{} || sub.suspended)
	return hashBytes(t.scratch)
}

func (m *Queued) hash() uint64 {
	return hashOf(m.Seq, uint64(m.Expires), uint64(m.Identifier)<<32|uint64(m.shared), uint64(m.encodedRound())<<8|uint64(m.QoS)<<1|bit(m.Retain))
}

// The flags of a delivery.
const (
	flagWithheld = 1 << iota
	flagOvertakes
)

func (d *Delivery) flags() uint64 {
	return bit(d.withheld)*flagWithheld | bit(d.Overtakes)*flagOvertakes
}

func (d *Delivery) hash() uint64 {
	return hashOf(d.Queued.hash(), d.Number, d.flags()<<33|uint64(d.size)<<1|bit(d.Received))
}

func (m *retained) hash() uint64 {
	h := hashOf(hashBytes([]byte(m.subject)), m.seq, uint64(m.qos), uint64(m.expiry.at))
	if m.provenance != (provenance{}) {
		h = hashOf(h, uint64(m.version.Stamp), uint64(m.version.Checksum)<<16|uint64(m.origin)<<1|bit(m.removal))
	}
	return h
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
