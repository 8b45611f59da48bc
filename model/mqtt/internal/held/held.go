// Package held decides how long a stream keeps the messages of MQTT sessions.
//
// The stream stores a message once, however many queues have it. Each queue, delivery and retained value that refers to the message is a
// holder. The message is removed when its last holder releases it, or when it has expired and is not in flight. In the second case queues
// still refer to the message, and skip it when it reaches their front.
//
// Suppose that a message is queued for two sessions, and expires while the first session has it in flight. The stream keeps the message
// until that session has acknowledged it. The second session then finds the message gone, and releases it without a delivery.
package held

import (
	"maps"
	"slices"

	"weir/model/cost"
	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
	"weir/model/mqtt/internal/containers"
	"weir/model/mqtt/internal/effort"
	"weir/model/rules"
	"weir/spec/assert"
)

// Stream is the state machine that stores the messages. Its methods are those of mqtt.Stream.
type Stream interface {
	Now() int64
	Rules() rules.Version
	Footprint(seq uint64) int
	Remove(seq uint64)
	Changed(section uint64)
}

// LifetimesPerSection is the number of lifetimes in one section of a checkpoint.
const LifetimesPerSection = 1024

// Messages are the stored messages of one table. Checkpoints have their lifetimes and keys, and each holder holds again when it is loaded.
type Messages struct {
	stream Stream
	meter  *effort.Meter
	// onSoleHolder is called when a release leaves a message with exactly one holder.
	onSoleHolder func(seq uint64)

	// bySeq has the messages by their sequences. Between two commands, each has at least one holder.
	bySeq     map[uint64]Message
	lifetimes containers.Slots[lifetime]
	// removals has the lifetimes that no Tick has found expired yet.
	removals containers.Timers
	keys     keyPages
}

// New returns an empty set. It calls onSoleHolder whenever a release leaves a message with exactly one holder.
func New(stream Stream, meter *effort.Meter, onSoleHolder func(seq uint64)) *Messages {
	return &Messages{stream: stream, meter: meter, onSoleHolder: onSoleHolder, bySeq: map[uint64]Message{}, keys: keyPages{bySection: map[uint64][]keyed{}}}
}

// Message is what is known of one stored message. The zero value stands for a message that is not held.
type Message struct {
	// Holders counts the queues, the deliveries and the retained value that refer to the message.
	Holders uint32
	// Size is its Footprint. Replicas may differ in the size of a message that is gone, so no rule depends on it.
	Size uint32
	// life is nil unless the message expires.
	life *lifetime
}

// Expires returns the end of the message's lifetime in Unix nanoseconds, or 0.
func (m Message) Expires() int64 {
	if m.life == nil {
		return 0
	}
	return m.life.expires
}

// Removed reports whether the message has left the stream because it has expired.
func (m Message) Removed() bool {
	return m.life != nil && m.life.Deadline() == 0 && m.life.inFlight == 0
}

// lifetime is the expiry of a held message.
type lifetime struct {
	seq     uint64
	expires int64
	// The timer is set until a Tick has found the message expired.
	containers.Timer
	// inFlight counts the deliveries of the message. A delivery that has begun is completed, so the message stays for them.
	inFlight int
	slot     int
}

// Len returns the number of held messages.
func (h *Messages) Len() int { return len(h.bySeq) }

// Expired returns the number of held messages that a Tick has found expired.
func (h *Messages) Expired() int { return h.lifetimes.Len() - len(h.removals) }

// Get returns what is known of a message.
func (h *Messages) Get(seq uint64) Message { return h.bySeq[seq] }

// All yields the held messages by their sequences, in no particular order.
func (h *Messages) All(yield func(seq uint64, m Message) bool) {
	for seq, m := range h.bySeq { // order-free: the caller is told
		if !yield(seq, m) {
			return
		}
	}
}

// Hold adds a holder to a stored message.
func (h *Messages) Hold(seq uint64) Message {
	m := h.bySeq[seq]
	if m.Holders == 0 {
		m.Size = uint32(h.stream.Footprint(seq))
	}

	m.Holders++
	h.bySeq[seq] = m
	return m
}

// Release takes a holder from a stored message, and removes the message with the last one. It counts as one step.
func (h *Messages) Release(seq uint64) {
	h.meter.Steps++
	m := h.bySeq[seq]
	assert.True(m.Holders > 0, "a message that is released has a holder", seq)
	if m.Holders > 1 {
		m.Holders--
		h.bySeq[seq] = m
		if m.Holders == 1 {
			h.onSoleHolder(seq)
		}
		return
	}

	if l := m.life; l != nil {
		h.setRemoval(l, 0)
		h.lifetimes.Remove(l.slot)
	}
	delete(h.bySeq, seq)
	h.keys.drop(seq, h.stream)
	h.remove(seq)
}

func (h *Messages) remove(seq uint64) {
	h.stream.Remove(seq)
	h.meter.Work += cost.RemoveMessage
}

// SetLifetime records when a message expires, before any queue has it. It does nothing for 0, or if the lifetime is known.
func (h *Messages) SetLifetime(seq uint64, expires int64) {
	if expires == 0 || h.bySeq[seq].life != nil {
		return
	}

	m := h.bySeq[seq]
	m.life = &lifetime{seq: seq, expires: expires}
	m.life.slot = h.lifetimes.Add(m.life)
	h.bySeq[seq] = m
	h.setRemoval(m.life, expires)
}

