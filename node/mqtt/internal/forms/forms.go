// Package forms recognizes the forms in which one MQTT message crosses a leaf connection; see subs.Form.
//
// They carry no common id, so they are matched by their content. Weir sends the retained copy, the queued copy and the ordinary message, in
// that order. nats-server sends the queued copy last, and the other two in either order; its copies can lag behind many ordinary messages.
// Any form may be missing, and a device may send the same reading many times.
package forms

import (
	"hash/crc32"
	"time"

	"weir/node/broker/subs"
	"weir/spec/splitmix"
)

// Key identifies the content of a message.
type Key struct {
	topic, payload uint64
	// queued is set at QoS 1 and 2.
	queued bool
}

// KeyOf returns the key of a message that has come from an origin into the account with a number.
func KeyOf(account uint64, origin, to, payload []byte, qos uint8) Key {
	return Key{topic: splitmix.Mix(splitmix.Mix(account)+hash(origin)) + hash(to), payload: hash(payload), queued: qos > 0}
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// hash joins the two checksums that processors compute in hardware.
func hash(data []byte) uint64 {
	return uint64(crc32.ChecksumIEEE(data))<<32 | uint64(crc32.Checksum(data, castagnoli))
}

// slot returns the key under which the forms of a message are expected.
//
// At QoS 1 and 2 an expectation that is never met does no harm: it swallows one form of a later message, and the other is imported. A plain
// message has only one. So at QoS 0 a topic has a single slot, and what is swallowed can only be the value that was last imported.
func (k Key) slot() Key {
	if !k.queued {
		k.payload = 0
	}
	return k
}

// Expectations are kept in two generations, each of which ends after a time or at a size.
const (
	generationTime = 5 * time.Second
	generationSize = 1 << 17
)

// Matcher remembers which forms may still come. The zero value is ready to use after Advance.
type Matcher struct {
	young, old map[Key]expected
	// since is the monotonic time at which young began.
	since int64
}

// expected counts the forms that may still come for a payload.
type expected struct {
	payload          uint64
	ordinary, queued uint32
	// retained counts the ordinary messages that a retained copy may follow. At QoS 0 it counts those of the topic, whatever their payloads.
	retained uint32
}

// Advance precedes each arrival, and forgets old expectations. It ends one generation at most, so that no stall of a link, however long,
// separates a form from the one just before it.
func (m *Matcher) Advance(now int64) {
	if m.young == nil || len(m.young) >= generationSize || time.Duration(now-m.since) >= generationTime {
		m.young, m.old, m.since = map[Key]expected{}, m.young, now
	}
}

// Repeats reports whether a form belongs to a message that has come in another, and expects it no longer. A retained copy never does, since
// no other form has the retain flag; see Follows.
func (m *Matcher) Repeats(k Key, form subs.Form) bool {
	if form == subs.RetainedCopy {
		return false
	}

	e := m.take(k)
	count := &e.ordinary
	if form == subs.QueuedCopy {
		count = &e.queued
	}
	repeats := *count > 0
	if repeats {
		*count--
	}
	if k.queued {
		e.retained = min(e.retained, e.queued) // nothing follows a queued copy
	}
	m.put(k, e)
	return repeats
}

// Follows reports whether a retained copy of nats-server belongs to an ordinary message that has come, and expects it no longer.
//
// It may take the copy for that of an earlier message without the retain flag. That loses nothing, because the ordinary message of the copy
// is then not expected, and is delivered when it comes.
func (m *Matcher) Follows(k Key) bool {
	e := m.take(k)
	follows := e.retained > 0
	if follows {
		e.retained--
	}
	m.put(k, e)
	return follows
}

// First notes the form in which a message has come first.
func (m *Matcher) First(k Key, form subs.Form) {
	e := m.take(k)
	switch {
	case form == subs.Ordinary:
		e.retained++
	case k.queued:
		e.ordinary++
	default:
		e.ordinary = 1
	}
	if k.queued && form != subs.QueuedCopy {
		e.queued++
	}
	m.put(k, e)
}

// take empties the slot of a message, and returns what was expected for its payload.
func (m *Matcher) take(k Key) expected {
	for _, generation := range [...]map[Key]expected{m.young, m.old} {
		if e, found := generation[k.slot()]; found {
			delete(generation, k.slot())
			if e.payload != k.payload { // at QoS 0
				return expected{payload: k.payload, retained: e.retained}
			}
			return e
		}
	}
	return expected{payload: k.payload}
}

func (m *Matcher) put(k Key, e expected) {
	if e.ordinary > 0 || e.queued > 0 || e.retained > 0 {
		m.young[k.slot()] = e
	}
}
