// Package retained keeps the retained MQTT message of each topic, which is called its value. It does not decide which message becomes the
// value, or who gets it.
//
//	store.go     the values, their expiry and their sections
//	value.go     one value, and the version by which two systems compare theirs
//	removals.go  values that have been removed, which another system may still have
//	levels.go    the search for the values of a filter
package retained

import (
	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
	"weir/model/mqtt/internal/containers"
	"weir/model/mqtt/internal/held"
	"weir/model/rules"
	"weir/model/subject"
	"weir/spec/assert"
)

// Stream is the state machine that stores the messages. Its methods are those of mqtt.Stream.
type Stream interface {
	Now() int64
	Rules() rules.Version
	Scaled(bound int) int
	Changed(section uint64)
}

const (
	// ValuesPerSection is the number of values in one section of a checkpoint.
	ValuesPerSection = 1024
	// ValueBytes estimates the memory of a value without its topic. It decides what is refused, so it is part of the rules.
	ValueBytes = 192
)

// Memory estimates the memory of a value whose subject has a length.
func Memory(subjectLength int) int { return ValueBytes + 2*subjectLength }

// Store has the values of one table. Each value is one holder of its message, and no topic has more than one value or removal.
type Store struct {
	stream Stream
	held   *held.Messages
	values containers.Slots[Value]

	// The rest is derived from the values.

	// byTopic and byLevel have the slots of the values that are no removals.
	byTopic  subject.Tree
	byLevel  levelIndexes
	removals removals
	expiries containers.Timers
	usage    Usage
	// sum adds up the hashes of the values.
	sum uint64
}

// Usage measures the values and the removals of a store.
type Usage struct {
	// Memory adds up the function Memory.
	Memory int
	// Storage adds up held.Message.Size. Replicas may differ in it.
	Storage int64
}

// New returns an empty store. The store must be told of messages with one holder; see NoteSoleHolder.
func New(stream Stream, messages *held.Messages) *Store {
	return &Store{stream: stream, held: messages}
}

// Len returns the number of values, without the removals.
func (s *Store) Len() int { return s.byTopic.Len() }

// Usage measures the store.
func (s *Store) Usage() Usage { return s.usage }

// Slots returns the values and the removals, with nil in each free slot. Replicas differ in the order. The caller must not modify them.
func (s *Store) Slots() []*Value { return s.values.Items() }

// Get returns the value of a topic, or nil.
func (s *Store) Get(to []byte) *Value {
	if slot := s.byTopic.Get(to); slot != nil {
		return s.values.Items()[*slot]
	}
	return nil
}

// Latest returns the value of a topic or else its removal, or nil.
func (s *Store) Latest(to []byte) *Value {
	if v := s.Get(to); v != nil {
		return v
	}
	return s.removals.bySubject[string(to)]
}

// Walk visits the values that match a pattern in the order of their topics, until visit returns false. Unlike Search, it builds no index.
func (s *Store) Walk(pattern string, visit func(to []byte, v *Value) bool) {
	s.byTopic.Query([]byte(pattern), func(to []byte, slot *uint32) bool { return visit(to, s.values.Items()[*slot]) })
}

// Put makes a stored message the value or the removal of a topic that has neither. expires is the end of its lifetime, or 0.
func (s *Store) Put(to string, seq uint64, qos uint8, expires int64, p Provenance) {
	v := &Value{Subject: to, Seq: seq, QoS: qos, Provenance: p}
	v.slot = s.values.Add(v)
	s.index(v, expires)
	s.usage.Storage += int64(s.held.Hold(seq).Size)
	s.noteChanged(v)
	s.trimRemovals()
}

func (s *Store) index(v *Value, expires int64) {
	if v.Removal {
		s.removals.add(v)
	} else {
		s.byTopic.Put([]byte(v.Subject), uint32(v.slot))
		s.byLevel.add(v)
	}
	s.expiries.Set(v, expires, v.Seq)
	s.usage.Memory += Memory(len(v.Subject))
	s.sum += v.hash()
}