func (h *Messages) setRemoval(l *lifetime, at int64) {
	h.removals.Set(l, at, l.seq)
	if h.stream.Rules().Has(rules.MQTTPackedQueues) {
		h.stream.Changed(codec.LifetimeSections | uint64(l.slot/LifetimesPerSection))
	}
}

// CountFlight follows a delivery that begins (sign 1) or ends (-1), for a message with a lifetime.
func (h *Messages) CountFlight(seq uint64, sign int) {
	l := h.bySeq[seq].life
	l.inFlight += sign
	if l.inFlight == 0 && l.Deadline() == 0 { // the message has expired meanwhile, and has stayed only for this delivery
		h.remove(seq)
	}
}

// Deadline returns when RemoveExpired has something to do, or 0.
func (h *Messages) Deadline() int64 { return h.removals.Next() }

// RemoveExpired frees the storage of as many expired messages as one Tick may.
func (h *Messages) RemoveExpired() {
	for n := 0; n < containers.DuePerTick && h.removals.Due(h.stream.Now()); n++ {
		l := h.removals.First().(*lifetime)
		h.setRemoval(l, 0)
		if l.inFlight == 0 {
			h.remove(l.seq)
		}
	}
}

// ChangeExpiries replaces the end of each lifetime by what change returns. change must return 0 for 0.
func (h *Messages) ChangeExpiries(change func(seq uint64, expires int64) int64) {
	for _, l := range h.lifetimes.Items() {
		if l != nil {
			l.expires = change(l.seq, l.expires)
			h.setRemoval(l, change(l.seq, l.Deadline()))
		}
	}
}

// Keys returns the keys of a held message.
func (h *Messages) Keys(seq uint64) Keys {
	if page, at, found := h.keys.find(seq); found {
		return page[at].keys
	}
	return Keys{AnyKey, AnyKey}
}

// SetKeys records the keys of a message that is in no queue, unless the message has keys already.
func (h *Messages) SetKeys(seq uint64, keys Keys) {
	if h.stream.Rules().Has(rules.MQTTKeyedOrder) {
		h.keys.set(seq, keys, h.stream)
	}
}

// Sum returns the share of the messages in the digest of their table.
func (h *Messages) Sum() uint64 { return h.keys.sum }

// Sections appends the numbers of the sections with lifetimes and keys, each added to base.
func (h *Messages) Sections(dst []uint64, base uint64) []uint64 {
	if h.stream.Rules().Has(rules.MQTTPackedQueues) {
		dst = h.lifetimes.AppendSections(dst, base+codec.LifetimeSections, LifetimesPerSection)
	}
	for _, section := range slices.Sorted(maps.Keys(h.keys.bySection)) {
		dst = append(dst, base+section)
	}
	return dst
}

// AppendSection appends the content of one of the Sections, and reports whether it exists.
func (h *Messages) AppendSection(dst []byte, section uint64) (_ []byte, exists bool) {
	if section&^codec.SectionNumberMask == codec.KeySections {
		return h.keys.appendSection(dst, section)
	}
	return h.lifetimes.AppendChunk(dst, int(section&codec.SectionNumberMask), LifetimesPerSection, func(l *lifetime, dst []byte) []byte {
		return fields.AppendBool(codec.AppendUvarints(dst, l.seq, uint64(l.expires)), l.Deadline() != 0)
	})
}

// ReadSection decodes the output of AppendSection, and fails r if that is malformed. Loaded must follow the last section.
func (h *Messages) ReadSection(r *fields.Reader, section uint64) {
	if section&^codec.SectionNumberMask == codec.KeySections {
		h.keys.readSection(r, section)
		return
	}
	h.lifetimes.ReadChunk(r, int(section&codec.SectionNumberMask), LifetimesPerSection, func(r *fields.Reader, slot int) *lifetime {
		l := &lifetime{slot: slot, seq: r.Uvarint(), expires: int64(r.Uvarint())}
		h.bySeq[l.seq] = Message{life: l}
		if r.Bool() {
			h.removals.Set(l, l.expires, l.seq)
		}
		return l
	})
}

// Loaded follows the last ReadSection, and precedes the first Hold.
func (h *Messages) Loaded() { h.lifetimes.FindFree() }

// Census counts, by sequence, the references that an audit finds to the messages.
type Census struct {
	Holders  map[uint64]uint32
	InFlight map[uint64]int
}

// Audit asserts that the counts of the messages are those of a census of all holders.
func (h *Messages) Audit(c Census) {
	counted := maps.EqualFunc(h.bySeq, c.Holders, func(m Message, n uint32) bool { return m.Holders == n })
	assert.True(counted, "holders of each message == references to it", uint64(len(h.bySeq)), uint64(len(c.Holders)))
	for _, page := range h.keys.bySection { // order-free: only asserts
		for _, k := range page {
			assert.True(h.bySeq[k.seq].Holders > 0, "keys belong to a held message")
		}
	}
	for _, l := range h.lifetimes.Items() {
		if l != nil {
			assert.True(h.bySeq[l.seq].life == l, "a lifetime belongs to a held message", l.seq)
			assert.True(l.inFlight == c.InFlight[l.seq], "a lifetime counts the deliveries of its message", l.seq)
		}
	}
}