// Clear drops the value or the removal of a topic, if it has one.
func (s *Store) Clear(to []byte) {
	if v := s.Latest(to); v != nil {
		s.Drop(v)
	}
}

// Drop drops a value or a removal, and leaves no removal in its place.
func (s *Store) Drop(v *Value) {
	s.sum -= v.hash()
	s.usage.Memory -= Memory(len(v.Subject))
	s.usage.Storage -= int64(s.held.Get(v.Seq).Size)
	s.held.Release(v.Seq)
	s.expiries.Set(v, 0, 0)
	if v.Removal {
		s.removals.drop(v)
	} else {
		s.byTopic.Delete([]byte(v.Subject))
		s.byLevel.remove(v)
	}
	s.values.Remove(v.slot)
	s.noteChanged(v)
}

func (s *Store) noteChanged(v *Value) {
	s.stream.Changed(codec.RetainedSections | uint64(v.slot/ValuesPerSection))
}

// Deadline returns when DropExpired has something to do, or 0.
func (s *Store) Deadline() int64 { return s.expiries.Next() }

// DropExpired drops as many expired values as one Tick may.
func (s *Store) DropExpired() {
	for n := 0; n < containers.DuePerTick && s.expiries.Due(s.stream.Now()); n++ {
		s.Drop(s.expiries.First().(*Value))
	}
}

// ChangeExpiries replaces the end of each lifetime by what change returns.
func (s *Store) ChangeExpiries(change func(seq uint64, expires int64) int64) {
	for _, v := range s.values.Items() {
		if v == nil || v.Deadline() == 0 {
			continue
		}
		s.sum -= v.hash()
		s.expiries.Set(v, change(v.Seq, v.Deadline()), v.Seq)
		s.sum += v.hash()
		s.noteChanged(v)
	}
}

// Sum returns the share of the values in the digest of their table.
func (s *Store) Sum() uint64 { return s.sum }

// Sections appends the numbers of the store's sections, each added to base.
func (s *Store) Sections(dst []uint64, base uint64) []uint64 {
	return s.values.AppendSections(dst, base+codec.RetainedSections, ValuesPerSection)
}

// AppendSection appends the content of one of the Sections, and reports whether it exists.
func (s *Store) AppendSection(dst []byte, section uint64) (_ []byte, exists bool) {
	return s.values.AppendChunk(dst, int(section&codec.SectionNumberMask), ValuesPerSection, (*Value).append)
}

// ReadSection decodes the output of AppendSection, and fails r if that is malformed. Loaded must follow the last section.
func (s *Store) ReadSection(r *fields.Reader, section uint64) {
	s.values.ReadChunk(r, int(section&codec.SectionNumberMask), ValuesPerSection, s.readValue)
}

func (s *Store) readValue(r *fields.Reader, slot int) *Value {
	v := &Value{slot: slot, Subject: string(r.Bytes()), QoS: r.Byte(), Seq: r.Uvarint()}
	expires := int64(r.Uvarint())
	if v.QoS&provenanceFollows != 0 {
		v.QoS, v.Provenance = v.QoS&^provenanceFollows, ReadProvenance(r)
	}
	if v.QoS > 2 || !subject.Storable(v.Subject) || s.Latest([]byte(v.Subject)) != nil {
		r.Fail()
	} else {
		s.index(v, expires)
	}
	return v
}

// Loaded lets the values of a checkpoint hold their messages.
func (s *Store) Loaded() {
	s.values.FindFree()
	for _, v := range s.values.Items() {
		if v != nil {
			s.usage.Storage += int64(s.held.Hold(v.Seq).Size)
			s.held.SetLifetime(v.Seq, v.Deadline())
		}
	}
}

// Audit recounts the storage of the values, and adds them to a census of holders.
func (s *Store) Audit(census held.Census) {
	var storage int64
	for _, v := range s.values.Items() {
		if v != nil {
			census.Holders[v.Seq]++
			storage += int64(s.held.Get(v.Seq).Size)
		}
	}
	assert.True(s.usage.Storage == storage, "retained storage == that of the messages", uint64(s.usage.Storage), uint64(storage))
}
